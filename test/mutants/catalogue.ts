/**
 * Deliberate bugs that prove that the tests can fail. A surviving mutant fails the nightly run.
 *
 * `find` must match exactly once in `file`. The text is replaced while a test loads the file, so the product
 * needs no test switches.
 */

import { accessControl } from "./catalogue/access.ts";
import { autopilot } from "./catalogue/autopilot.ts";
import { batches } from "./catalogue/batches.ts";
import { cache } from "./catalogue/cache.ts";
import { checks, falseAlarms } from "./catalogue/checks.ts";
import { disk } from "./catalogue/disk.ts";
import { etcd } from "./catalogue/etcd.ts";
import { fences } from "./catalogue/fencing.ts";
import { holders } from "./catalogue/holders.ts";
import { keyIndex } from "./catalogue/keyIndex.ts";
import { leaseRaces } from "./catalogue/leaseRaces.ts";
import { leases } from "./catalogue/leases.ts";
import { links } from "./catalogue/links.ts";
import { membership } from "./catalogue/membership.ts";
import { queues } from "./catalogue/queues.ts";
import { linearizableReads } from "./catalogue/reads.ts";
import { replication } from "./catalogue/replication.ts";
import { restore } from "./catalogue/restore.ts";
import { schedules } from "./catalogue/schedules.ts";
import { sharing } from "./catalogue/sharing.ts";
import { sickNodes } from "./catalogue/sickNodes.ts";
import { snapshots } from "./catalogue/snapshots.ts";
import { keyValueStore } from "./catalogue/store.ts";
import { votes } from "./catalogue/votes.ts";
import type { Mutant } from "./mutant.ts";

export const mutants: readonly Mutant[] = [
  ...votes,
  ...replication,
  ...membership,
  ...autopilot,
  ...snapshots,
  ...restore,
  ...linearizableReads,
  ...sickNodes,
  ...accessControl,
  ...disk,
  ...keyValueStore,
  ...batches,
  ...keyIndex,
  ...queues,
  ...leases,
  ...sharing,
  ...holders,
  ...leaseRaces,
  ...cache,
  ...schedules,
  ...etcd,
  ...links,
  ...fences,
  ...checks,
  ...falseAlarms,
];

/** The gate runs these mutants. */
export const mutantByGuarantee = {
  "Durable writes": "ack-before-sync",
  "Linearizable reads": "read-without-quorum",
  "Exactly-once writes": "no-deduplication",
  "Call order": "batches-retry-alone",
  "Ordered revisions": "revision-reused",
  "Complete watches": "watch-skips-revision",
  "Exclusive leases": "deadline-from-response",
  "Takeover after a crash": "witness-never-reports",
  "No split brain": "half-is-quorum",
  "One cluster": "cluster-forgotten",
  "Corruption detection": "no-entry-checksum",
};
