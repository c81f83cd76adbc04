/**
 * The sentences and remedies of a node's status. Each part of a node reports a code with facts, and leaves the words to
 * these tables.
 */
import {
  type Notice,
  type NotReady,
  notice,
  type WarningCondition,
  type WarningFacts,
} from "@quorate/base/pure";

/** The reasons are public, so they contain no names or addresses. */
const notReadyTexts: Readonly<Record<Extract<NotReady, string>, string>> = {
  closed: "This node is closed.",
  stopping: "This node is stopping.",
  crashed: "This node has crashed.",
  unresponsive: "This node does not respond.",
  suspended: "This node is suspended, because its data directory is an older copy.",
  unreached:
    "This node does not bootstrap until it can reach itself at its advertised address, because an existing cluster " +
    "could not reach it either. Correct that address. If only other hosts can use it, set autopilot.bootstrapDelayMs " +
    "to 0 for the first start.",
  diskStalled:
    "The disk of this node does not respond within diskStallMs, so the node stores no entries. " +
    "Check the disk, or replace the node.",
  notMember: "This node is not a member of its cluster.",
  noLeader: "This node has no leader.",
  leaderUnreachable: "This node cannot reach its leader.",
  receivingSnapshot: "This node is receiving a snapshot.",
  recovering: "This node lost log entries and cannot vote yet.",
  far: "This node is not current: a round trip to its leader takes longer than electionTimeoutMs.max.",
  catchingUp: "This node is catching up with the leader.",
  notCurrent: "This node is not current: its reads do not finish in time.",
  awaitingVote: "This node is waiting to become a voter.",
};

/** Returns undefined for a node that is ready. */
export function notReadyText(reason: NotReady): string;
export function notReadyText(reason: NotReady | undefined): string | undefined;
export function notReadyText(reason: NotReady | undefined): string | undefined {
  return typeof reason === "string" ? notReadyTexts[reason] : reason?.message;
}

const MiB = 1_048_576;
const quote = ({ message }: { message: string }): string => message;

/** It does not tell the operator to act, because a later log entry may add the node again. */
const notInConfiguration =
  "The latest configuration in the local log does not include this node. " +
  "The node was removed, or has not yet received the entry that adds it.";

/** The same symptoms arise if one follower is slow and another is down. Stopping the leader would then not help. */
const saturationRemedy = (leader: string): string =>
  `If most nodes are affected, but a majority of the voters responds without ${leader}, the link of ${leader} is ` +
  `probably saturated. Then stop ${leader} so that another node takes over.`;

/** A disk that is exhausted has no room for the entries that delete keys. */
const diskRemedy = (isExhausted: boolean): string =>
  isExhausted
    ? "Free space or enlarge the volume."
    : "Free space or enlarge the volume, or delete keys and then call cluster.compact() or lower historyBytes.";

export const divergenceRemedy = (leader: string): string =>
  "If no other node reports this, remove this node and add it again with an empty data directory. " +
  `If the other nodes report it too, replace ${leader}`;

const warningTexts: { readonly [Code in keyof WarningFacts]: (facts: WarningFacts[Code]) => string } = {
  JOINING: ({ reason }) => notReadyText(reason) ?? notInConfiguration,
  BOOTSTRAP_REJECTED: ({ peer, reason }) => `${peer} rejected the bootstrap: ${reason}`,
  NOT_MEMBER: () => notInConfiguration,
  REMOVED: ({ index }) => `Log entry ${index} removed this node from the cluster.`,
  RECOVERING: ({ lost, untilIndex }) =>
    (lost === "metadata"
      ? "This node lost its cluster metadata and is recovering. It cannot vote until it receives the metadata " +
        "from a member and its own log"
      : "This node lost acknowledged log entries and is recovering. It cannot vote until its log") +
    ` reaches entry ${untilIndex}. Recovery is automatic only if the other voters form a majority without this node. ` +
    'If they cannot, stop all nodes and run "quorate rebuild" on the most up-to-date one.',
  ROLLED_BACK: quote,
  QUORUM_LOST: () =>
    "The cluster cannot elect a leader, because too many voters have lost their data. Restore their data directories, " +
    'or stop all nodes and run "quorate rebuild" on the most up-to-date remaining member.',
  NO_LEADER: ({ forMs }) =>
    `This node has had no leader for ${forMs / 1_000} s. The cluster serves no writes unless a majority of ` +
    'the voters can reach each other. Run "quorate status", and restart or reconnect the missing nodes.',
  OTHER_CLUSTER: ({ reason, lastsMs }) =>
    `Two clusters share an address: ${reason} ` +
    "If there should be only one, back up both, stop the nodes of the cluster that lacks your data, and start them with " +
    "empty data directories. After a restore or rebuild, those are usually the old nodes. If the cluster that you keep has " +
    "the lower revision, call cluster.raiseRevision() with the higher one, so that new fencing tokens exceed those of both. " +
    "If there should be two, give each its own addresses and node ids. " +
    `This warning ends ${lastsMs / 1_000} s after the last contact.`,
  REFUSED_BY_PEER: ({ peer, reason, change }) =>
    `${peer} refused this node: ${reason}` +
    (change === undefined
      ? ""
      : `. To join, pass the cluster's id to startNode() as joins, and call changeMembers() on the leader with the kind "${change}".`),
  PEER_OUTDATED: quote,
  LINK_BROKEN: ({ from, nodeId, addresses, reason }) =>
    `${from} cannot reach ${nodeId} at ${addresses.join(" or ")}. If ${nodeId} is running, check the address ` +
    `and the network between the two nodes. Last error: ${reason}`,
  ELECTION_TIMEOUT_SHORT: ({ peer, heartbeatMs, electionTimeoutMinMs }) =>
    `${peer} sends a heartbeat every ${heartbeatMs} ms, but this node's election timeout starts at ` +
    `${electionTimeoutMinMs} ms, so this node cannot stay ready while ${peer} leads. ` +
    "Raise electionTimeoutMs on every node before you raise heartbeatMs.",
  ELECTIONS_REPEATING: ({ lostLeaders }) =>
    `Elections keep repeating: this node has lost ${lostLeaders} leaders within five minutes. If they did not crash, ` +
    "and no node warns that a machine blocked it, the network or the hosts are too slow for the election timeout. " +
    "Raise electionTimeoutMs (QUORATE_ELECTION_TIMEOUT_MS) on every node.",
  DISK_STALLED: () => notReadyTexts.diskStalled,
  NOT_CURRENT({ leader, isLeader, limitMs, slowerThanMs }) {
    const cause =
      slowerThanMs === undefined
        ? "Check its link, disk and CPU."
        : `A round trip to ${leader} takes longer than electionTimeoutMs.max (${slowerThanMs} ms). ` +
          "Check the link and the load of both nodes, or raise electionTimeoutMs on every node.";
    const symptom = isLeader
      ? `The leader ${leader} has finished no read within ${limitMs / 1_000} s, so calls time out on every node.`
      : `This node hears its leader, but has finished no read within ${limitMs / 1_000} s. ${cause}`;
    return `${symptom} ${saturationRemedy(leader)}`;
  },
  WRITES_STALLED: ({ leader, limitMs }) =>
    `The leader ${leader} has not committed a write within ${limitMs / 1_000} s, because a majority of the ` +
    `voters has not stored it. First repair the disks that report DISK_STALLED. ${saturationRemedy(leader)}`,
  WRITES_REFUSED: ({ lowDisks, refusesAll = false }) =>
    lowDisks === undefined
      ? "The store is full, so the cluster refuses writes that do not fit. Delete data, or raise the quota with quorate limits."
      : `The cluster refuses ${refusesAll ? "all writes" : "writes that add data"}, because disk space is low on ` +
        `${lowDisks.join(", ")}. ${diskRemedy(refusesAll)}`,
  DISK_LOW({ freeBytes, neededBytes, level, isVoter }) {
    const consequence = isVoter
      ? `The cluster ${level === "tight" ? "will soon refuse" : "refuses"} writes that add data.`
      : "The node stops if the disk fills.";
    return (
      `Disk space is low: ${Math.floor(freeBytes / MiB)} MiB is free, and the next snapshot and the log need ` +
      `${Math.ceil(neededBytes / MiB)} MiB. ${consequence} ${diskRemedy(level === "exhausted")}`
    );
  },
  QUOTA_LOW: ({ usedBytes, quotaBytes, uses }) =>
    `The store uses ${Math.floor((100 * usedBytes) / quotaBytes)}% of its quota of ${quotaBytes} bytes. ` +
    `Writes that would exceed the quota are rejected. ${uses}`,
  MEMORY_LOW: ({ quotaBytes, neededBytes, limitBytes }) =>
    `With a full quota of ${Math.round(quotaBytes / MiB)} MiB, this node needs ${Math.round(neededBytes / MiB)} MiB ` +
    `of memory, but its container or host has ${Math.round(limitBytes / MiB)} MiB. ` +
    "Add memory, or lower quotaBytes with cluster.setLimits() or quorate limits.",
  LIMIT_NEAR: ({ noun, limit, used, share, holders }) =>
    [
      ...holders.map(
        ({ user, held }) => `The user "${user}" holds ${held} ${noun}, and its share is ${share}.`,
      ),
      ...(used === undefined ? [] : [`Clients hold ${used} ${noun}, and the limit is ${limit}.`]),
      "Requests for more will fail or wait.",
    ].join(" "),
  HISTORY_SHORT: ({ spanMs, neededMs, limit, value }) =>
    `The history holds only ${(spanMs / 1_000).toFixed(1)} s of writes, but a watch needs ` +
    `${(neededMs / 1_000).toFixed(0)} s to leave a node that falls behind. It would end with COMPACTED. ` +
    `Raise ${limit} above ${value} with cluster.setLimits() or quorate limits.`,
  WITNESS_FULL: ({ limit, user }) =>
    (user === undefined
      ? `This node watches its limit of ${limit} processes on its host.`
      : `The user "${user}" has its share of ${limit} watched processes on this node's host.`) +
    " If another one dies, its sessions last until they expire.",
  GRACE_PERIOD: ({ graceMs }) =>
    `No lease is granted until the grace period ends, which takes up to ${graceMs} ms more. This cluster was ` +
    "restored, and leases of the old cluster may still be in use. Requests for leases are queued until the period ends.",
  PEERS_INCOMPLETE: ({ named, voters }) =>
    `The peers option names only ${named} of the ${voters.length} voters (${voters.join(", ")}). If the listed ` +
    "nodes lose their data, they may not find this cluster. Restart this node with peers that list the voters.",
  MEMBER_EVICTED: ({ nodeId, address, leader, unreachableMs }) =>
    `Autopilot removed ${nodeId}, because the leader ${leader} could not reach it at ${address} for ` +
    `${unreachableMs} ms. The node can join again when the leader can reach it.`,
  QUORUM_AT_RISK({ voters, target, missing, isLeaderCurrent }) {
    // To a leader whose own link is saturated, healthy followers look slow. Its other warning has the remedy.
    const remedy = isLeaderCurrent ? ` Restart, reconnect or replace ${missing.join(" and ")}.` : "";
    const cause =
      missing.length > 0
        ? `Only ${voters - missing.length} of its ${voters} voters are ready.${remedy}`
        : `Its target is ${target} voters, but it has ${voters}. Add a node.`;
    return `The cluster cannot lose another voter. ${cause}`;
  },
  STATE_DIVERGED: ({ index, leader }) =>
    `At entry ${index} the store of this node differed from that of the leader, ${leader}. ` +
    `One of the two stores is corrupt. ${divergenceRemedy(leader)}.`,
  REVISION_LOW: ({ revision, minRevision }) =>
    `The store revision (${revision}) is below this node's minRevision (${minRevision}). Set minRevision on every node.`,
  LEASE_FLAPPING: ({ lease, losses, windowMs }) =>
    `The lease ${JSON.stringify(lease)} was lost ${losses} times within ${windowMs / 60_000} minutes without being ` +
    "released. Check whether its holders crash, disconnect or stall, and whether its time to live is too short. " +
    "For details, run quorate lease show.",
  EVENT_LOOP_DELAYED: ({ delayMs }) =>
    `The event loop was blocked for ${delayMs} ms, which can cause elections. Pass isolation: "worker" to join().`,
  THREAD_POOL_DELAYED: ({ delayMs }) =>
    `The thread pool was busy for ${delayMs} ms, which delays writes. Pass isolation: "process" to join().`,
  TOO_MANY_ARCHIVES: ({ count, prefix }) =>
    `The data directory holds ${count} copies of old data. Delete its ${prefix}* subdirectories before they fill the disk.`,
  CERTIFICATE_EXPIRING: ({ kind, name, expiresAt, hasExpired }) =>
    `The ${kind === "own" ? "TLS" : "CA"} certificate ${name} ${hasExpired ? "expired" : "expires"} at ${expiresAt}. ` +
    "From that time, new connections that need it fail. " +
    (kind === "own"
      ? 'Renew it, for example with "quorate cert renew".'
      : 'Replace the CA, for example with "quorate cert rotate-ca" and "retire-ca".'),
  CREDENTIALS_INVALID: ({ message }) =>
    `The credential files cannot be loaded, so the previous credentials are in use. ${message}`,
  CLOCK_JUMPED: ({ from, to }) =>
    `The wall clock of this node jumped from ${from} to ${to}. If the node was ` +
    "the leader, delayed messages may be delivered early or late. Schedules that ran on this host may have skipped " +
    "occurrences. Check the host's time synchronization. This warning ends an hour after the last jump.",
  MACHINE_MISSING: ({ machine, version }) =>
    `This node lacks version ${version} of the machine ${JSON.stringify(machine)}. Restart it with that version in its "machines" option.`,
  MACHINE_HALTED: ({ machine, failure }) =>
    `This node halted the machine ${JSON.stringify(machine)}. ${failure} Correct the code and restart the node.`,
  MACHINE_DIVERGED: ({ machine, failure }) =>
    `This node halted the machine ${JSON.stringify(machine)}. ${failure} To abandon its state instead, give the machine a new name.`,
  MACHINE_UPGRADE_PENDING: ({ machine, version }) =>
    `Commands of this node's definition of the machine "${machine}" fail until a majority of the voters has version ${version}. ` +
    "Continue the deployment. To write during an upgrade, set minVersion to the previous version.",
  MACHINE_SAVE_FAILED: quote,
  MACHINE_SLOW: ({ machine, pauseMs, activity }) =>
    `The machine "${machine}" blocked this node for ${pauseMs} ms while ${activity}, which can cause elections. ` +
    "Do less in each command and query, and keep large collections in a Map or an array.",
  MACHINE_QUERIES_LIMITED: ({ machine, query, timeoutMs, forMs }) =>
    `The query "${query}" of the machine "${machine}" blocked this node for ${timeoutMs} ms. ` +
    `For ${forMs} ms, the node refuses the machine's slow queries. Correct the query.`,
  MACHINE_STATE_CHANGED: ({ machine, description }) =>
    `The machine "${machine}" can lose writes. ${description}`,
  MACHINE_ASYNC_FAILED: ({ machine, failure }) =>
    `The machine "${machine}" started asynchronous work that failed: ${failure}. ` +
    "Make its code synchronous and restart the node.",
};

export function warningOf<Code extends keyof WarningFacts>(condition: WarningCondition<Code>): Notice {
  return notice(condition.code, warningTexts[condition.code](condition));
}
