/** Known bugs of coordination services, locks and elections, and the tests that cover them. */
import { type Covered, inFile, type Uncovered } from "./covered.ts";

export const coordinationBugs: readonly Covered[] = [
  ...inFile("test/sim/leases/health.test.ts", [
    [
      "kubernetes#82960: the health check passed while a process led after its lease expired",
      "kubernetes#82960: fails while work continues after its lease was lost",
    ],
  ]),
  ...inFile("test/sim/scenarios/coordination.test.ts", [
    [
      "kubernetes#23731: the leader continued although all renewals failed",
      "kubernetes#23731: loses its lease at its own deadline if renewals keep failing",
    ],
    [
      "consul PR 912, #1290, etcd#15922: one failed renewal, or a change of leaders, lost all locks",
      "consul PR 912, etcd#15922: reports jeopardy but keeps its lease after a few failed renewals",
    ],
    [
      "CURATOR-678: a failed release was forgotten",
      "CURATOR-678: retries a failed release until the next waiter gets the lease",
    ],
    [
      "etcd#19597, PR 22387: a candidate became leader with an expired session",
      "etcd#11456, #19597: is rejected and skipped if its session ends",
    ],
    [
      "client-go#1187: the stop callback ran without a start",
      "client-go#1187: never runs its work after it aborts",
    ],
    [
      "redlock#296: a lock had already expired when it was returned",
      "redlock#296: counts from the send time, so a late response does not confirm the lease",
    ],
    [
      "kubernetes#131867, awslabs PR 116, tristanls#1, #21, #22: a renewal in flight revived a released lock",
      "awslabs PR 116, kubernetes#131867: is not extended by a response after expiry or release",
    ],
    ["redlock#253: the signal fired after expiry", "redlock#253: aborts the signal before it passes"],
    [
      "nodejs/node#47724: monotonic time stopped during a suspend",
      "nodejs/node#47724: passes during a suspend, with the reason suspended",
    ],
    [
      "CURATOR-604, #620, #696: a client became leader with a node from its previous session",
      "CURATOR-604, #620, #696: keeps a restarted client's new session separate from its old one",
    ],
    [
      "etcd PR 13932: a keep-alive failed if the grant was not applied yet",
      "etcd PR 13932: succeeds if it arrives before its session's opening entry is applied",
    ],
  ]),
  ...inFile("test/sim/leases/mutualExclusion.test.ts", [
    [
      "kubernetes#82960, #70819, consul#18271: a connection silently dropped all traffic",
      "the holder is partitioned",
    ],
    [
      "microsoft/etcd3#158: two leaders when the store came back",
      "the holder is partitioned and the leader is killed",
    ],
    [
      "etcd#12528, #15247: a stalled leader confirmed renewals",
      "the holder is partitioned and the leader is paused",
    ],
    [
      "bull#308, bullmq#489, #1497, #3183: a job ran twice after the event loop was blocked",
      "the holder is paused for three TTLs",
    ],
  ]),
  ...inFile("test/kv/machine/leases.test.ts", [
    [
      "etcd#11456, #16221: a waiter with an expired session got the lock",
      "skips waiters whose session has ended (etcd#11456, #19597)",
    ],
    [
      "kubernetes PR 91966: a release wrote an invalid record",
      "can be released only by its holder with the current term",
    ],
    ["fabric8#4616: spurious transitions were counted", "uses the store revision of its grant as its term"],
    [
      "CURATOR-504, #644, #645: latches passed leadership back and forth indefinitely",
      "passes to the next waiter on release and must then be claimed",
    ],
  ]),
  ...inFile("test/kv/machine/leaseModel.test.ts", [
    [
      "etcd#14019, #6093: leases that are listed and cannot be revoked",
      "have strictly increasing terms and consistent per-session indexes",
    ],
  ]),
  ...inFile("test/kv/server/sessionExpirer.test.ts", [
    [
      "etcd#14758, PR 20590, 20615: a renewal succeeded while the lease expired",
      "a keep-alive with a successful quorum check is still not confirmed",
    ],
    ["etcd#9935, #10686: a failed expiry was not retried, so the key lived for hours", "is proposed again"],
  ]),
  ...inFile("test/kv/server/leaseTimers.test.ts", [
    [
      "kubernetes PR 138066, amazon-kinesis-client#1765, #1718, #1729, PR 1743: the lease passed to a dead successor",
      "passes to the next waiter unless it is claimed in time",
    ],
  ]),
  ...inFile("test/kv/server/watches.test.ts", [
    [
      "etcd#18089, #19179: a delete was lost at the edge of compaction",
      "that is slow handles a delete %s (etcd #18089)",
    ],
  ]),
  ...inFile("test/sim/leases/leaderChanges.test.ts", [
    [
      "etcd#2660: keys expired because of an election",
      "live sessions survive for 20 TTLs, and a dead session expires within two",
    ],
  ]),
  ...inFile("test/sim/leases/leases.test.ts", [
    [
      "mongo-leader 1.6.7: a healthy leader was expired each time",
      "is renewed automatically, and passes to the next waiter with a higher term when released",
    ],
    [
      "consul#1172, #3569, awslabs#44, #34, #42: a dead holder's lock lasted two TTLs",
      "passes on about one TTL after its holder crashes",
    ],
    [
      "kubernetes PR 120824, client-go#448: every restart waited for the whole lease",
      "ends when its client closes, together with the attached keys",
    ],
    [
      "amazon-kinesis-client#1673, #427, #1700: acquired after it was stopped",
      "has no waiter left after `tryAcquire` or an aborted acquire",
    ],
    [
      "amazon-kinesis-client#1669: leadership continued after the work had died",
      "with progressMs is renewed only while the work reports progress",
    ],
  ]),
  ...inFile("test/sim/leases/recipes.test.ts", [
    [
      "fabric8#6020, consul#4902: never led again after a loss",
      "runs the work again after a loss, and returns its result",
    ],
    [
      "kubernetes-client/python#2075: leadership continued after the work had thrown",
      "rejects with the loss if rejoin is false, and with the work's error if the work fails",
    ],
    [
      "kthena#1793: the old leader's work went on after the loss",
      "exits the process if the work continues for exitOnLossMs after a loss",
    ],
  ]),
  ...inFile("test/cli/guardedChild.test.ts", [
    [
      "etcdctl lock, consul#9788, #1843: the child outlived the session",
      "is killed with its descendants if it ignores SIGTERM",
    ],
  ]),
  ...inFile("test/cli/exitCodes.test.ts", [
    ["etcd#19261: exit code 0 for a failure", "are never 0 for an error"],
  ]),
  ...inFile("test/client/session.test.ts", [
    ["node-consul#54: the session was never renewed", "is renewed through the leader four times per TTL"],
  ]),
  ...inFile("test/kv/machine/sharedLeases.test.ts", [
    [
      "etcd#16221: a read-write lock let an expired waiter and the next writer in",
      "queues a reader behind a writer, and skips a writer that has expired",
    ],
  ]),
  ...inFile("test/client/routing.test.ts", [
    [
      "controller-runtime#3298, #1774: retries ran in a hot loop or not at all",
      "backs off if a node reports that it is leader but returns NOT_LEADER",
    ],
  ]),
  ...inFile("test/client/outcomes.test.ts", [
    [
      "redlock#169: a promise that never settled",
      "aborts a sent write with outcome unknown, and a read with outcome none",
    ],
  ]),
  ...inFile("test/client/store.test.ts", [
    ["consul#432: contradictory options were silently ignored", "reject contradictory conditions"],
  ]),
  ...inFile("test/client/lostResponses.test.ts", [
    ["amazon-kinesis-client#1788: a failed update left a wrong counter behind", "counters are exact"],
  ]),
  ...inFile("test/system/postgresql.test.ts", [
    [
      "authentik#23876, greptimedb#7670, leoflow#1199: a lock was lost in a pool of connections",
      "refuses a pool, whose queries may run on any connection",
    ],
  ]),
];

export const deferredCoordinationBugs: readonly Uncovered[] = [
  {
    bug: "Curator GH-1290, CURATOR-621, #595, #358, #724: barriers, downgrades, permits that were not freed",
    because:
      "test/sim/recipes checks these recipes under faults, but does not reproduce the reported schedules",
  },
];

export const inapplicableCoordinationBugs: readonly Uncovered[] = [
  {
    bug: "etcd#17623: an auth token expired during a long campaign",
    because: "there are no expiring tokens: a connection authenticates once, in its handshake",
  },
  {
    bug: "etcd#17642: a time to live of 9223372036 during a change of leaders",
    because: "responses contain no remaining TTL: the holder computes it from its send time",
  },
  {
    bug: "etcd#6922, #5571, #8618: lease expiry was reported through a stalled stream",
    because: "the holder enforces its deadline locally, without any message",
  },
  {
    bug: "GHSA-xg4h-6gfc-h4m8, etcd PR 21681, PR 15815: watches and transactions bypassed permissions",
    because: "there are no per-key permissions: the secret grants full access",
  },
  {
    bug: "awslabs/dynamodb-lock-client#29: thousands of locks were renewed sequentially",
    because: "one keep-alive renews all leases of a session",
  },
];
