/** Pins the names that the public entry points export. A change to these lists is a change to the public API. */
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { expect, it } from "vitest";
import { temporaryDirectory } from "../storage/temporaryDirectory.ts";
import { root } from "../tidy/repoFiles.ts";

const errors = "CompactedError ConflictError LeaseLostError OverflowError StaleTermError";
const clientValues = `${errors} connect defineMachine parseSequencer prometheusText shared`;
const clientTypes = `
  AcquireOptions ActiveRun AnyMachineDefinition Barrier BarrierSetting CacheChange ChangeEvent Clock
  Cluster ClusterHealth ClusterMember ClusterMembers ClusterMetrics ClusterRoles ClusterSessions
  ClusterStatus ClusterUsers CommandContext CompareOperator ConnectOptions DeleteEvent
  ConnectEnvironmentOptions
  DoubleBarrier Election ElectionOptions Format GrantEnd Group GroupJoinOptions GroupMember GroupWatchOptions HealthCheck
  Json Key KeySet KeyValue KeyValueCache KeyValueStore Latency LeadOptions Leader Lease LeaseCandidate
  LeaseCheck LeaseGrant LeaseInfo LeaseMetrics LeaseMode LeaseOptions LeaseStatus LeaseStore ListOptions
  Lock LossReason MachineDefinition MachineQueries MemberChangeOptions MemberList MembershipChange
  MessageInfo MessageState Namespace NodeReport OnceResult OverdueWork Page Participant ProgressEvent
  PutEvent PutOptions ProcessOptions Queue QueueHandler QueueMessage QueueWorker
  NackOptions QueueOptions QueueStats ReadOptions ReadWriteLock RecipeMetrics
  RecipeProblem
  Registration ReplicatedMachine RequestKind RequestMetrics RequestOptions RequestTrace RoleInfo
  RunRecord RunStatus Schedule ScheduleControl ScheduleInfo ScheduleOptions ScheduleRun Semaphore
  SendOptions SentMessage Sequencer SessionInfo SessionLostEvent SessionMetrics Shard ShardRunOptions
  SharedCluster Shards ShardsOptions ShardsStatus StopOptions StoreLimits StoreSnapshot TransferResult Txn TxnCompare
  TxnNestedResult TxnOp TxnOpResult TxnResult Updated UserInfo Value Watch WatchEvent WatchOptions
  TriggerOptions WorkTrace WriteOptions`;
const nodeTypes = `
  AutopilotOptions EnvironmentOptions EtcdOptions Isolation JoinOptions NodeCluster NodeControl NodeStatus
  SnapshotOptions`;
const fencing = [
  "FencedResource StaleTermError fileTermStore termFrom termHeader termHeaders termRefusal",
  "FencedOperation FencedResourceOptions TermStore",
] as const;
const sql = [
  "StaleTermError sqlFence",
  `FencedOperation GuardStatements RowUpdate RowUpdateStatements SqlConnection SqlDialect SqlFence
   SqlFenceOptions SqlStatement`,
] as const;

const sorted = (names: string): string[] => names.trim().split(/\s+/).sort();

it.each([
  [
    "cli/src",
    `${clientValues} QuorateError errorCodes join`,
    `${clientTypes} ${nodeTypes} ErrorCode Outcome`,
  ],
  ["cli/src/fencing", ...fencing],
  ["cli/src/fencing/sql", ...sql],
  ["client/src", clientValues, clientTypes],
  ["client/src/fencing", ...fencing],
  ["client/src/fencing/sql", ...sql],
  [
    "nestjs/src",
    `Cron InjectCluster InjectQueue LeaderOnly Processor QUORATE_CLUSTER QUORATE_OPTIONS QuorateHealthIndicator
     QuorateModule ScheduleRegistry getQueueToken`,
    `CronOptions LeaderOnlyOptions ProcessorOptions QuorateHealthResult QuorateModuleAsyncOptions
     QuorateModuleOptions QuorateOptionsFactory RegisterQueueOptions`,
  ],
  ["node/src", `${errors} join`, nodeTypes],
])("%s exports exactly the pinned names", async (folder, values, types) => {
  const path = `${root}/packages/${folder}/index.ts`;
  expect(Object.keys(await import(path)).sort()).toEqual(sorted(values));
  // Types do not exist at run time, so they are read from the source.
  const source = readFileSync(path, "utf8");
  expect(source).not.toMatch(/^export (?!(type )?\{)/m);
  const lists = [...source.matchAll(/^export (?:type )?\{([^}]*)\}/gm)].map((match) => match[1]).join();
  expect(sorted(lists.replace(/\btype |,/g, " "))).toEqual(sorted(`${values} ${types}`));
});

/** A module whose exports have inferred types. `results` infers what every method of an object returns. */
const application = `
import { connect, defineMachine, type JoinOptions, join } from "quorate";
type Result<T> = T extends (...args: never[]) => infer R ? Awaited<R> : T;
declare function results<T>(value: T): { [K in keyof T]: Result<T[K]> };
declare function item<T>(values: AsyncIterable<T> | readonly T[] | undefined): T;
declare const options: Required<JoinOptions>;
export const nested = [options.etcd, options.autopilot, options.snapshots] as const;
export const client = connect({ endpoints: [] });
export const cluster = await join({ id: "a" });
export const machine = defineMachine({ name: "m", initial: () => 0, apply: (state, by: number) => state + by });
export const replicated = cluster.machine(machine);
export const all = { ...results(cluster) };
export const run = cluster.schedule("s", "@daily", () => {});
export const transaction = cluster.kv.txn().then({ put: "a", value: 1 }, { get: "a" }, { delete: "b" });
export const committed = await transaction.else({ list: { key: "a" } }, { if: [] }).commit();
export const operations = [...committed.results];
export const event = item(cluster.kv.watch({ key: "a" }, { progress: true }));
export const events = [event.kind === "put" && event, event.kind === "delete" && event];
export const message = await all.queue.receive();
export const details = [
  ${[
    ..."node kv lease members sessions users roles group barrier doubleBarrier election".split(" "),
    ..."lock readWriteLock semaphore shards queue schedule status metrics health snapshot".split(" "),
  ].map((name) => `{ ...results(all.${name}) }`)},
  { ...results(await all.lock.acquire()) },
  { ...results(message) },
  { ...item(await cluster.lease.history("a")) },
  { ...item(await run.history()) },
  { ...(await run.info()) },
  { ...(await cluster.members.list()) },
  { ...(await cluster.kv.get("a")) },
  { ...all.metrics.leases, ...all.metrics.sessions, ...all.metrics.requests },
] as const;
`;

it("lets an application emit declarations for the values that the API returns", () => {
  const project = temporaryDirectory();
  mkdirSync(`${project}/node_modules`);
  symlinkSync(`${root}/packages/cli`, `${project}/node_modules/quorate`);
  writeFileSync(`${project}/app.mts`, application);
  const flags = "--declaration --emitDeclarationOnly --strict --skipLibCheck --module nodenext --types node";
  const args = [
    ...flags.split(" "),
    "--lib",
    "es2023,esnext.disposable",
    "--typeRoots",
    `${root}/test/node_modules/@types,${root}/node_modules/@types`,
    "app.mts",
  ];
  const { stdout } = spawnSync(`${root}/node_modules/.bin/tsc`, args, { cwd: project, encoding: "utf8" });
  expect(stdout).toBe("");
  const imported = readFileSync(`${project}/app.d.mts`, "utf8").match(/import\("[^"]*"\)/g);
  expect(new Set(imported)).toEqual(new Set(['import("quorate")']));
}, 60_000);
