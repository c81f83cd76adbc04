/** Names every invariant. A check reports a violation under one of these names. */

/** The liveness properties, which the simulator checks after it has healed some or all nodes. */
export const livenessNames = [
  "stable leader",
  "membership settles",
  "convergence",
  "service",
  "quiescence",
  "lease failover",
  "scale-down",
  "hung disk",
  "lost quorum reported",
  "slow links",
  "sick node",
] as const;

/** See `invariants` for descriptions. */
export type InvariantName =
  | "election safety"
  | "one vote per term"
  | "persisted before sent"
  | "terms only rise"
  | "commit index only rises"
  | "leader appends only"
  | "log matching"
  | "commit rule"
  | "membership"
  | "commit agreement"
  | "leader completeness"
  | "state machine safety"
  | "index order"
  | "follower commit bound"
  | "linearizable reads"
  | "recovering members do not vote"
  | "identity"
  | "one cluster"
  | "tokens never restart"
  | "no false eviction"
  | "durability"
  | "exactly once"
  | "complete watches"
  | "replica equality"
  | "lease exclusion"
  | "lease terms rise"
  | "lease deadline"
  | "fencing"
  | "range reads"
  | "key expiry"
  | "etcd leases"
  | "queue delivery"
  | "access control"
  | "call order"
  | "hosted machines"
  | "snapshot equivalence"
  | "no false refusal"
  | "no unexpected stop"
  | "no unexpected error"
  | (typeof livenessNames)[number]
  | "liveness"
  | "determinism"
  | "machine invariant"
  | "machine queries"
  | "always"
  | "eventually"
  | "callback succeeds"
  | "linearizability";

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
    "except after a forced break, or if the holder's clock is slow or a leader's is fast",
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
  "call order": "the writes of a client take effect in the order of their calls, or not at all",
  "hosted machines":
    "a machine applies each command once and in order, also on a node that gets its code later",
  "snapshot equivalence":
    "a snapshot covers only committed entries, and restoring it gives the same state as applying those entries",
  "no false refusal": "a node with intact data restarts as a voter",
  "no unexpected stop": "a node exits only if an injected fault explains the exit",
  "no unexpected error": "a call fails only with an error code that a fault, or the call itself, can cause",
  "stable leader":
    "the healed nodes elect a leader and keep it, and a leader that cannot reach a quorum steps down",
  "membership settles":
    "every membership change finishes, and autopilot reaches its target and gives every healed node a place",
  convergence: "every healed node applies the leader's whole log, even if there are no new writes",
  service: "every healed node serves reads and writes, also after restarts",
  quiescence:
    "an idle cluster sends little more than heartbeats and has no work in flight, and virtual time advances",
  "lease failover": "a dead client's lease passes to a waiter, and live clients keep their leases",
  "scale-down": "the cluster serves after any members have stopped gracefully, one for each healthy spare",
  "hung disk": "a healthy spare replaces a voter whose disk hangs",
  "lost quorum reported":
    "if a majority of the voters lost their data and a member survives, those voters stop with DATA_LOST",
  "slow links": "a large value is written and read over slow links, without an election or a reconnection",
  "sick node":
    "a client that reaches a healthy quorum reads, writes and starts its job, whatever its own node does",
  liveness:
    "after all faults are healed, all work ends, removed nodes stop, and a new or restored cluster serves its clients",
  determinism: "a state machine uses no real time or randomness",
  "machine invariant": "a custom state machine's invariant holds after every command",
  "machine queries": "a machine's queries are deterministic, return JSON and do not change the state",
  always: "a condition of world.always holds after every event",
  eventually: "a condition of checkService holds after the faults have ended",
  "callback succeeds": "the callback of virtualCluster ends in time and without an error",
  linearizability: "the client history is linearizable",
};
