import type { ProfileName } from "./faults/profile.ts";
import type { InvariantName, LivenessName } from "./invariants/history.ts";
import type { Layer } from "./schedule/schedule.ts";

/** A description of each invariant that the simulator checks. */
export const invariants: Readonly<Record<InvariantName, string>> = {
  "election safety": "each term has at most one leader",
  "one vote per term": "a member votes for at most one candidate per term, even across crashes",
  "persisted before sent": "votes and acknowledgements are durable before they are sent",
  "terms only rise": "a member's term never decreases, even across crashes",
  "commit index only rises":
    "the commit index never decreases while a process runs, and never exceeds the last log index",
  "leader appends only": "a leader never overwrites or truncates entries in its own log",
  "log matching": "two logs with the same term at an index are identical up to that index",
  "commit rule": "a leader commits only up to an entry of its own term that is durable on a majority",
  membership: "changes happen one at a time with overlapping quorums, and only an elected voter leads",
  "commit agreement": "no two members commit different entries at the same index",
  "leader completeness": "a new leader holds every entry committed in an earlier term",
  "state machine safety": "every member applies the same commands in order, with the same results",
  "index order": "applied ≤ committed ≤ last, and a leader's match and next indexes are consistent",
  "follower commit bound": "a follower commits only entries that are known to match the leader's log",
  "linearizable reads": "a read sees every write that was acknowledged or committed before the read began",
  "recovering members do not vote":
    "a member that lost data does not vote or campaign until it has recovered",
  identity: "an uninitialized node sends no Raft messages, and no node opens another node's directory",
  "one cluster": "a second cluster forms only if every node that any node lists in peers has lost its data",
  "tokens never restart": "the first token of a second cluster exceeds all tokens of the first cluster",
  "no false eviction": "autopilot does not remove a member that responds and has stored the whole log",
  durability: "every acknowledged write is present at the end",
  "exactly once": "no write takes effect twice, and no write takes effect after a definite failure",
  "complete watches": "a watch delivers every matching write once and in order, or reports compaction",
  "replica equality": "healed nodes end with equal logs and equal states",
  "lease exclusion":
    "a lease has at most one holder and never ends before the holder's deadline, " +
    "except after a clock fault or a forced break",
  "lease terms rise": "each grant of a lease has a higher term than all earlier grants",
  "lease deadline":
    "a lease is valid for at most one TTL after its holder last sent a message; " +
    "a lost lease aborts its signal on time and never becomes valid again",
  fencing: "a fenced write is accepted if and only if its lease term is current",
  "range reads": "a list or watch of a range returns exactly the keys and changes of its revisions",
  "key expiry": "a key ends with its TTL or its session, and never earlier",
  "etcd leases": "an etcd lease lasts for its TTL after each keep-alive, and its keys end with it",
  "queue delivery": "no message is lost, held by two receivers, or delivered early or out of its key's order",
  "access control":
    "a call succeeds only if its user may make it, and no user exceeds its share of the quota",
  "hosted machines":
    "a machine applies each command once and in order, also on a node that gets its code later",
  "snapshot equivalence":
    "a snapshot covers only committed entries, and restoring it gives the same state as applying those entries",
  "no false refusal": "a node with intact data restarts as a voter",
  "no unexpected stop": "a node exits only if an injected fault explains the exit",
  "L1 stable leader": "the healthy set has a leader within 10 election timeouts and keeps it for 20 timeouts",
  "L2 service": "every healthy node serves reads and writes within 20 election timeouts",
  "L3 convergence": "healthy nodes have equal logs and states within 30 election timeouts",
  "L4 no election storm":
    "a node that is cut off in one direction does not depose the leader or keep raising its own term",
  "L7 isolated leader steps down":
    "a leader that cannot reach a quorum steps down within 2 election timeouts",
  "L10 membership settles":
    "the cluster leaves a joint configuration and promotes new members within 20 election timeouts",
  "L11 idle catch-up":
    "a follower that was down catches up within 20 election timeouts, even if there are no new writes",
  "L13 no probing loop": "in an idle cluster, followers do not keep rejecting appends or receiving snapshots",
  "L14 no busy loop": "an idle cluster sends little more than heartbeats, and virtual time advances",
  "L15 nothing left pending": "in an idle cluster, no read, proposal or append stays in flight",
  "L16 full restart": "after all healthy nodes restart at once, they serve again within 20 election timeouts",
  "L17 lease failover":
    "a dead client's lease passes to a waiter within one TTL, and live clients keep their leases",
  "L18 autopilot settles":
    "autopilot stops changing the voters, reaches its target, and gives every healthy node a place",
  "L19 scale-down":
    "the cluster serves after any members have stopped gracefully, one for each healthy spare",
  "L20 hung disk": "a healthy spare replaces a voter whose disk hangs",
  "L21 lost quorum reported":
    "if a majority of the voters lost their data and a member survives, those voters stop with DATA_LOST",
  liveness:
    "after all faults are healed, all work ends, removed nodes stop, and a new or restored cluster serves its clients",
  determinism: "a state machine uses no real time or randomness",
  "machine invariant": "a custom state machine's invariant holds after every command",
  always: "a condition of world.always holds after every event",
  eventually: "a condition of checkService holds after the faults have ended",
  "callback succeeds": "the callback of virtualCluster ends in time and without an error",
  linearizability: "the client history is linearizable",
};

export const livenessNames: readonly LivenessName[] = Object.keys(invariants).filter(
  (name): name is LivenessName => /^L\d/.test(name),
);

/** The coverage probes that the `swarm` profile reaches within 100 seeds on five full nodes. */
const swarmProbes: readonly string[] = [
  "acquire cancelled",
  "acquire queued",
  "acquire refused: not free",
  "address works late",
  "another node's directory refused",
  "batch cut off by a leader change",
  "batch retried",
  "batch split by a cancelled call",
  "candidate timed out",
  "candidate found a leader",
  "client left",
  "client crashed",
  "cluster grown from one node",
  "commit learnt from a heartbeat",
  "committed while not yet durable on the leader",
  "conditional write refused",
  "writes batched",
  "conflict truncated",
  "all nodes healthy",
  "healthy set restarted",
  "crash with a write in flight",
  "data loss detected",
  "election lost",
  "fast failover",
  "fault changedTimeouts",
  "fault clientCut",
  "fault clockBump",
  "fault clockRate",
  "fault clog",
  "fault crash",
  "fault crashAll",
  "fault crashAtCall",
  "fault diskError",
  "fault flapping",
  "fault foreignDisk",
  "fault fullDisk",
  "fault hangingDisk",
  "fault lossyPath",
  "fault partition",
  "fault pause",
  "fault replaceHost",
  "fault rot",
  "fault rotSnapshot",
  "fault scaleDown",
  "fault slowDisk",
  "fault slowReads",
  "fault starvation",
  "fault suspend",
  "fault swizzleClog",
  "fault transfer",
  "fault wipe",
  "fell back to the previous snapshot",
  "fenced write refused",
  "fenced write accepted",
  "Figure 8: an older entry on a quorum",
  "healthy follower restarted",
  "hung disk with a spare",
  "leader crashed",
  "leader deposed before it committed",
  "leader deposed by a higher term",
  "leader deposed by check-quorum",
  "leader elected",
  "leader paused",
  "leadership transferred",
  "lease handover requested",
  "lease claimed",
  "lease client cut off: both",
  "lease client cut off: replies",
  "lease client cut off: requests",
  "lease client left",
  "lease client paused",
  "lease client suspended",
  "lease client crashed",
  "lease delayed after an unclean loss",
  "lease ended before it was claimed",
  "lease ending",
  "lease granted immediately",
  "lease lost: released",
  "lease lost: revoked",
  "lease lost: suspended",
  "lease lost: unreachable",
  "lease passed on by a break",
  "lease passed on by a holder that lost it",
  "lease passed on by a release",
  "lease passed on by a session that was closed",
  "lease passed on by a timer of the leader",
  "lease passed on by an expiry",
  "lease failover in the healthy set",
  "lease timer endDelay",
  "lease timer finish",
  "lease timer passOn",
  "lease timer revoke",
  "log compacted",
  "machine restored from a snapshot",
  "member evicted",
  "membership record lost",
  "older entry committed indirectly",
  "plain client",
  "pre-vote",
  "pre-vote lost",
  "append rejection received",
  "removed node joins again",
  "removed node wiped",
  "renewal logged after a progress record",
  "retry deduplicated",
  "running outside the healthy set",
  "scale-down with spares",
  "sessions expired",
  "session idle time recorded",
  "snapshot ignored: the log has it",
  "snapshot installed",
  "snapshot no longer needed",
  "snapshot sent",
  "snapshot taken",
  "snapshot upload aborted",
  "snapshot upload begun",
  "split vote",
  "stale leader saw a higher term in a response",
  "started from a snapshot",
  "transfer failed",
  "vote refused: a leader is active",
  "vote refused: already voted",
  "vote refused: log not up to date",
  "write in flight survived the crash",
  "write in flight was lost",
];

/** The coverage probes that the `churn` profile reaches within 100 seeds on five full nodes. */
const churnProbes: readonly string[] = [
  "change refused",
  "conflict truncated",
  "all nodes healthy",
  "healthy set restarted",
  "crash with a write in flight",
  "fast failover",
  "fault crash",
  "fault crashAll",
  "fault crashAtCall",
  "fault crashAtSnapshot",
  "fault member",
  "fault partition",
  "fault pause",
  "fault rotSnapshot",
  "fault transfer",
  "fell back to the previous snapshot",
  "healthy follower restarted",
  "joint configuration",
  "joint change completed by another leader",
  "killed during or after installing a snapshot",
  "killed during or after receiving a snapshot",
  "killed during or after taking a snapshot",
  "killed while it installs a snapshot",
  "killed while it receives a snapshot",
  "leader crashed",
  "leader deposed by a higher term",
  "leader deposed by check-quorum",
  "leader elected",
  "leader killed at jointAppended",
  "leader killed at jointCommitted",
  "leader killed at leaveAppended",
  "leader removed itself",
  "leadership transferred",
  "learner promoted",
  "lease failover in the healthy set",
  "log compacted",
  "machine restored from a snapshot",
  "member replaced",
  "membership changed on request",
  "running outside the healthy set",
  "snapshot installed",
  "snapshot install survived a crash",
  "snapshot install lost in a crash",
  "snapshot sent",
  "snapshot taken",
  "snapshot upload aborted",
  "snapshot upload begun",
  "started from a snapshot",
  "transfer failed",
  "wiped node rejoined",
];

/** A range of at least this many seeds must reach every required probe. */
export const minSeedsForProbes = 300;

/** The required probes of each profile. A profile that is not listed requires no probes. */
export const requiredProbes: Readonly<Partial<Record<ProfileName, readonly string[]>>> = {
  swarm: swarmProbes,
  churn: churnProbes,
  autopilot: ["cluster lost", "lost quorum reported", "second cluster has higher tokens"],
};

export interface SeedRange {
  readonly seeds: number;
  readonly profile: ProfileName;
  readonly layer: Layer;
  readonly nodes: number;
}

/**
 * Returns the probes that a seed range must reach. The list is empty unless the range has at least `minSeedsForProbes`
 * seeds and runs the store layer with five or more nodes.
 */
export function requiredProbesFor({ seeds, profile, layer, nodes }: SeedRange): readonly string[] {
  const isIntact = layer === "store" && nodes >= 5;
  return seeds >= minSeedsForProbes && isIntact ? (requiredProbes[profile] ?? []) : [];
}
