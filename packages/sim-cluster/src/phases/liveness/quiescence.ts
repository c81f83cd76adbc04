/** An idle cluster keeps its leader and its voters, and sends little more than heartbeats. */
import { runFor, type Simulation } from "../../setup.ts";
import { timeoutsMs } from "./deadline.ts";
import { type HealthySet, isRunning } from "./healthySet.ts";
import { intactHosts, type Pending } from "./pending.ts";

const idleTimeouts = 20;
const defaultHeartbeatMs = 50;
/**
 * The number of messages that each node may send per second in addition to heartbeats. Nodes need the extra messages to
 * maintain sessions and to answer vote requests from nodes outside the healthy set.
 */
const otherMessagesPerS = 100;
/** The number of snapshot uploads per follower in one period. The leader keeps trying to serve faulty followers. */
const maxUploads = 3;

/** Observes the set for one idle period. Returns what the set did that an idle set does not do, if anything. */
export async function observeActivity(
  simulation: Simulation,
  healthy: HealthySet,
): Promise<Pending | undefined> {
  const { cluster, history, profile } = simulation;
  const { deadAfterMs = 0, stableAfterMs = 0 } = profile.autopilot || {};
  // The period must outlast the timers of autopilot.
  const forMs = Math.max(timeoutsMs(simulation, idleTimeouts), 1.5 * (deadAfterMs + stableAfterMs));
  const before = countsOf(simulation, healthy);
  const { configuration } = history;
  const hasElected = (): boolean => history.leaders.size > before.elections;
  const hasOtherVoters = (): boolean =>
    history.configuration !== configuration && votersOf(simulation) !== before.voters;
  await runFor(simulation, forMs, () => hasElected() || hasOtherVoters());
  if (hasElected()) return { invariant: "stable leader", message: "the leader keeps changing" };
  if (hasOtherVoters()) return { invariant: "membership settles", message: "the voters keep changing" };

  const after = countsOf(simulation, healthy);
  if (after.term > before.term) {
    return { invariant: "stable leader", message: "a node keeps raising its term" };
  }
  if (after.rejections > before.rejections) {
    return { invariant: "quiescence", message: "a follower keeps rejecting appends" };
  }
  const nodes = cluster.hosts.length;
  if (after.uploads - before.uploads > maxUploads * (nodes - 1)) {
    return { invariant: "quiescence", message: "the leader keeps starting snapshot uploads" };
  }
  const maxPerS = nodes * (2_000 / (profile.options.heartbeatMs ?? defaultHeartbeatMs) + otherMessagesPerS);
  const perS = Math.round((1_000 * (after.sent - before.sent)) / forMs);
  if (perS <= maxPerS) return undefined;
  return {
    invariant: "quiescence",
    message: `the nodes send ${perS} messages per second (limit: ${maxPerS})`,
  };
}

function votersOf({ history }: Simulation): string {
  return String(history.configuration?.configuration.voters.map(({ id }) => id));
}

function countsOf(simulation: Simulation, healthy: HealthySet) {
  const { cluster, history } = simulation;
  const sumOf = (count: "sent" | "rejections" | "uploads"): number =>
    intactHosts(simulation, healthy.hosts).reduce((sum, { member }) => sum + (member?.[count] ?? 0), 0);
  return {
    elections: history.leaders.size,
    voters: votersOf(simulation),
    term: Math.max(...cluster.hosts.filter(isRunning).map(({ member }) => member?.state?.currentTerm ?? 0)),
    sent: sumOf("sent"),
    rejections: sumOf("rejections"),
    uploads: sumOf("uploads"),
  };
}
