/**
 * Performs the core's snapshot effects and takes local snapshots.
 *
 *   chunkLoads ──▶ read     chunks ──▶ store     install ──▶ log, state machine, core     compactTo ──▶ log
 *
 * If taking, sending or receiving a snapshot fails, the failure is reported and the operation is retried. A failed
 * installation or compaction stops the node.
 */

import { type Clock, QuorateError, yieldTurn } from "@quorate/base";
import type { Effects, Event, Index, RaftState, SnapshotHeader } from "../../core/index.ts";
import {
  isSnapshotting,
  type LogStore,
  type MachinePort,
  type SnapshotStore,
  type SnapshottingPort,
} from "../../ports/index.ts";
import type { DiskMonitor } from "../diskSpace.ts";
import type { ResolvedRaftOptions } from "../options.ts";
import type { SnapshotEvent, SnapshotStatus } from "../raftNode.ts";
import { SnapshotBuilder } from "./builder.ts";
import { SnapshotDownload, SnapshotSender } from "./chunks.ts";

export interface SnapshotPorts {
  readonly clock: Clock;
  readonly log: LogStore;
  readonly machine: MachinePort<unknown> & SnapshottingPort;
  readonly options: ResolvedRaftOptions;
  readonly state: RaftState;
  readonly disk?: DiskMonitor | undefined;
  push(event: Event): void;
  /** Stops applying entries until `resume` is called. */
  hold(): void;
  /** Called after the state machine was restored from the snapshot. */
  resume(header: SnapshotHeader): void;
  emit(event: SnapshotEvent): void;
  /** Called with an error that requires the node to stop. */
  failed(error: unknown): void;
}

type Performed = "chunkLoads" | "chunks" | "install" | "compactTo" | "snapshots" | "snapshotWanted";

export class SnapshotCoordinator {
  readonly #ports: SnapshotPorts;
  readonly #builder: SnapshotBuilder;
  readonly #download: SnapshotDownload;
  readonly #sender: SnapshotSender;
  /** Number of log reads in flight. Compaction waits for them. */
  #reading = 0;
  #compactDue: Index | undefined;
  #isCompacting = false;
  #isInstalling = false;
  #isStopped = false;

  constructor(ports: SnapshotPorts) {
    this.#ports = ports;
    const { log, push } = ports;
    this.#builder = new SnapshotBuilder({
      ...ports,
      taken: (header, durationMs) => this.#taken(header, durationMs),
      failed: (error) => this.#reportFailure("take", error),
    });
    this.#download = new SnapshotDownload({
      disk: ports.disk,
      snapshots: log.snapshots,
      push,
      failed: (error) => this.#reportFailure("receive", error),
    });
    this.#sender = new SnapshotSender({
      snapshots: log.snapshots,
      push,
      failed: (error) => this.#reportFailure("send", error),
    });
  }

  perform(effects: Pick<Effects, Performed>): void {
    for (const progress of effects.snapshots) {
      this.#sender.progressed(progress);
      const { peer, header, kind } = progress;
      this.#ports.emit({ kind: "snapshotUpload", peer, index: header.lastIncluded.index, progress: kind });
    }
    for (const load of effects.chunkLoads) this.#sender.load(load);
    for (const chunk of effects.chunks) this.#download.take(chunk);
    if (effects.install !== undefined) void this.#install(effects.install);
    if (effects.compactTo !== undefined) this.#compactDue = effects.compactTo;
    if (effects.snapshotWanted) this.#builder.want();
    if (this.#compactDue !== undefined) this.#compact();
  }

  applied(bytes: number, commands?: number): void {
    this.#builder.applied(bytes, commands);
  }

  /** See `SnapshotBuilder.progressed`. */
  progressed(appliedIndex: Index | undefined): void {
    const { disk } = this.#ports;
    if (disk?.isTight && appliedIndex !== undefined) this.#dropOlder(disk, appliedIndex);
    this.#builder.progressed(this.#isInstalling ? undefined : appliedIndex);
  }

  /** Resolves with the newest snapshot, once it covers the entry at `index`. */
  async request(index: Index, signal: AbortSignal | undefined): Promise<SnapshotStatus> {
    const { clock, state } = this.#ports;
    await this.#builder.request(index, signal);
    await yieldTurn(clock); // The core learns of the snapshot in the next turn.
    const { newest } = state.snapshots;
    if (this.#isStopped) throw new QuorateError("CLOSED", "This node is closed.", { outcome: "unknown" });
    if (newest === undefined) {
      throw new QuorateError("UNAVAILABLE", "This node has not applied any entry yet.", { retryable: true });
    }
    return { index: newest.lastIncluded.index, bytes: newest.bytes };
  }

  /** Frees everything that the newest snapshot makes redundant, unless reading that snapshot has failed. */
  #dropOlder(disk: DiskMonitor, appliedIndex: Index): void {
    const { log, state, push } = this.#ports;
    const [header] = log.snapshots.kept;
    if (header === undefined || state.snapshots.isUnusable) return;
    // A machine that continued from the log may still need entries that the snapshot covers.
    if (appliedIndex < header.lastIncluded.index) return;
    if (log.snapshots.compactableTo === header.lastIncluded.index) return;
    log.snapshots.dropOlder();
    const { compactableTo } = log.snapshots;
    push({ kind: "snapshotTaken", header, compactableTo, maxTailBytes: disk.maxTailBytes });
    disk.refresh();
  }

  /** Delays compaction until `read`, a pending read of the log, has settled. */
  async reading<T>(read: Promise<T>): Promise<T> {
    this.#reading += 1;
    try {
      return await read;
    } finally {
      this.#reading -= 1;
      if (this.#compactDue !== undefined) this.#compact();
    }
  }

  stop(): void {
    this.#isStopped = true;
    this.#compactDue = undefined;
    this.#builder.stop();
    this.#download.stop();
    this.#sender.stop();
  }

  #taken(header: SnapshotHeader, durationMs: number): void {
    if (this.#isStopped) return;
    const { log, push, emit } = this.#ports;
    push({ kind: "snapshotTaken", header, compactableTo: log.snapshots.compactableTo });
    const { lastIncluded, bytes } = header;
    emit({ kind: "snapshotTaken", index: lastIncluded.index, bytes, durationMs });
  }

  /**
   * Starts a pending compaction once no reads of the log are in flight. The core does not start new reads of the
   * affected entries, because it already treats them as compacted.
   */
  #compact(): void {
    const upTo = this.#compactDue;
    if (upTo === undefined || this.#reading > 0 || this.#isCompacting || this.#isStopped) return;
    this.#compactDue = undefined;
    this.#isCompacting = true;
    this.#ports.log.compact(upTo).then(
      () => {
        this.#isCompacting = false;
        this.#ports.emit({ kind: "compacted", index: upTo });
        this.#compact();
      },
      (error: unknown) => this.#ports.failed(error),
    );
  }

  async #install(header: SnapshotHeader): Promise<void> {
    const { clock, log, machine, hold, resume, push, emit, failed } = this.#ports;
    try {
      hold();
      this.#isInstalling = true;
      this.#download.forget();
      await this.#builder.cancel();
      await log.install(header);
      await restoreMachine(machine, log.snapshots, header, clock);
      if (this.#isStopped) return;
      this.#isInstalling = false;
      this.#builder.installed(header);
      resume(header);
      push({ kind: "snapshotInstalled", header });
      emit({ kind: "snapshotInstalled", index: header.lastIncluded.index, bytes: header.bytes });
    } catch (error) {
      failed(error);
    }
  }

  #reportFailure(operation: "take" | "receive" | "send", error: unknown): void {
    if (this.#isStopped) return;
    this.#ports.emit({ kind: "snapshotFailed", operation, err: error });
  }
}

export function cannotRestore(): QuorateError {
  return new QuorateError(
    "STATE_MACHINE_FAILED",
    "This node needs a snapshot, but its state machine does not support snapshots. Add snapshot() and restore().",
  );
}

/** Bytes per read. The value is large, because each read opens the file. */
const readBytes = 1_048_576;
/** Bytes passed to the state machine per turn. */
const chunkBytes = 65_536;

/**
 * Restores the state machine from a local snapshot, yielding between chunks. Rejects if the snapshot is unreadable or
 * malformed.
 */
export async function restoreMachine(
  machine: MachinePort<unknown>,
  snapshots: SnapshotStore,
  header: SnapshotHeader,
  clock: Clock,
): Promise<void> {
  if (!isSnapshotting(machine)) throw cannotRestore();
  const restoration = machine.restore(header.lastIncluded);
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
      await restoration.add(content.subarray(at, at + chunkBytes));
      await yieldTurn(clock);
    }
  }
  await restoration.finish();
}

/**
 * Starts the next read, and marks a rejection of that read as handled. If restoring the current chunk throws, the
 * caller never awaits the read, so the rejection would otherwise be unhandled.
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
