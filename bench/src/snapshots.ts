/**
 * Measures the effect of snapshots on a three-node cluster: event-loop pauses, throughput and memory. Also
 * measures the time to add a node and to restart a killed node.
 *
 *   pnpm bench snapshots [keys, default 1000000] [steady writes per second, default 5000]
 *
 * Values have 256 bytes. The first phase writes at full speed until all keys exist and a new node has joined. The
 * second phase applies a steady load. Its measurement starts after ten seconds and continues until every node has taken
 * a snapshot.
 *
 * All processes share this machine. If it is saturated, a pause is mostly CPU wait, so the longest pause is
 * reported both with and without that wait.
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { nodeEnvironment, nodeExecArgv } from "@quorate/node/internal/tuning";
import { connect } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";

interface Report {
  readonly kind: string;
  readonly atMs: number;
  readonly role?: string;
  readonly appliedIndex?: number;
  readonly commitIndex?: number;
  readonly pauseMs?: number;
  readonly ownPauseMs?: number;
  readonly rss?: number;
  readonly durationMs?: number;
  readonly snapshotBytes?: number;
}

interface Running {
  readonly child: ChildProcess;
  readonly reports: Report[];
}

const valueBytes = 256;
const inFlight = 512;
/** The interval between a node's state reports. */
const reportMs = 100;
const keys = Number(process.argv[2] ?? 1_000_000);
const steadyWritesPerS = Number(process.argv[3] ?? 5_000);
const tickMs = 5;
/** The time for the nodes to finish the first phase's work and compile new code paths. */
const settlingMs = 10_000;
const directory = mkdtempSync(join(tmpdir(), "quorate-snapshots-"));
const program = fileURLToPath(new URL("./children/snapshotNode.js", import.meta.url));
const nowMs = (): number => performance.timeOrigin + performance.now();

function start(id: string, place: Record<string, unknown>): Running {
  const args = [id, join(directory, id), JSON.stringify(place)];
  const child = fork(program, args, {
    execArgv: [...nodeExecArgv(process.env.NODE_OPTIONS)],
    env: nodeEnvironment(process.env),
  });
  const reports: Report[] = [];
  child.on("message", (report) => {
    const message = report as Report;
    reports.push(message);
    if (message.kind === "warning" || message.kind === "error") console.error(id, JSON.stringify(message));
  });
  return { child, reports };
}

async function until(what: string, withinS: number, isTrue: () => boolean): Promise<number> {
  const beganMs = nowMs();
  while (!isTrue()) {
    if (nowMs() - beganMs > withinS * 1_000) {
      throw new Error(`Timed out after ${withinS} s waiting for the ${what}.`);
    }
    await sleep(20);
  }
  return nowMs() - beganMs;
}

const lastState = ({ reports }: Running): Report | undefined =>
  reports.findLast(({ kind }) => kind === "state");

/** The time of each acknowledged write. */
const acknowledgedMs: number[] = [];

const ids = ["a", "b", "c"];
const addresses = new Map<string, string>();
for (const id of [...ids, "d"]) addresses.set(id, `ws://127.0.0.1:${await freePortBlock(1)}`);
const peers = Object.fromEntries(ids.map((id) => [id, addresses.get(id) as string]));
const endpoints = Object.values(peers);
const nodes = new Map(ids.map((id) => [id, start(id, { peers, listen: peers[id] })]));
const members = [...nodes.values()];
const cluster = connect({ endpoints, requestTimeoutMs: 60_000 });
await cluster.setLimits({ quotaBytes: 2 ** 29 });

const value = new Uint8Array(valueBytes).fill(120);

async function put(n: number): Promise<void> {
  await cluster.kv.put(`key/${String(n % keys).padStart(7, "0")}`, value);
  acknowledgedMs.push(nowMs());
}

/** Writes at full speed with a fixed number of requests in flight. */
async function saturate(isOver: (written: number) => boolean): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (!isOver(next)) {
      next += 1;
      await put(next - 1);
    }
  };
  await Promise.all(Array.from({ length: inFlight }, worker));
}

/** Writes at a fixed rate, without waiting for acknowledgements. */
async function writeSteadily(isOver: () => boolean): Promise<void> {
  const beganMs = nowMs();
  const writes: Promise<void>[] = [];
  while (!isOver()) {
    const due = ((nowMs() - beganMs) * steadyWritesPerS) / 1_000;
    while (writes.length < due) writes.push(put(writes.length));
    await sleep(tickMs);
  }
  await Promise.all(writes);
}

/** Returns the start and end time of each snapshot that the node took. */
function intervals({ reports }: Running): (readonly [number, number])[] {
  return reports
    .filter(({ kind }) => kind === "snapshotTaken")
    .map(({ atMs, durationMs = 0 }) => [atMs - durationMs, atMs] as const);
}

const MB = 1e6;
const mostMemoryMB = ({ reports }: Running): number =>
  Math.round(Math.max(...reports.map(({ rss = 0 }) => rss)) / MB);

const round = (value: number): number => Math.round(value * 10) / 10;

type PauseKind = "pauseMs" | "ownPauseMs";

interface Phase {
  readonly fromMs: number;
  readonly toMs: number;
}

async function phase(work: Promise<void>): Promise<Phase> {
  const fromMs = nowMs();
  await work;
  return { fromMs, toMs: nowMs() };
}

/** Returns the longest pause of any node, either during or outside that node's snapshots. */
function worstPause({ fromMs, toMs }: Phase, kind: PauseKind, during: boolean): number {
  let worst = 0;
  for (const member of members) {
    const taking = intervals(member);
    for (const { atMs, [kind]: pauseMs = 0 } of member.reports) {
      const isTaking = taking.some(([from, to]) => atMs >= from && atMs <= to + reportMs);
      if (isTaking === during && atMs >= fromMs + reportMs && atMs <= toMs) worst = Math.max(worst, pauseMs);
    }
  }
  return round(worst);
}

/** Reports pauses, and the throughput during and outside the leader's snapshots. */
function figures(name: string, over: Phase, leader: Running): Record<string, unknown> {
  const isIn = (atMs: number): boolean => atMs >= over.fromMs && atMs <= over.toMs;
  const taking = intervals(leader).filter(([from, to]) => isIn(from) && isIn(to));
  const isTaking = (atMs: number): boolean => taking.some(([from, to]) => atMs >= from && atMs <= to);
  const takingMs = taking.reduce((sum, [from, to]) => sum + to - from, 0);
  const acknowledged = acknowledgedMs.filter(isIn);
  const during = acknowledged.filter(isTaking).length;
  const writesPerSDuring = (1_000 * during) / Math.max(1, takingMs);
  const writesPerSOtherwise =
    (1_000 * (acknowledged.length - during)) / Math.max(1, over.toMs - over.fromMs - takingMs);
  return {
    load: name,
    seconds: round((over.toMs - over.fromMs) / 1_000),
    snapshotsOfLeader: taking.length,
    longestSnapshotMs: Math.round(Math.max(0, ...taking.map(([from, to]) => to - from))),
    worstPauseDuringMs: worstPause(over, "pauseMs", true),
    worstPauseOtherwiseMs: worstPause(over, "pauseMs", false),
    worstOwnPauseDuringMs: worstPause(over, "ownPauseMs", true),
    worstOwnPauseOtherwiseMs: worstPause(over, "ownPauseMs", false),
    writesPerSDuring: Math.round(writesPerSDuring),
    writesPerSOtherwise: Math.round(writesPerSOtherwise),
    dropPercent: Math.round(100 * (1 - writesPerSDuring / writesPerSOtherwise)),
  };
}

try {
  await cluster.kv.put("ready", true);
  let hasJoined = false;
  const saturated = phase(saturate((written) => written >= keys && hasJoined));
  await until("first write of each key", 600, () => acknowledgedMs.length >= keys);
  const leader = members.find((node) => lastState(node)?.role === "leader");
  if (leader === undefined) throw new Error("There is no leader.");
  const d = start("d", { seeds: endpoints, listen: addresses.get("d") });
  nodes.set("d", d);
  const target = lastState(leader)?.commitIndex ?? 0;
  const joinMs = await until("new node to catch up", 300, () => {
    return (lastState(d)?.appliedIndex ?? 0) >= target;
  });
  hasJoined = true;
  console.log(JSON.stringify(figures("saturated", await saturated, leader)));

  let isSteadyOver = false;
  const steadyLoad = writeSteadily(() => isSteadyOver);
  await sleep(settlingMs);
  const steadyFromMs = nowMs();
  const haveTaken = (): boolean =>
    [...nodes.values()].every((node) => intervals(node).some(([from]) => from >= steadyFromMs));
  const steady = phase(steadyLoad);
  await until("snapshot of every node under the steady load", 600, haveTaken);
  isSteadyOver = true;
  console.log(JSON.stringify(figures(`${steadyWritesPerS} writes/s`, await steady, leader)));

  const isBySnapshot = d.reports.some(({ kind }) => kind === "snapshotInstalled");
  const b = [...nodes].find(([id, node]) => id !== "d" && node !== leader);
  if (b === undefined) throw new Error("There is no follower.");
  const [id, killed] = b;
  killed.child.kill("SIGKILL");
  await once(killed.child, "exit");
  const committed = lastState(leader)?.commitIndex ?? 0;
  const again = start(id, { peers, listen: peers[id] });
  nodes.set(id, again);
  const restartMs = await until("restarted node to catch up", 300, () => {
    return (lastState(again)?.appliedIndex ?? 0) >= committed;
  });
  const dataBytes = keys * (valueBytes + 11);
  console.log(
    JSON.stringify({
      keys,
      joinS: round(joinMs / 1_000),
      joinedBySnapshot: isBySnapshot,
      restartS: round(restartMs / 1_000),
      snapshotMB: Math.round((lastState(leader)?.snapshotBytes ?? 0) / MB),
      mostMemoryMB: {
        leader: mostMemoryMB(leader),
        followers: Math.max(...members.filter((node) => node !== leader).map(mostMemoryMB)),
        joined: mostMemoryMB(d),
        restarted: mostMemoryMB(again),
      },
      allowedMemoryMB: Math.round((2 * dataBytes) / MB + 200),
    }),
  );
} finally {
  await cluster.close();
  for (const { child } of nodes.values()) child.kill("SIGKILL");
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
}
