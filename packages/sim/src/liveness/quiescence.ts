/**
 * Liveness properties L13 to L15. When the healed nodes (the healthy set) are idle, followers must not keep rejecting
 * appends. Nodes must send few messages other than heartbeats, and must have no work in flight.
 */
import type { RaftState } from "@quorate/raft";
import { runFor, type Simulation } from "../simulation.ts";
import type { HealthySet } from "./healthySet.ts";
import { boundMs, heartbeatMs, intactHosts } from "./progress.ts";

/**
 * The number of messages that each node may send per second in addition to heartbeats. Nodes need the extra messages to
 * maintain sessions and to answer vote requests from nodes outside the healthy set.
 */
const otherMessagesPerS = 100;
const maxRejections = 3;

export async function checkQuiescence(
  simulation: Simulation,
  healthy: HealthySet,
  forMs: number,
): Promise<void> {
  const { history, world } = simulation;
  const before = Traffic.of(simulation, healthy);
  await runFor(simulation, forMs);
  if (history.violations.length > 0) return;
  checkTraffic(simulation, healthy, before);
  const withinMs = boundMs(simulation, 1);
  const untilMs = world.scheduler.nowMs + withinMs;
  for (const host of intactHosts(simulation, healthy.hosts)) {
    const left = (): string | undefined =>
      host.member?.state === undefined ? "no known state" : leftOver(host.member.state);
    if (await runFor(simulation, untilMs - world.scheduler.nowMs, () => left() === undefined)) continue;
    if (history.violations.length > 0) return;
    history.fail(
      "L15 nothing left pending",
      `after being idle for ${forMs + withinMs} ms, ${host.name} still has ${left()}`,
    );
  }
}

/**
 * The number of snapshot uploads allowed per follower. A follower may need one snapshot, and each new leader restarts
 * the upload.
 */
const maxUploads = 3;

interface Count {
  readonly uploads: number;
  readonly sent: number;
  readonly rejections: number;
}

class Traffic {
  readonly atMs: number;
  readonly of: ReadonlyMap<string, Count>;

  private constructor(atMs: number, of: ReadonlyMap<string, Count>) {
    this.atMs = atMs;
    this.of = of;
  }

  static of(simulation: Simulation, healthy: HealthySet): Traffic {
    const counts = intactHosts(simulation, healthy.hosts).map(({ name, member }): [string, Count] => [
      name,
      {
        sent: member?.sent ?? 0,
        rejections: member?.rejections ?? 0,
        uploads: member?.uploads ?? 0,
      },
    ]);
    return new Traffic(simulation.world.scheduler.nowMs, new Map(counts));
  }
}

function checkTraffic(simulation: Simulation, healthy: HealthySet, before: Traffic): void {
  const { cluster, history } = simulation;
  const after = Traffic.of(simulation, healthy);
  const seconds = (after.atMs - before.atMs) / 1_000;
  const nodes = cluster.hosts.length;
  const bound = (2 * nodes * 1_000) / heartbeatMs(simulation) + otherMessagesPerS * nodes;
  let sent = 0;
  for (const [name, { sent: sentNow, rejections, uploads }] of after.of) {
    const earlier = before.of.get(name) ?? { sent: 0, rejections: 0, uploads: 0 };
    const begun = uploads - earlier.uploads;
    history.require(
      begun <= maxUploads * (nodes - 1),
      "L13 no probing loop",
      () => `${name} started ${begun} snapshot uploads in ${seconds} s without writes`,
    );
    sent += sentNow - earlier.sent;
    const more = rejections - earlier.rejections;
    history.require(
      more <= maxRejections,
      "L13 no probing loop",
      () => `${name} rejected ${more} appends in ${seconds} s without writes; the limit is ${maxRejections}`,
    );
  }
  history.require(
    sent <= bound * seconds,
    "L14 no busy loop",
    () =>
      `the healthy set sends ${Math.round(sent / seconds)} messages per second while idle; the limit is ${bound}`,
  );
}

/** Describes the work in flight in a Raft core. Returns undefined if the core is idle. */
export function leftOver(state: RaftState): string | undefined {
  const { leaderState, forwarding, outbox, log, commitIndex, disk } = state;
  const forwarded = forwarding.waiting.length + forwarding.rounds.length;
  if (forwarded > 0) return `${forwarded} reads that it forwarded`;
  if (outbox.sendAfterPersist.length > 0)
    return `${outbox.sendAfterPersist.length} messages that wait for the disk`;
  if (disk.durableIndex !== log.lastIndex)
    return `unsynced entries (last index ${log.lastIndex}, durable index ${disk.durableIndex})`;
  if (commitIndex !== log.lastIndex)
    return `uncommitted entries (last index ${log.lastIndex}, commit index ${commitIndex})`;
  if (leaderState === undefined) return undefined;
  const reads = leaderState.readsWaiting.length + (leaderState.readRound?.reads.length ?? 0);
  if (reads > 0) return `${reads} reads that wait for confirmation`;
  return leaderState.uncommittedBytes > 0
    ? `${leaderState.uncommittedBytes} bytes counted as uncommitted`
    : undefined;
}
