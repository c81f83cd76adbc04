import {
  asIndex,
  type BootstrapRecord,
  type ConfigurationAt,
  decodeConfiguration,
  type Entry,
  type Index,
  QuorateError,
  type RestoredState,
  type SnapshotHeader,
} from "@quorate/raft";
import type { Scan } from "./scan.ts";
import type { StateRecord } from "./stateRecord.ts";

/** Builds the Raft core's initial state from the stored records, the newest snapshot and a verified scan. */
export function restoredState(
  record: StateRecord,
  bootstrap: BootstrapRecord,
  { termRuns, configurations }: Pick<Scan, "termRuns" | "configurations">,
  snapshot: SnapshotHeader | undefined,
): RestoredState {
  const { term, vote, recoveryTarget, lastIncluded, last, bootCount } = record;
  const first = snapshot?.configuration ?? { index: asIndex(0), configuration: bootstrap.configuration };
  const from = snapshot?.lastIncluded.index ?? 0;
  return {
    term,
    vote,
    recoveryTarget,
    lastIncluded: { index: lastIncluded.index, term: lastIncluded.term },
    snapshot,
    lastIndex: last.index,
    termRuns: termRuns.filter((run) => run.firstIndex <= last.index),
    configurations: [
      first,
      ...configurations.filter(({ index }) => index > from && index <= last.index).map(configurationOf),
    ],
    bootCount,
  };
}

function configurationOf(entry: Entry): ConfigurationAt {
  const { index, data } = entry;
  const configuration = decodeConfiguration(data);
  if (configuration !== undefined) return { index, configuration };
  throw unreadableConfiguration(index);
}

function unreadableConfiguration(index: Index): QuorateError {
  return new QuorateError(
    "WRONG_DIRECTORY",
    `Entry ${index} contains a configuration that this version cannot read. Use the version that wrote it.`,
  );
}
