/** Known bugs outside the store, in commands under a lock and in database writes, and the tests that cover them. */
import { type Covered, inFile } from "./covered.ts";

export const externalBugs: readonly Covered[] = [
  ...inFile("test/process/lockCommand.test.ts", [
    [
      "etcdctl lock, consul#9788, #1843: the command kept running after its lock was lost",
      "kills the command before the next grant if its connection is black-holed",
    ],
    [
      "etcd#19261: the CLI exited with 0 after a failure",
      "exits with 120 if the lock is held, 127 if the command is missing and 125 on its own errors",
    ],
  ]),
  ...inFile("test/process/demo.test.ts", [
    [
      "bull#308, bullmq#489, #1497, #3183: a paused worker repeated a job that another had completed",
      "pauses a leader past its lease, rejects its late write, and charges each customer once",
    ],
  ]),
  ...inFile("test/system/postgresql.test.ts", [
    [
      "authentik#23876, greptimedb#7670, leoflow#1199: a lock stayed on a pooled connection",
      "refuses a pool, whose queries may run on any connection",
    ],
  ]),
  ...inFile("test/system/sqlFenceCases.ts", [
    [
      "kubernetes-client/python#2075, kthena#1793: an old leader kept writing without checking its lease",
      "with eight concurrent holders, an old term never writes after a newer one (seed %i)",
    ],
  ]),
];
