/**
 * Measures thousands of sessions, leases and watches on a local three-node cluster.
 *
 *   pnpm bench leases [sessions, default 20000] [part]...
 *
 * The parts run in order on the same cluster. Default: all.
 *   handover    the time until the next waiter holds the lease after a release, a resignation or a crash
 *   waiters     the same with 1,000 waiters for one name, each of which releases immediately
 *   keepAlives  the leader's CPU use for renewing the sessions, with one watch per session
 *   expiry      the expiry delay and write latency if all sessions stop renewing at once
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { type Cluster, connect } from "quorate";
import type { Instruction, Report } from "./children/leaseHolders.ts";
import { shareOfOneCore } from "./cpuTime.ts";
import { byRelease, byResignation, Handovers, type HandoverTime } from "./handovers.ts";
import { startNodes } from "./localNodes.ts";

const [given, ...parts] = process.argv.slice(2);
const sessions = Number(given ?? 20_000);
const handovers = 50;
const warmUps = 500;
const handoverBoundMs = 10;
const crashes = 3;
const waiters = 1_000;
/** Each client opens a connection to each node. */
const clusterObjects = 40;
const ttlMs = 15_000;
const crashTtlMs = 2_000;
const windowS = 30;
const putEveryMs = 5;
/** Only every nth lease is watched. To check the others, all leases are listed one second after they should expire. */
const watchEvery = 20;

const program = fileURLToPath(new URL("./children/leaseHolders.js", import.meta.url));
const local = await startNodes();
const endpoints = [...local.endpoints];
const uptimeMs = (): number => Number(process.hrtime.bigint()) / 1e6;
const round = (value: number): number => Math.round(value * 10) / 10;
const wants = (part: string): boolean => parts.length === 0 || parts.includes(part);
const print = (figures: Record<string, unknown>): void => console.log(JSON.stringify(figures));

function percentiles(values: readonly number[]): { p50Ms: number; p99Ms: number; maxMs: number } {
  const sorted = [...values].sort((a, b) => a - b);
  const at = (share: number): number => round(sorted[Math.ceil(share * sorted.length) - 1] ?? Number.NaN);
  return { p50Ms: at(0.5), p99Ms: at(0.99), maxMs: at(1) };
}

function startClients(): ChildProcess {
  return fork(program, endpoints);
}

async function awaitReport<Kind extends Report["kind"]>(
  clients: ChildProcess,
  kind: Kind,
): Promise<Extract<Report, { kind: Kind }>> {
  const gone = new AbortController();
  const onExit = (): void => gone.abort(new Error(`The client process exited before it reported "${kind}".`));
  clients.once("exit", onExit);
  try {
    for (;;) {
      const [report] = (await once(clients, "message", { signal: gone.signal })) as [Report];
      if (report.kind === kind) return report as Extract<Report, { kind: Kind }>;
    }
  } finally {
    clients.off("exit", onExit);
  }
}

async function send(
  clients: ChildProcess,
  instruction: Instruction,
): Promise<Extract<Report, { kind: "done" }>> {
  const done = awaitReport(clients, "done");
  clients.send(instruction);
  return done;
}

/** On a busy machine, holders can miss their deadlines, which invalidates the measurement. */
async function requireAllHeld(holders: ChildProcess): Promise<void> {
  const { lost } = await send(holders, { kind: "report" });
  if (Object.keys(lost).length === 0) return;
  throw new Error(`Holders lost leases: ${JSON.stringify(lost)}. Run the benchmark on an idle machine.`);
}

async function measureHandovers(measured: Handovers, a: Cluster, b: Cluster, of: string): Promise<void> {
  for (const [how, by] of [
    ["release", byRelease],
    ["resignation", byResignation],
  ] as const) {
    const times: HandoverTime[] = [];
    for (let n = 0; n < handovers; n += 1) times.push(await measured.measure(by(a, b), 20));
    const took = times.map(({ tookMs }) => tookMs);
    const own = times.map(({ ownMs }) => ownMs);
    const within = (values: readonly number[]): number => values.filter((ms) => ms <= handoverBoundMs).length;
    const within10Ms = { all: within(took), own: within(own) };
    print({
      figure: `handover after ${how}`,
      of,
      count: handovers,
      ...percentiles(took),
      own: percentiles(own),
      within10Ms,
    });
  }
}

/** Measures before and after JIT warm-up. */
async function measureHandover(a: Cluster, b: Cluster): Promise<void> {
  const measured = new Handovers(await leaderPid(a));
  await measureHandovers(measured, a, b, "cold processes");
  for (let n = 0; n < warmUps; n += 1) {
    await measured.measure(byRelease(a, b), 0);
    await measured.measure(byResignation(a, b), 0);
  }
  await measureHandovers(measured, a, b, "warm processes");
}

async function measureCrash(b: Cluster): Promise<void> {
  const taken: number[] = [];
  for (let n = 0; n < crashes; n += 1) {
    const clients = startClients();
    await send(clients, {
      kind: "hold",
      count: 1,
      clusters: 1,
      ttlMs: crashTtlMs,
      watches: false,
    });
    const next = b.lease.acquire("held/00000");
    await sleep(700);
    const killedMs = uptimeMs();
    clients.kill("SIGKILL");
    const lease = await next;
    taken.push(uptimeMs() - killedMs);
    await lease.release();
  }
  print({
    figure: "handover after a crash",
    ttlMs: crashTtlMs,
    boundMs: crashTtlMs + 150,
    ...percentiles(taken),
  });
}

async function measureWaiters(a: Cluster): Promise<void> {
  const clients = startClients();
  const held = await a.lease.acquire("popular");
  await send(clients, { kind: "wait", name: "popular", count: waiters, clusters: 20, ttlMs: 60_000 });
  const beganMs = uptimeMs();
  await held.release();
  while ((await a.lease.get("popular")) !== undefined) await sleep(20);
  const perHandoverMs = (uptimeMs() - beganMs) / waiters;
  print({ figure: "handover among waiters", waiters, meanMs: round(perHandoverMs) });
  await send(clients, { kind: "close" });
}

async function leaderPid(cluster: Cluster): Promise<number> {
  const { nodes } = await cluster.status();
  const pid = nodes.find(({ role }) => role === "leader")?.pid;
  if (typeof pid !== "number") throw new Error("There is no leader.");
  return pid;
}

async function measureKeepAlives(cluster: Cluster): Promise<void> {
  const share = await shareOfOneCore([await leaderPid(cluster)], windowS);
  print({ figure: "keep-alives", sessions, ttlMs, watches: sessions, leaderPercentOfOneCore: round(share) });
}

/** Writes at a fixed interval, without waiting for earlier writes. */
async function writeUntil(cluster: Cluster, isOver: () => boolean): Promise<{ atMs: number; ms: number }[]> {
  const puts: { atMs: number; ms: number }[] = [];
  const inFlight: Promise<void>[] = [];
  for (let n = 0; !isOver(); n += 1) {
    const atMs = uptimeMs();
    const put = cluster.kv.put(`written/${n % 1_000}`, n).then(() => {
      puts.push({ atMs, ms: uptimeMs() - atMs });
    });
    inFlight.push(put);
    await sleep(putEveryMs);
  }
  await Promise.all(inFlight);
  return puts;
}

async function heldLeases(cluster: Cluster): Promise<number> {
  const digits = Array.from({ length: 10 }, (_, digit) => `held/${digit}`);
  const lists = await Promise.all(digits.map((prefix) => cluster.lease.list({ prefix, limit: 10_000 })));
  return lists.flat().filter(({ state }) => state === "held").length;
}

async function measureExpiry(cluster: Cluster, holders: ChildProcess): Promise<void> {
  const observers = startClients();
  await send(observers, { kind: "observe", count: sessions, step: watchEvery, clusters: 10 });
  const ended = awaitReport(observers, "ended");
  let isOver = false;
  const writing = writeUntil(cluster, () => isOver);
  const renewed = awaitReport(holders, "renewed");
  holders.send({ kind: "dieTogether", pauseMs: ttlMs / 4 } satisfies Instruction);
  const { untilMs } = await renewed;
  // A holder's deadline precedes the session's expiry by the clock drift allowance and a safety margin.
  const unusedMs = 0.02 * ttlMs + 0.05 * ttlMs + 10;
  const dueMs = Object.values(untilMs).map((until) => until + unusedMs);
  const firstDueMs = Math.min(...dueMs);
  const lastDueMs = Math.max(...dueMs);
  await sleep(lastDueMs + 1_000 - uptimeMs());
  const heldAfter1s = await heldLeases(cluster);
  const { atMs } = await ended;
  isOver = true;
  const puts = await writing;
  const endedMs = Math.max(...Object.values(atMs));
  const lateMs = Object.entries(atMs).map(([name, at]) => at - (untilMs[name] ?? Number.NaN) - unusedMs);
  const during = puts.filter(
    ({ atMs: at }) => at >= firstDueMs - 100 && at <= Math.min(endedMs + 100, lastDueMs + 1_000),
  );
  const silent = puts.filter(({ atMs: at }) => at >= lastDueMs - ttlMs + 1_000 && at < firstDueMs - 100);
  print({
    figure: "mass expiry",
    sessions,
    dueWithinMs: round(lastDueMs - firstDueMs),
    watched: { count: lateMs.length, late: percentiles(lateMs) },
    heldAfter1s,
    puts: { count: during.length, ...percentiles(during.map(({ ms }) => ms)) },
    putsBefore: { count: silent.length, ...percentiles(silent.map(({ ms }) => ms)) },
  });
  await send(observers, { kind: "close" });
}

const a = connect({ endpoints, requestTimeoutMs: 30_000 });
const b = connect({ endpoints, requestTimeoutMs: 30_000 });
try {
  await a.kv.put("ready", true);
  await b.kv.get("ready");
  if (wants("handover")) {
    await measureHandover(a, b);
    await measureCrash(b);
  }
  if (wants("waiters")) await measureWaiters(a);
  if (wants("keepAlives") || wants("expiry")) {
    const holders = startClients();
    const beganMs = uptimeMs();
    await send(holders, {
      kind: "hold",
      count: sessions,
      clusters: clusterObjects,
      ttlMs,
      watches: true,
    });
    print({ figure: "opening", sessions, seconds: round((uptimeMs() - beganMs) / 1_000) });
    if (wants("keepAlives")) await measureKeepAlives(a);
    await requireAllHeld(holders);
    if (wants("expiry")) await measureExpiry(a, holders);
    holders.kill("SIGKILL");
  }
} finally {
  await Promise.all([a.close(), b.close()]);
  await local.stop();
}
