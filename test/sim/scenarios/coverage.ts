/**
 * Maps known bugs in other systems to the tests that cover them. Each `title` must appear verbatim in its
 * `file`. When a feature is added, move its rows from `later` to `covered`.
 */
import {
  coordinationBugs,
  deferredCoordinationBugs,
  inapplicableCoordinationBugs,
} from "./coordinationCoverage.ts";
import { type Covered, inFile, type Uncovered } from "./covered.ts";
import { inapplicableMembershipBugs, membershipBugs } from "./membershipCoverage.ts";
import { externalBugs } from "./outsideCoverage.ts";
import { snapshotBugs } from "./snapshotCoverage.ts";

export const covered: readonly Covered[] = [
  ...membershipBugs,
  ...inFile("test/raft/core/diskStall.test.ts", [
    [
      "hashicorp/raft#503, #612, #666: a leader with a stalled disk did not step down",
      "transfers leadership after diskStallMs to a voter with more durable entries",
    ],
  ]),
  ...inFile("test/raft/core/transfer.test.ts", [
    [
      "hashicorp/raft#696: a transfer that never ended",
      "and leaves no state behind for the node's next term as leader (hashicorp/raft#696)",
    ],
    [
      "hashicorp/raft#581, redpanda#2606: writes during a transfer",
      "wait, and are rejected without effect once the target campaigns (hashicorp/raft#581)",
    ],
    [
      "canonical/raft#203, #205, dragonboat 1c7ebd3: a transfer undone by pre-vote",
      "skips the pre-vote, so the old leader's heartbeats cannot cancel it (canonical/raft#203)",
    ],
    [
      "tikv#1593, openraft#1747, #1748: a lease-based read during a transfer",
      "is not confirmed by an old leader that missed the new term (tikv#1593)",
    ],
    [
      "tikv#9351, raft-rs#169: a read right after a transfer",
      "waits for the no-op of the new leader, and sees what the old one acknowledged (tikv#9351, raft-rs#169)",
    ],
    ["openraft#1805: a log not flushed", "requests no votes before its log is durable (openraft#1805)"],
  ]),
  ...snapshotBugs,
  ...externalBugs,
  ...coordinationBugs,
  ...inFile("test/sim/scenarios/scenarios.test.ts", [
    [
      "CCF#5891: a former candidate voted twice",
      "CCF#5891: a candidate that steps down does not vote again in the same term",
    ],
    [
      "CCF pre_vote_double_leader: a pre-candidate's step down cleared its vote",
      "CCF pre_vote_double_leader: a node keeps its vote after it was a pre-candidate",
    ],
    [
      "nebula#2419: a repeated request for votes was refused",
      "nebula#2419: a repeated vote request is granted again, and counts once",
    ],
    [
      "raft-rs#83, #84: votes of an older round were kept",
      "raft-rs#83: votes of one round do not count in the next",
    ],
    [
      "NuRaft#668: a compacted voter compared with term 0",
      "NuRaft#668: the last term of an empty log is that of the last compacted entry",
    ],
    [
      "canonical/raft#279: an outdated node came back as the leader died",
      "canonical/raft#279: a returning node with an old term and log does not block an election",
    ],
    [
      "rabbitmq/ra#439: pre-candidate against candidate",
      "rabbitmq/ra#439: a pre-candidate and a candidate of a newer term do not block one another",
    ],
    [
      "decentralizedthoughts: partial partition of five",
      "decentralizedthoughts: a mesh of three with two leaf nodes keeps one leader",
    ],
    [
      "etcd-io/raft#54: bytes in flight leaked",
      "etcd-io/raft#54: in-flight bytes return to zero after acknowledgements, rejections and losses",
    ],
    [
      "NATS#7567, Jepsen NATS 2.12.1: acknowledged before the sync",
      "NATS 2.12.1 (Jepsen): unsynced copies do not count, so a commit survives a power failure",
    ],
    [
      "d-engine#381: a read was served before quorum confirmation",
      "d-engine#381: a read waits for a quorum even if its index is already applied",
    ],
    [
      "redisraft#18, #19, #22, sofa-jraft#1092: stale read after a full restart",
      "redisraft#18: after a restart of all nodes no read is served before the new term commits",
    ],
  ]),
  ...inFile("test/raft/core/paper.test.ts", [
    [
      "coyote's Raft sample: one voter counted twice",
      "only the first response of each voter counts (Coyote's Raft sample counted duplicates)",
    ],
  ]),
  ...inFile("test/raft/core/paperReplication.test.ts", [
    [
      "logcabin#44, Figure 8: copies of an older term were counted",
      "Figure 8 (c), (d): an entry of an older term on a majority is not committed, and may be overwritten",
    ],
    [
      "liferaft#8: freshness was an AND of term and index",
      "the voter denies its vote if its own log is more up-to-date than that of the candidate",
    ],
  ]),
  ...inFile("test/raft/core/durability.test.ts", [
    [
      "sofa-jraft#1241, hashicorp/raft#661: a vote was sent before it was durable, or written in two parts",
      "a vote is sent after one write persists term and vote (sofa-jraft#1241, hashicorp/raft#661)",
    ],
    [
      "sofa-jraft#1245: a candidate requested votes before its own vote was durable",
      "a candidate requests votes immediately, but leads only once its own vote is durable (sofa-jraft#1245)",
    ],
    ["PySyncObj#202, nodedb#161: votes were not persisted", "a vote survives a crash"],
    [
      "CCF#8094: a step down in the same term cleared the vote",
      "stepping down in the same term keeps the vote (CCF#5891, #8094)",
    ],
    [
      "RATIS-980: the timer ran while the vote was being written",
      "the election timer starts when the vote is durable (RATIS-980)",
    ],
    [
      "yugabyte#32875: an empty append acknowledged what was in memory only",
      "empty appends, duplicates and heartbeats do not acknowledge unwritten entries (yugabyte#32875)",
    ],
    [
      "CCF#6016: the last index of a divergent log was acknowledged",
      "an ack covers only entries that were verified in this epoch (CCF#6016)",
    ],
    [
      "etcd#14370: a single node acknowledged before its sync",
      "a sole voter commits when its own write is durable, not before",
    ],
    [
      "etcd-io/raft, asynchronous storage writes: the ABA race",
      "a completed write does not mark overwritten entries as durable (etcd/raft, the ABA race)",
    ],
    [
      "openraft#1960: completions out of order lost the newer one",
      "a duplicate or stale write completion is ignored",
    ],
    [
      "etcd#10063: a sync for each rise of the commit index",
      "advancing the commit index causes no write (etcd#10063)",
    ],
  ]),
  ...inFile("test/raft/core/liveness.test.ts", [
    [
      "etcd#8243, canonical/raft#142, openraft#1796: pre-votes of a lower term were ignored",
      "a pre-candidate adopts the higher term of a rejection (etcd#8243)",
    ],
    [
      "etcd#8501: a higher term with a shorter log",
      "a node with a higher term and a shorter log does not block the others (etcd#8501)",
    ],
    [
      "etcd#9586: a pre-candidate did not forget its leader",
      "a pre-candidate forgets its leader, so it can vote for another node (etcd#9586)",
    ],
    [
      "NuRaft#134: a node that could not win deposed leaders",
      "a node with a stale log cannot depose a leader or win an election (NuRaft#134)",
    ],
    ["NuRaft#609: a busy flag was never cleared", "lost responses only delay the election (NuRaft#609)"],
    [
      "hashicorp/raft#605, #606: a leader's own pre-vote was refused",
      "a vote request from the old leader itself is granted (hashicorp/raft#606)",
    ],
    [
      "openraft#2080: a leader without a quorum prevented elections",
      "a leader that reaches only a bridge node gives way to the connected majority (openraft#2080)",
    ],
    [
      "openraft#2111: a leaf disturbed a healthy leader",
      "two leaf nodes that cannot reach the leader do not disrupt the others (openraft#2111)",
    ],
    ["Cloudflare 2020: a chain of three", "a chain of three keeps one leader (Cloudflare 2020)"],
    [
      "cockroach#1131, logcabin#56: a node with an inflated term returns",
      "a node with a higher term rejoins by causing a new election",
    ],
  ]),
  ...inFile("test/raft/core/quorum.test.ts", [
    [
      "openraft#1802: the quorum was computed from an unsorted list",
      "agrees with brute force for any order of updates (openraft#1802)",
    ],
    [
      "wenweihu86/raft-java#21: two of four were a majority",
      "is more than half of the voters, such as three of four (wenweihu86/raft-java#21)",
    ],
  ]),
  ...inFile("test/raft/core/replication.test.ts", [
    [
      "raft-rs#571, etcd-io/raft#349, openraft#492: a response from an older replication epoch",
      "a response from another epoch is dropped (raft-rs#571, etcd/raft#349)",
    ],
    [
      "cockroach#31618: the count of uncommitted bytes leaked",
      "are limited by count and bytes until they commit (cockroach#31618)",
    ],
  ]),
  ...inFile("test/raft/core/follower.test.ts", [
    [
      "openraft#511: an append below the commit index was a conflict",
      "an append is acknowledged regardless of its previous term (openraft#511)",
    ],
    [
      "CCF#8172: committed more than the message verified",
      "does not exceed the entries that the append verified (CCF#8172)",
    ],
    [
      "etcd#13509: a leader's commit index beyond a log that lost entries",
      "never exceeds the log after entries were lost (etcd#13509)",
    ],
  ]),
  ...inFile("test/raft/core/progress.test.ts", [
    [
      "etcd#14633, etcd-io/raft#52: replication stalled after a full window was lost",
      "recovers if a full window is lost (etcd#14633)",
    ],
    ["etcd-io/raft#149: next ≤ match", "ignores an ack below the match index or beyond the log"],
    [
      "openraft#1500: a heartbeat carried the leader's commit index",
      "limits a heartbeat's commit index to the follower's match index",
    ],
    [
      "hashicorp/raft#541: pipelining without a bound",
      "limits the bytes in flight, but lets one append exceed the limit",
    ],
  ]),
  ...inFile("test/raft/core/reads.test.ts", [
    [
      "etcd#7331, tikv#9239, sofa-jraft#1049: a read index was issued before a commit in the leader's term",
      "waits until an entry of the leader's own term is committed (etcd#7331, sofa-jraft#1049)",
    ],
    [
      "etcd#20418, etcd-io/raft#397, antfly#599: late responses confirmed a retried read",
      "is not confirmed by late or duplicate responses to an earlier round (etcd#20418)",
    ],
  ]),
  ...inFile("test/raft/core/time.test.ts", [
    ["etcd#12291, nebula#2723: steps of the clock", "a clock that stops or goes backwards is harmless"],
    [
      "redisraft#28, #43, #52: all nodes killed at once",
      "restarting all nodes elects a leader in a higher term",
    ],
  ]),
  ...inFile("test/sim/cluster/partitions.test.ts", [
    [
      "etcd#741, Consul 2014: a cut-off leader served its own reads",
      "acknowledges no write and serves no linearizable read, with %i nodes",
    ],
    [
      "tikv#964, sofa-jraft#15, #25: a leader that was paused served one more read",
      "serves no stale read and acknowledges no write after it was replaced",
    ],
  ]),
  ...inFile("test/sim/cluster/directories.test.ts", [
    [
      "openraft's FAQ, redisraft#2, nexus#3939: a wiped voter came back under its name",
      "is refused as an unknown incarnation, while the cluster continues",
    ],
    [
      "etcd#13509 and related bugs: an older copy of a directory",
      "is refused by peers with a higher watermark, and the node stops",
    ],
  ]),
  ...inFile("test/raft/core/recovery.test.ts", [
    ["NATS#7587, PAR: a node that lost acknowledged entries voted", "rejects votes and pre-votes"],
  ]),
  ...inFile("test/storage/powerCut.test.ts", [
    [
      "curvine#1368, qdrant#1172, canonical/raft#199: hard state and entries were written separately; robustmq#2039: no sync",
      "during a write preserves all earlier writes, and applies the last one completely or not at all",
    ],
    [
      "etcd#5230, #6515: a torn tail followed by zeros",
      "is harmless if it fills the unsynced region with zeros or garbage",
    ],
  ]),
  ...inFile("test/storage/logStore.test.ts", [
    [
      "cockroach#37102: a sync failed once and succeeded later, without the pages",
      "rejects every call with the first error, and reopens as a voter",
    ],
  ]),
  ...inFile("test/storage/crash.test.ts", [
    [
      "dqlite#190, #309, etcd#3591: a full disk left a store that would not open",
      "stops the store without acknowledging the failed write, and loses no data",
    ],
  ]),
  ...inFile("test/raft/node/cluster.test.ts", [
    [
      "hashicorp/raft#614, canonical/raft#314, #320, #321, #450, sofa-jraft#1243: a node continued after a failed write",
      "stops at the first failed write and does not acknowledge it",
    ],
  ]),
  ...inFile("test/raft/node/applier.test.ts", [
    [
      "etcd#10063, #4278: paging skipped committed entries",
      "applies each entry once and in order, first from disk, then from memory",
    ],
    [
      "sofa-jraft#1246: an exception silently stalled the state machine",
      "stops and reports the error if the state machine throws",
    ],
  ]),
  ...inFile("test/raft/node/waiters.test.ts", [
    [
      "NuRaft#295: a promise that was never settled",
      "rejects with outcome unknown when aborted, and is cleaned up",
    ],
  ]),
  ...inFile("test/transport/backoff.test.ts", [
    [
      "openraft#1810: a follower that hangs blocked the core",
      "drops messages, and closes after five seconds",
    ],
  ]),
  ...inFile("test/kv/machine/sessions.test.ts", [
    [
      "rqlite#2759, atomix#341, iggy#3753: a command ran twice",
      "runs once, and a duplicate gets the stored response",
    ],
    [
      "etcd#12528, #15247: a stalled leader expired live sessions",
      "ignores an expiry from another leader term",
    ],
  ]),
  ...inFile("test/kv/server/sessionExpirer.test.ts", [
    [
      "etcd#13491, #17132: the remaining TTL was wrong after leader changes",
      "gives every session a full TTL from the start of the new term",
    ],
  ]),
];

/** Bugs in features that do not exist yet. */
export const later: readonly Uncovered[] = deferredCoordinationBugs;

/** Bugs that the design rules out. */
export const notApplicable: readonly Uncovered[] = [
  ...inapplicableCoordinationBugs,
  ...inapplicableMembershipBugs,
  {
    bug: "etcd-io/raft#166, #99, etcd#12704, d-engine#391, scylla#30777: reads by lease",
    because: "there are no lease-based reads: a quorum confirms every linearizable read",
  },
  {
    bug: "etcd#13766, #13967, convex#145: the applied index and the data were saved separately",
    because: "the state is in memory, and a snapshot records its own index",
  },
];
