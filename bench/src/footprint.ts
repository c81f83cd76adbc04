/**
 * Measures what a node costs its host: memory, CPU time and wake-ups, idle and at 50 writes per second. All systems run
 * at the same time. The output is the table in docs/performance.md.
 *
 *   pnpm bench footprint [seconds per measurement, default 30] [system]...
 */
import { spawnSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { freePortBlock } from "quorate/internal/freePorts";
import { Peer } from "./compare/peers.ts";
import { Child, root, script } from "./compare/processes.ts";
import { type ServerKind, Servers } from "./compare/servers.ts";
import { memoryOf, processorSeconds, wakeUpsOf } from "./cpuTime.ts";

const load = { rate: 50, keys: 1_000, valueBytes: 256 };
/** Compilation and the collections that follow a start or a burst are not measured. */
const settleSeconds = 15;
/** The two settings that docs/performance.md describes. */
const tuned = {
  limits: { historyBytes: 2 ** 20 },
  options: { heartbeatMs: 500, electionTimeoutMs: { min: 1_500, max: 3_000 } },
};

interface Store {
  fill(): Promise<void>;
  write(seconds: number): Promise<unknown>;
}

interface System {
  readonly pids: readonly number[];
  /** Returns the position of the leader in `pids`, or -1 if there are no roles. */
  leader(): Promise<number>;
  readonly store?: Store;
}

async function cluster(server: ServerKind, checkout: string, settings?: typeof tuned): Promise<System> {
  const setup = { name: "footprint", keys: load.keys, limits: settings?.limits ?? {} };
  const servers = new Servers(server, checkout, setup, settings?.options);
  await servers.start();
  const client = server === "etcd" ? "etcd3" : "quorate";
  const peer = new Peer({ server, client, checkout, prepare: () => "" }, servers);
  const share = { ...load, rate: load.rate / servers.nodes.length };
  return {
    pids: servers.pids,
    leader: () => servers.findLeader().then(() => servers.leader),
    store: {
      // The default history holds 25,000 of these writes, which take over eight minutes at the measured rate. The last
      // writes are sent one at a time, so that the log's cache holds entries of the same size as at that rate.
      async fill() {
        // Short jobs stay within their timeout on a slow machine.
        for (let sent = 0; sent < 30_000; sent += 200) {
          await peer.run({ ...load, rate: 0, callers: sent < 20_000 ? 16 : 1, count: 200 });
        }
        await peer.disconnect();
      },
      write: (seconds) =>
        server === "application"
          ? Promise.all(
              servers.nodes.map((node) =>
                node.ask("A replica", { ...share, seconds }, (seconds + 60) * 1_000),
              ),
            )
          : peer.run({ ...load, seconds }),
    },
  };
}

function processes(commands: readonly string[][], leader: number): System {
  return { pids: commands.map((each) => new Child(each).process.pid as number), leader: async () => leader };
}

async function heartbeats(): Promise<System> {
  const first = await freePortBlock(3);
  const ports = [first, first + 1, first + 2].map(String);
  return processes(
    ports.map((own) => script("../children/bareProcess", own, ...ports)),
    0,
  );
}

function systems(baseline: string | undefined): Record<string, () => System | Promise<System>> {
  return {
    node: () => processes([[process.execPath, "-e", "process.stdin.resume()"]], -1),
    heartbeats,
    standalone: () => cluster("quorate", root),
    embedded: () => cluster("application", root),
    "standalone-tuned": () => cluster("quorate", root, tuned),
    "embedded-tuned": () => cluster("application", root, tuned),
    ...(baseline !== undefined && {
      "standalone-baseline": () => cluster("quorate", baseline),
      "embedded-baseline": () => cluster("application", baseline),
    }),
    etcd: () => cluster("etcd", root),
  };
}

const mean = (values: readonly number[]): number =>
  values.reduce((sum, each) => sum + each, 0) / values.length;

/** Returns the mean private and resident MiB, the percentage of a core, and the wake-ups per second. */
async function usage(pid: number, seconds: number): Promise<number[]> {
  const cpu = processorSeconds(pid);
  const wakeUps = wakeUpsOf(pid);
  const startMs = performance.now();
  const samples: ReturnType<typeof memoryOf>[] = [];
  while (samples.length < seconds) samples.push(await sleep(1_000).then(() => memoryOf(pid)));
  const elapsed = (performance.now() - startMs) / 1_000;
  return [
    mean(samples.map(({ privateBytes }) => privateBytes)) / 2 ** 20,
    mean(samples.map(({ residentBytes }) => residentBytes)) / 2 ** 20,
    (100 * (processorSeconds(pid) - cpu)) / elapsed,
    (wakeUpsOf(pid) - wakeUps) / elapsed,
  ];
}

/** Returns the table cells of each role. The system is idle unless `write` is given. */
async function measure(
  name: string,
  system: System,
  seconds: number,
  write?: Store["write"],
): Promise<Record<string, string[]>> {
  const leader = await system.leader();
  const [usages] = await Promise.all([
    sleep(settleSeconds * 1_000).then(() => Promise.all(system.pids.map((pid) => usage(pid, seconds)))),
    write?.(settleSeconds + seconds),
  ]);
  if ((await system.leader()) !== leader) {
    console.log(`The leader of ${name} changed, so its rows mix the roles. Repeat on an idle machine.`);
  }
  const cells = (rows: number[][]): string[] => {
    const column = (at: number, digits = 0) => mean(rows.map((row) => row[at] as number)).toFixed(digits);
    return [`${column(0)} (${column(1)})`, column(2, 1), column(3)];
  };
  if (leader < 0) return { [name]: cells(usages) };
  return {
    [`${name}, leader`]: cells(usages.slice(leader, leader + 1)),
    [`${name}, follower`]: cells(usages.toSpliced(leader, 1)),
  };
}

function fail(message: string): never {
  console.error(message);
  process.exit(1);
}

const { values, positionals } = parseArgs({
  options: { baseline: { type: "string" } },
  allowPositionals: true,
});
const [duration = "30", ...names] = positionals;
const known = systems(values.baseline);
if (process.platform !== "linux") {
  fail(`This benchmark reads /proc, so it needs Linux, not ${process.platform}.`);
}
if (!/^[1-9]\d*$/.test(duration) || names.some((name) => !Object.hasOwn(known, name))) {
  fail(`Expected a number of seconds, followed by any of ${Object.keys(known).join(", ")}.`);
}
const seconds = Number(duration);

const running: [string, System][] = [];
for (const [name, start] of Object.entries(known)) {
  if (names.length > 0 && !names.includes(name)) continue;
  if (name === "etcd" && spawnSync("etcd", ["--version"]).error) {
    console.log("etcd: skipped, because etcd is not installed.");
  } else {
    running.push([name, await start()]);
  }
}
const stores = running.flatMap(([name, system]) => (system.store ? [{ name, system, ...system.store }] : []));

console.error("Measuring the idle systems");
const idle = await Promise.all(running.map(([name, system]) => measure(name, system, seconds)));
console.error("Filling the histories");
await Promise.all(stores.map(({ fill }) => fill()));
console.error(`Measuring at ${load.rate} writes per second`);
const loaded = await Promise.all(
  stores.map(({ name, system, write }) => measure(name, system, seconds, write)),
);

const underLoad: Record<string, string[]> = Object.assign({}, ...loaded);
const columns = ["CPU %", "Wake-ups/s"];
const table = [
  ["Process", "Idle: MiB", ...columns, `${load.rate} writes/s: MiB`, ...columns],
  ["---", ...Array(6).fill("---:")],
  ...idle.flatMap(Object.entries).map(([row, cells]) => [row, ...cells, ...(underLoad[row] ?? ["", "", ""])]),
];
console.log(table.map((row) => `| ${row.join(" | ")} |`).join("\n"));
// The exit ends the child processes.
process.exit();
