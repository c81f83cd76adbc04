/**
 * Backs up, restores and rebuilds a node of `quorate/raft`. The code of its state machine is not available, so the new
 * cluster gets the old snapshot and entries. They keep their indexes and terms, so the position that a machine has
 * stored stays valid.
 */
import { randomHex, successorId, systemRandom } from "@quorate/base";
import {
  asIndex,
  asTerm,
  type Entry,
  memberId,
  membersOf,
  nodeIdOf,
  type Term,
  votersOnly,
} from "@quorate/raft";
import { type DescribedSnapshot, inspectSnapshotFile, openDirectory } from "@quorate/storage";
import {
  type LogContent,
  logOfBackup,
  replaceDirectory,
  withDirectoryLog,
  writeLogBackup,
} from "@quorate/storage/internal";
import type { SnapshotSummary } from "./backup.ts";
import { assertWholeLog, type FirstMember } from "./directoryStore.ts";
import type { NewCluster, OnProgress } from "./newCluster.ts";

export interface LogSummary
  extends Pick<SnapshotSummary, "path" | "clusterId" | "index" | "term" | "bytes" | "checksum" | "members"> {
  /** The last entry that the state machine's snapshot covers, or 0 if there is no snapshot. */
  readonly snapshotIndex: number;
  /** The number of commands after the snapshot. */
  readonly commands: number;
}

type LogCluster = Pick<NewCluster, "clusterId" | "member" | "lastIncluded">;
type LogMember = Omit<FirstMember, "skipGracePeriod" | "minRevision">;

/** Saves the log of a running or stopped node. Rejects with `DATA_LOST` if the node has lost entries. */
export async function saveLog(directory: string, path: string, onProgress?: OnProgress): Promise<LogSummary> {
  await withDirectoryLog(directory, async (log) => {
    assertWholeLog(log);
    await writeLogBackup(path, log, (bytes) => onProgress?.("Saving", bytes));
  });
  return inspectLog(path, await inspectSnapshotFile(path));
}

export async function inspectLog(path: string, file: DescribedSnapshot): Promise<LogSummary> {
  const log = logOfBackup(path, file);
  let commands = 0;
  for await (const entries of log.entries()) {
    commands += entries.filter(({ kind }) => kind === "command").length;
  }
  return {
    path,
    clusterId: log.clusterId,
    ...log.lastIncluded,
    snapshotIndex: log.base.lastIncluded.index,
    commands,
    bytes: file.header.bytes,
    checksum: file.header.checksum,
    members: membersOf(log.configuration).map(({ id }) => nodeIdOf(id)),
  };
}

/** Creates a new single-node cluster from a backup. The directory may contain the application's own files. */
export function restoreLog(path: string, file: DescribedSnapshot, first: LogMember): Promise<LogCluster> {
  return replaceDirectory(first.directory, { isApplication: true }, (directory) =>
    makeLogCluster(logOfBackup(path, file), { ...first, directory }),
  );
}

/** Creates the data directory of a new single-node cluster. The caller must ensure that the directory is empty. */
export async function makeLogCluster(from: LogContent, first: LogMember): Promise<LogCluster> {
  const { directory, nodeId, address, now = new Date(), onProgress } = first;
  const random = systemRandom();
  const log = await openDirectory(directory, { nodeId, random, isApplication: true });
  try {
    const member = memberId(nodeId, log.identity.incarnation);
    const configuration = votersOnly([{ id: member, address }]);
    const clusterId = successorId(randomHex(random, 32), from.clusterId);
    await log.initialize({ clusterId, configuration });
    let bytes = 0;
    if (from.base.lastIncluded.index > 0) {
      const header = { ...from.base, chain: 0, configuration: { index: asIndex(0), configuration } };
      const receiver = await log.snapshots.receive(header);
      for await (const chunk of from.snapshot()) {
        await receiver.write(bytes, chunk);
        bytes += chunk.length;
        onProgress?.("Restoring", bytes);
      }
      await receiver.finish();
      await log.install(header);
    }
    const term = firstTerm(from.lastIncluded.term, now.getTime());
    const state = { term, vote: undefined, recoveryTarget: undefined, truncateFrom: undefined };
    await log.write({ ...state, sequence: log.sequence, entries: [] });
    for await (const entries of from.entries()) {
      await log.write({ ...state, sequence: log.sequence, entries: entries.map(withoutMembers) });
      for (const { data } of entries) bytes += data.length;
      onProgress?.("Restoring", bytes);
    }
    if (from.isRestoring) await log.setRestoring(true);
    return { clusterId, member, lastIncluded: from.lastIncluded };
  } finally {
    await log.close();
  }
}

/**
 * An index and a term must identify one entry in the whole lineage. The old cluster may have reached later terms than
 * this log shows, and a backup may be restored twice. Terms rise more slowly than the clock's milliseconds, so the
 * clock gives an unused term. If a clock was wrong, the sum is still far above the terms of the old cluster.
 */
function firstTerm(lastTerm: Term, nowMs: number): Term {
  return asTerm(nowMs > lastTerm ? nowMs : lastTerm + nowMs);
}

function withoutMembers(entry: Entry): Entry {
  return entry.kind === "configuration" ? { ...entry, kind: "noop", data: new Uint8Array() } : entry;
}
