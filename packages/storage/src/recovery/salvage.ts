/**
 * Finds the data that a rebuild or a backup can use: the newest intact snapshot, and the entries that chain to it. A
 * new cluster depends on no old vote, so this works even if the node must not start.
 */
import { asIndex, type Configuration } from "@quorate/raft";
import { replayJournal, withAppends } from "../log/journal.ts";
import { configurationOf, type Ranges, type Scan, scanLog } from "../log/read.ts";
import { decodeBootstrap } from "../log/records.ts";
import { findSnapshots, isIntact, type StoredSnapshot } from "../snapshots/format.ts";
import { type Membership, type Ownership, origin, ownershipOf } from "../stateRecord.ts";
import { newestRecord, type StoredState } from "./decide.ts";
import type { Sources } from "./plan.ts";

export interface Salvage extends Membership, Ownership {
  readonly snapshot: StoredSnapshot | undefined;
  /** The entries after the snapshot. They end at `scan.tail.last`. */
  readonly scan: Scan;
  readonly batches: Ranges;
  /** Undefined if the bootstrap record is lost, and neither the snapshot nor an entry has a configuration. */
  readonly configuration: Configuration | undefined;
  /** The number of voters at the bootstrap. Undefined if the bootstrap record is lost. */
  readonly initialVoters: number | undefined;
  /** The last entry that the node is known to have had. */
  readonly knownIndex: number;
}

/** An end that no log reaches, so that a scan continues for as long as entries verify. */
const unbounded = { ...origin, index: asIndex(Number.MAX_SAFE_INTEGER - 1) };

/** Returns undefined if nothing shows which cluster the data belongs to. */
export async function salvage(sources: Sources, stored: StoredState): Promise<Salvage | undefined> {
  const record = newestRecord(stored);
  const { complete } = await findSnapshots(sources.snapshots, record?.membership ?? "any");
  const snapshot = await firstIntact(sources, complete);
  const membership = record?.membership
    ? { ...record.membership, ...ownershipOf(record) }
    : snapshot?.membership;
  if (membership === undefined) return undefined;
  // If the database has lost a checkpoint, the journal may still have the appends of both generations.
  const checkpoints = [stored.database, record].filter((checkpoint) => checkpoint !== undefined);
  const replays = [...new Set(checkpoints)].map((checkpoint) => replayJournal(stored.journal, checkpoint));
  const batches = withAppends(
    sources.batches,
    replays.flatMap(({ appends }) => appends),
  );
  const header = snapshot?.header;
  const start = header
    ? { ...header.lastIncluded, chain: header.chain }
    : { ...origin, chain: membership.genesis };
  const scan = await scanLog(batches, start, unbounded);
  const changed = scan.configurations.at(-1);
  const bootstrap = stored.bootstrap && decodeBootstrap(stored.bootstrap, membership.genesis);
  const first = header?.configuration ?? bootstrap;
  const latest = replays.at(-1)?.record;
  return {
    ...membership,
    snapshot,
    scan,
    batches,
    configuration: (changed ? configurationOf(changed) : first)?.configuration,
    initialVoters: bootstrap?.configuration.voters.length,
    knownIndex: Math.max(latest?.last.index ?? 0, latest?.recoveryTarget?.lastIndex ?? 0),
  };
}

async function firstIntact<Snapshot extends StoredSnapshot>(
  { snapshots }: Sources,
  candidates: readonly Snapshot[],
): Promise<Snapshot | undefined> {
  for (const candidate of candidates) if (await isIntact(snapshots, candidate)) return candidate;
  return undefined;
}
