/** Known bugs in membership changes, and the tests that cover them. */
import { type Covered, inFile, type Uncovered } from "./covered.ts";

export const membershipBugs: readonly Covered[] = [
  ...inFile("test/raft/core/membershipLimits.test.ts", [
    [
      "raft-dev 2015, hydro#3192, copycat#23: the single-server change",
      "is rejected until the leader has committed in its own term (the single-server change bug of 2015)",
    ],
    [
      "etcd#10998, raft-rs#57: a promoted learner that does not know it",
      "grants votes, because it may have missed its promotion (etcd#10998)",
    ],
    [
      "openraft#2091: the node with the newest log removed itself",
      "may campaign, but does not count its own vote (openraft#2091)",
    ],
  ]),
  ...inFile("test/raft/core/membership.test.ts", [
    [
      "CCF#3948: a quorum over the union of two configurations",
      "needs a majority of both lists while it is joint (CCF#3948)",
    ],
    ["etcd#12136: the joint configuration was never left", "is completed by the next leader (etcd#12136)"],
    [
      "hashicorp/raft#524, #526: a removed server campaigned indefinitely",
      "is not disrupted by a node that missed its removal (hashicorp#524)",
    ],
  ]),
];

export const inapplicableMembershipBugs: readonly Uncovered[] = [
  {
    bug: "etcd#11003: a campaign before a committed change was applied",
    because: "a configuration is in force as soon as it is in the log, applied or not",
  },
  {
    bug: "rethinkdb#5289: a node wiped its state when it learned of its removal",
    because: "a removed node keeps its log and vote: no message erases a directory",
  },
];
