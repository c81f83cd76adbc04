/** Known bugs in snapshots and compaction, and the tests that cover them. */
import { type Covered, inFile } from "./covered.ts";

export const snapshotBugs: readonly Covered[] = [
  ...inFile("test/raft/core/snapshotSending.test.ts", [
    [
      "openraft#1828, RATIS-1305, RATIS-1241: a leader with a compacted log and a follower with unknown progress",
      "receives the snapshot without a new write, and continues after it (openraft#1828)",
    ],
    [
      "etcd-io/raft#31, #36: an append without a previous term after compaction",
      "is never sent an append whose previous entry is compacted (etcd-io/raft#31, #36)",
    ],
    [
      "scylla#29092: a snapshot of an earlier leadership",
      "is aborted by a new term, and its late events are ignored (scylla#29092)",
    ],
    [
      "tikv#16435, #17213: a stuck snapshot blocks everything else",
      "blocks neither leadership transfers nor the removal of its peer (tikv#16435, #17213)",
    ],
    [
      "hashicorp/raft#697, #704: one snapshot after the other",
      "waits a limited time for a follower that is receiving a snapshot (hashicorp/raft#697)",
    ],
  ]),
  ...inFile("test/raft/core/snapshotReceiving.test.ts", [
    [
      "camunda#6092, etcd#1763, #1837: a stale snapshot",
      "is acknowledged but not stored (camunda#6092, etcd#1763, #1837)",
    ],
    [
      "RATIS-2511: reads hang while a snapshot is installed",
      "new and pending reads are rejected (RATIS-2511)",
    ],
    ["openraft#561: a crash between snapshot and log", "nothing is acknowledged (openraft#561)"],
    [
      "nebula#1769: a candidate refuses the snapshot of its term's leader",
      "a candidate steps down for a chunk from the leader of its term (nebula#1769)",
    ],
    [
      "MicroRaft d300e13: the snapshot's last term was lost",
      "accepts an append directly after the snapshot (MicroRaft d300e13)",
    ],
    [
      "canonical/raft#250, #323, #354, ClickHouse#105784: an uncommitted configuration in a snapshot",
      "uses the snapshot's configuration (canonical/raft#250, Figure 13, 8)",
    ],
  ]),
];
