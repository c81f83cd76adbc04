import type { SnapshotHeader } from "../core/index.ts";
import { QuorateError } from "../errors.ts";
import { type Clock, isSnapshotting, type SnapshotStore, type StateMachine } from "../ports/index.ts";
import { yieldTurn } from "./workPace.ts";

/** Bytes per read. Large, because each read opens the file. */
const readBytes = 1_048_576;
/** Bytes passed to the state machine per turn. */
const chunkBytes = 65_536;

/**
 * Restores the state machine from a local snapshot, yielding between chunks. If the snapshot is unreadable or
 * malformed, rejects and leaves the state unchanged.
 */
export async function restoreMachine(
  machine: StateMachine<unknown>,
  snapshots: SnapshotStore,
  header: SnapshotHeader,
  clock: Clock,
): Promise<void> {
  if (!isSnapshotting(machine)) {
    const { index } = header.lastIncluded;
    throw new Error(
      `cannot restore the snapshot of entry ${index}, because the state machine does not support snapshots`,
    );
  }
  const restoration = machine.restore();
  let next = readAhead(snapshots, header, 0);
  for (let offset = 0; offset < header.bytes; ) {
    const content = await next;
    if (content === undefined || content.length === 0) {
      throw new QuorateError(
        "SNAPSHOT_CORRUPT",
        `The snapshot of entry ${header.lastIncluded.index} ends after ${offset} of ${header.bytes} bytes.`,
      );
    }
    offset += content.length;
    next = readAhead(snapshots, header, offset);
    for (let at = 0; at < content.length; at += chunkBytes) {
      restoration.add(content.subarray(at, at + chunkBytes));
      await yieldTurn(clock);
    }
  }
  restoration.finish();
}

/**
 * Starts the next read. Its rejection is marked as handled, because it is never awaited if the current chunk
 * fails.
 */
function readAhead(
  snapshots: SnapshotStore,
  header: SnapshotHeader,
  offset: number,
): Promise<Uint8Array> | undefined {
  if (offset >= header.bytes) return undefined;
  const read = snapshots.read(header, offset, readBytes);
  read.catch(() => {});
  return read;
}
