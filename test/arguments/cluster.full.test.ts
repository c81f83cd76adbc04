/** Passes junk to every method of a client and of the objects that it returns, in virtual time. */
import { propertiesOf } from "@quorate/base";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import type * as Q from "quorate";
import { beforeEach, expect, it } from "vitest";
import { allowWarnings } from "../harness/warnings.ts";
import { anything, type Calls, walk } from "./walk.ts";

const work = (): number => 1;
const o = {};
const healthCheck = { check: () => true };
const fence = { name: "a", term: 1, clusterId: "c" };
const machine = { name: "m", initial: () => ({}), apply: work, queries: { q: work } };
const keySets = [{ key: "a" }, { prefix: "a" }, { from: "a", to: "b" }];
const withKeySets = { each: keySets.map((keys) => [keys, o]) };

// Junk starts work that returns at once, and shard sets whose keys differ.
beforeEach(() => allowWarnings(/^QUORATE_RECIPE_FAILING/));

type Open<T> = (cluster: Q.Cluster, name: string, world: VirtualWorld) => T | Promise<T>;

type Method = (...given: unknown[]) => Promise<unknown>;

/** Starts what a call has returned: reads from an iterator, commits a transaction, or uses a recipe. */
async function use(result: unknown, world: VirtualWorld): Promise<void> {
  const found = propertiesOf(result) as Record<PropertyKey, Method | undefined>;
  if (Symbol.asyncIterator in found) {
    const iterator = (result as AsyncIterable<unknown>)[Symbol.asyncIterator]();
    await Promise.race([iterator.next(), world.sleep(20)]);
    await iterator.return!();
  }
  await found.commit?.();
  await found.campaign?.();
  await found.tryAcquire?.();
  await found.send?.(1);
  await found.tryReceive?.();
  if ("setKeys" in found) await Promise.race([found.run!(work), world.sleep(20)]);
  if ("closed" in found) await Promise.race([found.closed, world.sleep(20)]);
}

function covers<T extends object>(
  title: string,
  open: Open<T | undefined>,
  calls: NoInfer<Calls<T>>,
  except: readonly string[] = [],
): void {
  it(`${title} fails only with a QuorateError`, async () => {
    let count = 0;
    const { value } = await virtualCluster({ nodes: 1, seed: 1, withinMs: 1e8 }, (world) =>
      walk<T>({
        calls,
        except,
        endsWithOptions: true,
        async open(body) {
          await using cluster = world.connect("client");
          // Only a promise is awaited, because a transaction has a method named `then`.
          const opened = open(cluster, `name${count++}`, world);
          const target = (opened instanceof Promise ? await opened : opened) as T;
          await body({ target, deadline: () => world.sleep(8_000), use: (result) => use(result, world) });
          await cluster.close(); // A disposal would warn about a job that has just started.
        },
      }),
    );
    expect(value).toEqual([]);
  });
}

const recipes: Calls<Q.Namespace> = {
  namespace: ["a/"],
  schedule: { each: [["a"], ["a", "@daily", work, { healthCheck }]] },
  listSchedules: [{ prefix: "a", limit: 1 }],
  group: ["a"],
  barrier: ["a"],
  doubleBarrier: ["a", { parties: 1 }],
  election: ["a", { healthCheck, priority: 1 }],
  lock: ["a"],
  readWriteLock: ["a"],
  semaphore: ["a", { capacity: 1 }],
  shards: ["a", { keys: ["a"] }],
  once: ["once", work, { retentionMs: 1_000 }],
  queue: ["a", o],
};

const cluster: Calls<Q.Cluster> = {
  ...recipes,
  machine: [machine],
  onSessionLost: [work],
  status: [o],
  metrics: [],
  health: [o],
  transferLeadership: [o],
  upgrade: [o],
  snapshot: [o],
  compact: [1, o],
  raiseRevision: [1, o],
  setLimits: [{ historyRevisions: 10_000, historyBytes: 1e8, quotaBytes: 1e9 }, o],
  skipGracePeriod: [o],
  close: [{}],
};

covers<Q.Cluster>("a client", (client) => client, cluster, [
  "stop",
  "drain",
  "returnsEarly",
  "noteDisposal",
  "exportedMetrics",
]);
covers("a namespace", (client, name) => client.namespace(`${name}/`), {
  ...recipes,
  usage: [o],
  remove: [o],
});
covers("a node", (_, __, world) => world.node("n1").node, {
  status: [],
  waitUntilReady: [o],
});
covers("a snapshot", (client) => client.snapshot(), { content: [] });
covers("a machine", (client) => client.machine(machine), {
  propose: [1, o],
  query: ["q", 1, o],
  watch: ["q", 1, o],
});

const list = {
  list: { prefix: "a" },
  revision: 1,
  count: true,
  limit: 1,
  order: "ascending",
  keysOnly: true,
};
const operations = [
  { put: "a", value: 1, prevKv: true, attached: true },
  { put: "a", keepValue: true, keepSession: true },
  { putSequential: "a", value: 1, ttlMs: 1_000 },
  { increment: "count", by: 1 },
  { delete: { prefix: "a" }, prevKv: true },
  { get: "a" },
  list,
  { if: [{ key: "a", version: 0 }], then: [{ get: "a" }], else: [] },
];
const compares = [
  ...["version", "createRevision", "modRevision", "session", "value"].map((field) => ({
    key: "a",
    [field]: 1,
  })),
  { key: { prefix: "a" }, is: ">", version: 1 },
  { holds: fence },
];

const kv: Calls<Q.KeyValueStore> = {
  get: ["a", o],
  remainingMs: ["a", o],
  put: ["a", 1, { fence }],
  putSequential: ["a", 1, { fence }],
  increment: ["count", { fence }],
  delete: ["a", { fence }],
  list: withKeySets,
  pages: withKeySets,
  update: ["a", work, { fence }],
  cache: ["a", o],
  count: withKeySets,
  deleteRange: withKeySets,
  txn: {
    each: [
      [{ if: [], then: [], else: [{ get: "a" }] }, o],
      ...compares.map((each) => [{ if: [each] }]),
      ...operations.map((each) => [{ then: [each] }]),
    ],
  },
  watch: withKeySets,
};

const leases: Calls<Q.LeaseStore> = {
  acquire: [["a"], { healthCheck }],
  tryAcquire: ["a", o],
  get: ["a", o],
  list: [o],
  candidates: ["a", o],
  verify: ["a:exclusive:1", o],
  history: ["a", o],
  watch: [{ prefix: "a" }, o],
  break: ["a", { ifTerm: 1 }],
  requestHandover: ["a", o],
};

const roots: Readonly<Record<string, (client: Q.Cluster) => Q.Namespace>> = {
  "": (client) => client,
  " of a namespace": (client) => client.namespace("prefix/"),
};
for (const [suffix, root] of Object.entries(roots)) {
  covers(`the store${suffix}`, (client) => root(client).kv, kv);
  covers(`the leases${suffix}`, (client) => root(client).lease, leases);
  covers(`a cache${suffix}`, (client) => root(client).kv.cache("a"), {
    getValue: ["a"],
    getEntry: ["a"],
    list: [],
    toJSON: [],
    onChange: [work],
    waitFor: [1, o],
    close: [],
  });
  covers<Omit<Q.Watch, "next">>(
    `a watch${suffix}`,
    (client) => root(client).kv.watch({ key: "a" }),
    {
      started: [o],
      return: [],
    },
    ["next"],
  );
}

covers("a lease", (client, name) => client.lease.acquire(name), {
  check: [],
  remainingMs: [],
  progress: [],
  onJeopardy: [work],
  onSafe: [work],
  proclaim: [1, o],
  checkpoint: [1, o],
  lastCheckpoint: [o],
  deleteCheckpoint: [o],
  renew: [o],
  ensure: [100, o],
  sequencer: [],
  downgrade: [o],
  release: [o],
});

covers("the members", (client) => client.members, {
  list: [o],
  promote: ["b", o],
  demote: ["b", o],
  remove: ["b", o],
  move: ["b", "ws://b:1", o],
  setTargetVoters: [3, o],
  change: [[{ kind: "promote", member: "b" }], o],
});
covers("the sessions", (client) => client.sessions, { list: [o], close: [1, o] });
async function withUser(client: Q.Cluster): Promise<Q.Cluster> {
  if (!(await client.roles.list()).some(({ name }) => name === "a")) await client.roles.add("a");
  if (!(await client.users.list()).some(({ name }) => name === "a")) {
    await client.users.add("a", { roles: ["a"] });
  }
  return client;
}

covers("the users", async (client) => (await withUser(client)).users, {
  list: [o],
  add: ["a", { roles: ["a"] }],
  remove: ["a", o],
  grant: ["a", "a", o],
  revoke: ["a", "a", o],
  rotate: ["a", o],
  revokeToken: ["a", 1, o],
});
covers("the roles", async (client) => (await withUser(client)).roles, {
  list: [o],
  add: ["a", { read: ["a/"] }],
  remove: ["a", o],
  grant: ["a", { write: ["a/"] }],
  revoke: ["a", "a/", o],
});

const lock: Calls<Q.Lock> = { acquire: [o], tryAcquire: [o], run: [work, o] };
covers("a lock", (client, name) => client.lock(name), lock);
covers("a read lock", (client, name) => client.readWriteLock(name).read, lock);
covers("a write lock", (client, name) => client.readWriteLock(name).write, lock);
covers("a semaphore", (client, name) => client.semaphore(name, { capacity: 2 }), lock);

const election: Calls<Q.Election> = {
  lead: [work, { healthCheck }],
  campaign: [o],
  candidates: [o],
  leader: [o],
  watch: [o],
  proclaim: [1, o],
  resign: [o],
};
covers("an election", (client, name) => client.election(name), { ...election, proclaim: [anything(1), o] });
covers<Pick<Q.Election, "proclaim" | "resign">>(
  "an election that is won",
  async (client, name) => {
    const won = client.election(name);
    await won.campaign();
    return won;
  },
  { proclaim: [1, o], resign: [o] },
  Object.keys(election),
);

covers("a barrier", (client, name) => client.barrier(name), { set: [o], remove: [o], isSet: [o], wait: [o] });
covers("a double barrier", (client, name) => client.doubleBarrier(name, { parties: 1 }), { enter: [o] });
covers("a participant", (client, name) => client.doubleBarrier(name, { parties: 1 }).enter(), {
  check: [],
  leave: [o],
});
covers("a group", (client, name) => client.group(name), {
  join: [{ healthCheck }],
  members: [o],
  watch: [o],
});
covers("a registration", (client, name) => client.group(name).join(), {
  check: [],
  update: [1, o],
  leave: [o],
});

async function filledQueue(client: Q.Cluster, name: string): Promise<Q.Queue> {
  const queue = client.queue(name);
  await queue.send(1);
  return queue;
}

covers("a queue", filledQueue, {
  send: [1, o],
  process: [work, { healthCheck }],
  receive: [o],
  receiveMany: [1, o],
  tryReceive: [o],
  get: [{ deduplicationId: "a" }, o],
  cancel: ["0000000000000001", o],
  pause: [o],
  resume: [o],
  stats: [o],
  peek: ["ready", o],
  redrive: [o],
  purge: ["ready", o],
  close: [o],
});
covers("a queue worker", (client, name) => client.queue(name).process(work), { close: [o] });
covers("a message", async (client, name) => (await filledQueue(client, name)).receive(), {
  check: [],
  remainingMs: [],
  extend: [1_000, o],
  ack: [o],
  nack: [o],
  fail: ["reason", o],
  release: [o],
});

const control: Calls<Q.ScheduleControl> = {
  info: [o],
  history: [o],
  trigger: [o],
  retry: ["a", o],
  pause: [o],
  resume: [o],
  rewind: [o],
  cancel: ["a", o],
  remove: [o],
};
covers("the control of a schedule", (client, name) => client.schedule(name), control);
covers("a schedule", (client, name) => client.schedule(name, "@daily", work), { ...control, close: [o] });

/** Resolves with the argument that `start` passes to the work. The work lasts until its signal aborts. */
function running<T extends { readonly signal: AbortSignal }>(
  start: (work: (given: T) => Promise<unknown>) => Promise<unknown>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    start((given) => {
      resolve(given);
      return new Promise((end) => given.signal.addEventListener("abort", end));
    }).catch(reject);
  });
}

const checkpoints = { check: [], checkpoint: [1, o], lastCheckpoint: [o] } as const;
covers(
  "a run of a schedule",
  (client, name) => running<Q.ScheduleRun>((job) => client.schedule(name, "* * * * * *", job).closed),
  checkpoints,
);
covers(
  "a shard",
  (client, name) => running<Q.Shard>((job) => client.shards(name, { keys: ["a"] }).run(job)),
  {
    ...checkpoints,
    remainingMs: [],
    sequencer: [],
  },
);
covers(
  "shards",
  (client, name, world) => {
    const shards = client.shards(name, { keys: ["a"] });
    // `run` lasts until the shards are closed.
    const run: Q.Shards["run"] = (...given) => Promise.race([shards.run(...given), world.sleep(20)]);
    return { ...shards, run } as Q.Shards;
  },
  {
    run: [work, { healthCheck }],
    close: [o],
    setKeys: [["a"], o],
    addKeys: [["a"], o],
    removeKeys: [["a"], o],
    status: [o],
    remove: [o],
  },
);
