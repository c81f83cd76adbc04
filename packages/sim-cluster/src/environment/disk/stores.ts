/**
 * The storage ports of one process, backed by a simulated directory.
 *
 * Writes take virtual time. After one write fails, all later writes fail too. Reads return durable data. The
 * promises of a dead process never settle.
 */
import type { BatchOperation, BatchStore, SlotFile, SnapshotFiles } from "@quorate/raft";
import { OrderedBytes } from "@quorate/storage/internal";
import type { SimulatedProcess } from "../process.ts";
import type { DeterministicRandom } from "../random.ts";
import type { Scheduler } from "../scheduler.ts";
import type { Trace } from "../trace.ts";
import type { SimulatedDirectory } from "./directory.ts";
import type { SimulatedFolder } from "./snapshotFiles.ts";

/** The current behaviour of a disk. The fault injector (`Nemesis`) changes it during a run. */
export interface DiskProfile {
  meanLatencyMs: number;
  /** The writes that wait for a hanging disk, or undefined if the disk does not hang. See `setHanging`. */
  hungWrites: (() => void)[] | undefined;
  /** If true, writes fail with EIO. After a failure of the log, all later writes of the process fail too. */
  failsNext: boolean;
  /** If true, writes fail with ENOSPC. After the first failure, all later writes of the process fail too. */
  isFull: boolean;
  /** True if a log write of this process has failed. The node will stop even if the disk recovers first. */
  hasFailed: boolean;
  /** True if a snapshot write of this process has failed. Only a node that is still opening its log stops. */
  hasSnapshotFailed: boolean;
  /** The mean additional read latency. */
  meanReadMs: number;
}

export function healthyDisk(meanLatencyMs: number): DiskProfile {
  return {
    meanLatencyMs,
    hungWrites: undefined,
    failsNext: false,
    isFull: false,
    hasFailed: false,
    hasSnapshotFailed: false,
    meanReadMs: 0,
  };
}

/** Blocks all writes, or completes the blocked writes in order. */
export function setHanging(disk: DiskProfile, hangs: boolean): void {
  const { hungWrites = [] } = disk;
  disk.hungWrites = hangs ? hungWrites : undefined;
  if (!hangs) for (const complete of hungWrites) complete();
}

export interface DiskPorts {
  readonly batches: BatchStore;
  readonly slots: SlotFile;
  readonly snapshots: SnapshotFiles;
}

export interface DiskWorld {
  readonly scheduler: Scheduler;
  readonly trace: Trace;
  readonly random: DeterministicRandom;
}

type DiskErrorCode = "EIO" | "ENOSPC";

const errorMessages: Readonly<Record<DiskErrorCode, string>> = {
  EIO: "i/o error",
  ENOSPC: "no space left on device",
};

export class DiskError extends Error {
  readonly code: DiskErrorCode;

  constructor(code: DiskErrorCode, what: string) {
    super(`${code}: ${errorMessages[code]}, ${what}`);
    this.name = "DiskError";
    this.code = code;
  }
}

function currentError({ isFull, failsNext }: DiskProfile, needsSpace: boolean): DiskErrorCode | undefined {
  if (isFull && needsSpace) return "ENOSPC";
  return failsNext ? "EIO" : undefined;
}

/** Opens the directory for `process`. Unsynced data may be lost when the process dies. */
export function openDirectory(
  world: DiskWorld,
  process: SimulatedProcess,
  directory: SimulatedDirectory,
  diskProfile: DiskProfile,
): DiskPorts {
  process.onExit(() => directory.crash());
  let lastDoneMs = 0;
  const latencyMs = (): number => 0.125 + world.random.exponential(diskProfile.meanLatencyMs);
  const write = (complete: () => void, delayMs: number = latencyMs()): void => {
    world.scheduler.schedule(delayMs, undefined, () => {
      if (diskProfile.hungWrites === undefined) complete();
      else diskProfile.hungWrites.push(complete);
    });
  };
  let failed: DiskErrorCode | undefined;
  const failure = (needsSpace: boolean): DiskErrorCode | undefined => {
    if (failed !== undefined) return failed;
    failed = currentError(diskProfile, needsSpace);
    diskProfile.failsNext = false;
    if (failed !== undefined) {
      diskProfile.hasFailed = true;
      world.trace.note(process.name, `disk: a write fails with ${failed}`);
    }
    return failed;
  };
  const readMs = (): number =>
    diskProfile.meanReadMs === 0 ? 0.125 : 0.125 + world.random.exponential(diskProfile.meanReadMs);
  const inOrder = (delayMs: number): number => {
    // Batches become durable in write order, regardless of their latency.
    lastDoneMs = Math.max(lastDoneMs, world.scheduler.nowMs + delayMs);
    return lastDoneMs - world.scheduler.nowMs;
  };
  return {
    batches: simulatedBatches(world, process, directory, {
      write: (complete) => write(complete, inOrder(latencyMs())),
      readMs,
      failure,
    }),
    slots: simulatedSlots(world, process, directory, { write, readMs, failure }),
    snapshots: simulatedSnapshotFiles(world.scheduler, process, directory.snapshots, {
      write,
      readMs,
      failure: (needsSpace) => {
        const code = currentError(diskProfile, needsSpace) ?? failed;
        diskProfile.hasSnapshotFailed ||= code !== undefined;
        return code && new DiskError(code, "a snapshot file");
      },
    }),
  };
}

interface Behaviour {
  /** Calls `complete` when the disk has finished a write. */
  write(complete: () => void): void;
  readMs(): number;
  /** Returns the error for this write, if it fails. `needsSpace` is false for an overwrite. */
  failure(needsSpace: boolean): DiskErrorCode | undefined;
}

/** Returns a promise that never settles. A call returns this promise if the process is killed during the call. */
function never<T>(): Promise<T> {
  return new Promise(() => {});
}

/** Settles a promise in a separate event, so that the process can pause or crash before the promise settles. */
function settle(world: DiskWorld, process: SimulatedProcess, run: () => void): void {
  world.scheduler.schedule(0, process, run);
}

function simulatedBatches(
  world: DiskWorld,
  process: SimulatedProcess,
  directory: SimulatedDirectory,
  behaviour: Behaviour,
): BatchStore {
  const { scheduler } = world;
  const view = new OrderedBytes();
  for (const batch of directory.durableBatches()) view.apply(batch);
  let closed = false;
  const respond = <T>(delayMs: number, value: () => T): Promise<T> =>
    new Promise((resolve, reject) => {
      process.countInteraction();
      scheduler.schedule(delayMs, process, () => {
        if (closed) reject(new Error("the batch store is closed"));
        else resolve(value());
      });
    });
  return {
    write(operations: Iterable<BatchOperation>): Promise<void> {
      process.countInteraction();
      if (!process.isAlive) return never();
      return new Promise((resolve, reject) => {
        if (closed) {
          reject(new Error("the batch store is closed"));
          return;
        }
        directory.beginBatch(Array.from(operations, copied));
        behaviour.write(() => {
          if (!process.isAlive) return;
          const code = behaviour.failure(true);
          if (code !== undefined) {
            directory.failBatches();
            settle(world, process, () => reject(new DiskError(code, "fdatasync of the log")));
            return;
          }
          view.apply(directory.finishBatch());
          settle(world, process, resolve);
        });
        process.countInteraction();
      });
    },
    get: (key) => respond(behaviour.readMs(), () => view.get(key)),
    range: (from, to, limit) => respond(behaviour.readMs(), () => view.range(from, to, limit)),
    close(): Promise<void> {
      return respond(0.125, () => {
        closed = true;
      });
    },
  };
}

/**
 * Copies an operation, because the caller may reuse the operation's buffers. `slice` is not used, because on a Buffer
 * it returns a view instead of a copy.
 */
function copied(operation: BatchOperation): BatchOperation {
  return operation.kind === "delete"
    ? { kind: "delete", key: new Uint8Array(operation.key) }
    : { kind: "put", key: new Uint8Array(operation.key), value: new Uint8Array(operation.value) };
}

function simulatedSlots(
  world: DiskWorld,
  process: SimulatedProcess,
  directory: SimulatedDirectory,
  behaviour: Behaviour,
): SlotFile {
  const { scheduler } = world;
  let isWriting = false;
  return {
    read: () =>
      new Promise((resolve) => {
        process.countInteraction();
        scheduler.schedule(behaviour.readMs(), process, () => resolve(directory.durableSlots()));
      }),
    write(first, content): Promise<void> {
      process.countInteraction();
      if (!process.isAlive) return never();
      return new Promise((resolve, reject) => {
        if (isWriting) throw new Error("A slot write is already in flight");
        isWriting = true;
        directory.beginSlot({ first, content });
        behaviour.write(() => {
          if (!process.isAlive) return;
          // An existing slot is overwritten in place and needs no space.
          const code = behaviour.failure(directory.durableSlots() === undefined);
          if (code === undefined) directory.finishSlot();
          settle(world, process, () => {
            isWriting = false;
            if (code === undefined) resolve();
            else reject(new DiskError(code, "fdatasync of the superblock"));
          });
        });
        process.countInteraction();
      });
    },
    close: () => new Promise((resolve) => scheduler.schedule(0, process, resolve)),
  };
}

/**
 * The latency and failures of snapshot files. A failed write to a snapshot file does not make later writes fail. The
 * node can therefore abandon the snapshot and retry. Deleting a file needs no space.
 */
interface FileBehaviour extends Omit<Behaviour, "failure"> {
  /** Returns the error for this write, if it fails. */
  failure(needsSpace: boolean): Error | undefined;
}

function simulatedSnapshotFiles(
  scheduler: Scheduler,
  process: SimulatedProcess,
  folder: SimulatedFolder,
  behaviour: FileBehaviour,
): SnapshotFiles {
  let closed = false;
  const after = <T>(delayMs: number, run: () => T): Promise<T> =>
    new Promise((resolve, reject) => {
      process.countInteraction();
      scheduler.schedule(delayMs, process, () => {
        try {
          if (closed) throw new Error("the snapshot files are closed");
          resolve(run());
        } catch (error) {
          reject(error);
        }
      });
    });
  const writing = async (run: () => void, needsSpace: boolean = true): Promise<void> => {
    await new Promise<void>((complete) => behaviour.write(complete));
    return after(0, () => {
      const failure = behaviour.failure(needsSpace);
      if (failure !== undefined) throw failure;
      run();
    });
  };
  const reading = <T>(run: () => T): Promise<T> => after(behaviour.readMs(), run);
  return {
    list: () => after(0, () => folder.list()),
    create: (name) => writing(() => folder.create(name)),
    append(name, bytes) {
      // Copy the bytes, because the caller may reuse its buffer.
      const copy = new Uint8Array(bytes);
      return writing(() => folder.append(name, copy));
    },
    sync: (name) => writing(() => folder.sync(name)),
    rename: (from, to) => writing(() => folder.rename(from, to)),
    remove: (name) => writing(() => folder.remove(name), false),
    syncNames: () => writing(() => folder.syncNames()),
    read: (name, offset, maxBytes) => reading(() => folder.read(name, offset, maxBytes)),
    close: () =>
      after(0, () => {
        closed = true;
      }),
  };
}
