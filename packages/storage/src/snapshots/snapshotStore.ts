/**
 * Manages the retained snapshots of an open directory. At any time, at most one snapshot is being written and at most
 * one is being received.
 *
 * A file gets its final name only when it is complete and synced. An obsolete file is removed after its last
 * reader releases it. After a crash, the log's state record determines which snapshots are valid.
 */
import { errorText, invalidArgument, invariant, type Logger, QuorateError, TaskSet } from "@quorate/base";
import {
  type ConfigurationAt,
  type DiskSpace,
  type Index,
  type LastIncluded,
  type SnapshotFiles,
  type SnapshotHeader,
  type SnapshotReceiver,
  type SnapshotStore,
  type SnapshotWriter,
  sameSnapshot,
  type VolumeSpace,
} from "@quorate/raft";
import type { Membership } from "../stateRecord.ts";
import { isSnapshotName, preamble, type StoredSnapshot } from "./format.ts";
import { PartialFile } from "./partialFile.ts";

const maxReadBytes = 1_048_576;
const maxKept = 2;

const writingName = "writing.partial";
const receivingName = "receiving.partial";
export const partialNames: readonly string[] = [writingName, receivingName];

/** Returns false for a file that no node has written, such as a backup. A start leaves it alone. */
export function isOwnFile(name: string): boolean {
  return isSnapshotName(name) || partialNames.includes(name);
}

/** The parts of the log store that the snapshot store uses. */
export interface SnapshotContext {
  readonly files: SnapshotFiles;
  /** The directory's path, for messages. */
  readonly location: string;
  readonly logger: Logger;
  /** Returns the chain value of an entry in the log, or of the last compacted entry. */
  chainAt(lastIncluded: LastIncluded): Promise<number>;
  /** Returns the last compacted entry. */
  logStart(): LastIncluded;
  membership(): Membership;
}

interface Receiving {
  readonly header: SnapshotHeader;
  readonly file: PartialFile;
}

export class FileSnapshotStore implements SnapshotStore {
  readonly space: SnapshotStore["space"];
  readonly #context: SnapshotContext;
  #stored: readonly StoredSnapshot[];
  /** True from `dropOlder` until the next snapshot. */
  #hasDroppedOlder = false;
  #writing: (SnapshotWriter & { bytes(): number }) | undefined;
  #receiving: Receiving | undefined;
  /** A complete and durable snapshot that is not installed yet. */
  #received: StoredSnapshot | undefined;
  /** The number of readers of each file. */
  readonly #readers = new Map<string, number>();
  /** Obsolete files that still have readers. */
  readonly #obsolete = new Map<string, SnapshotHeader>();
  #removals: Promise<void> = Promise.resolve();
  /** File operations that have not completed. */
  readonly #inFlight = new TaskSet();
  #isClosed = false;

  constructor(context: SnapshotContext, kept: readonly StoredSnapshot[]) {
    this.#context = context;
    this.#stored = kept;
    const volume = context.files.space?.bind(context.files);
    this.space = volume && (() => this.#measure(volume));
  }

  get kept(): readonly SnapshotHeader[] {
    return this.#stored.map(({ header }) => header);
  }

  get compactableTo(): Index | undefined {
    return this.#stored[this.#hasDroppedOlder ? 0 : maxKept - 1]?.header.lastIncluded.index;
  }

  dropOlder(): void {
    for (const one of this.#stored.slice(1)) this.#release(one);
    this.#stored = this.#stored.slice(0, 1);
    this.#hasDroppedOlder = true;
  }

  async #measure(volume: () => Promise<VolumeSpace>): Promise<DiskSpace> {
    const fallbackBytes = this.#stored[1]?.header.bytes ?? 0;
    const receivedBytes = this.#receiving?.file.bytes ?? this.#received?.header.bytes ?? 0;
    const partialBytes = (this.#writing?.bytes() ?? 0) + receivedBytes;
    await this.#removals;
    return { ...(await volume()), partialBytes, fallbackBytes };
  }

  /** Discards a download that the log has overtaken. The leader never resumes such a download. */
  async #discardDownloadUpTo(index: Index): Promise<void> {
    const received = this.#received;
    const receiving = this.#receiving;
    if (received !== undefined && received.header.lastIncluded.index <= index) {
      this.#received = undefined;
      this.#release(received);
      // The next local snapshot may get the same name.
      await this.#removals;
    }
    if (receiving !== undefined && receiving.header.lastIncluded.index <= index) {
      await this.#receiverOf(receiving).abort();
    }
  }

  async write(lastIncluded: LastIncluded, configuration: ConfigurationAt): Promise<SnapshotWriter> {
    invariant(this.#writing === undefined, "one snapshot is written at a time");
    const newest = this.#stored[0]?.header.lastIncluded.index ?? 0;
    invariant(lastIncluded.index > newest, "a snapshot is newer than those before it", {
      lastIncluded,
      newest,
    });
    const writer = this.#writerAt(lastIncluded, configuration);
    this.#writing = writer;
    try {
      await writer.begin();
    } catch (error) {
      this.#writing = undefined;
      throw this.#failed("Creating", error);
    }
    return writer;
  }

  #writerAt(
    lastIncluded: LastIncluded,
    configuration: ConfigurationAt,
  ): SnapshotWriter & { begin(): Promise<void>; bytes(): number } {
    let file: PartialFile | undefined;
    let chain = 0;
    const ended = (): void => {
      if (this.#writing === writer) this.#writing = undefined;
    };
    const open = (): PartialFile => {
      invariant(
        file !== undefined && this.#writing === writer,
        "a snapshot writer is not used after finish or abort",
      );
      return file;
    };
    const writer = {
      lastIncluded,
      bytes: (): number => file?.bytes ?? 0,
      begin: async (): Promise<void> => {
        await this.#discardDownloadUpTo(lastIncluded.index);
        chain = await this.#context.chainAt(lastIncluded);
        file = await this.#runIo(() => PartialFile.begin(this.#context.files, writingName));
      },
      write: (chunk: Uint8Array): Promise<void> => this.#runIo(() => open().append(chunk)),
      finish: async (): Promise<SnapshotHeader> => {
        const { bytes, checksum } = open();
        const header: SnapshotHeader = { lastIncluded, chain, configuration, bytes, checksum };
        if (lastIncluded.index < this.#context.logStart().index) throw this.#obsoleteError(lastIncluded);
        await this.#runIo(async () => {
          const name = await open().commit({ header, membership: this.#context.membership() });
          ended();
          this.#keep({ header, name });
        });
        return header;
      },
      abort: async (): Promise<void> => {
        if (this.#writing !== writer) return;
        ended();
        // If the store is closed, leave the file. The node removes it at the next startup.
        const left = file;
        if (left !== undefined && !this.#isClosed) await this.#runIo(() => left.remove());
      },
    };
    return writer;
  }

  async receive(header: SnapshotHeader): Promise<SnapshotReceiver> {
    if (this.#received !== undefined && sameSnapshot(this.#received.header, header)) {
      return completedReceiver(header);
    }
    const unfinished = this.#receiving;
    const resumes =
      unfinished !== undefined && sameSnapshot(unfinished.header, header) && !unfinished.file.isBroken;
    if (resumes) {
      // Create a new `Receiving` object, so that the previous receiver can no longer write to the file.
      this.#receiving = { header, file: unfinished.file };
    } else {
      const file = await this.#runIo(() => PartialFile.begin(this.#context.files, receivingName));
      this.#receiving = { header, file };
    }
    return this.#receiverOf(this.#receiving);
  }

  #receiverOf(receiving: Receiving): SnapshotReceiver {
    const { header, file } = receiving;
    const discard = async (): Promise<void> => {
      if (this.#receiving !== receiving) return;
      this.#receiving = undefined;
      if (!this.#isClosed) await this.#runIo(() => file.remove());
    };
    const rejectCorrupt = async (what: string): Promise<never> => {
      await discard();
      throw new QuorateError(
        "SNAPSHOT_CORRUPT",
        `The snapshot at entry ${header.lastIncluded.index} ${what}.`,
      );
    };
    const assertCurrent = (): void => {
      if (this.#receiving === receiving) return;
      throw invalidArgument("This snapshot receiver has ended or was replaced.");
    };
    return {
      header,
      get offset() {
        return file.bytes;
      },
      write: async (offset, chunk) => {
        assertCurrent();
        if (offset !== file.bytes) {
          const detail = `Expected a chunk at offset ${file.bytes}. Received offset ${offset}.`;
          throw new QuorateError("INVALID_ARGUMENT", detail);
        }
        if (offset + chunk.length > header.bytes) await rejectCorrupt("exceeds the size in its header");
        await this.#runIo(() => file.append(chunk));
      },
      finish: async () => {
        assertCurrent();
        if (file.bytes !== header.bytes) await rejectCorrupt(`has ${file.bytes} bytes, not ${header.bytes}`);
        if (file.checksum !== header.checksum) {
          await rejectCorrupt("does not match the checksum in its header");
        }
        const name = await this.#runIo(() => file.commit({ header, membership: this.#context.membership() }));
        this.#receiving = undefined;
        this.#release(this.#received);
        this.#received = { header, name };
      },
      abort: discard,
    };
  }

  async read(header: SnapshotHeader, offset: number, maxBytes: number): Promise<Uint8Array> {
    const name = this.#nameOf(header);
    const wanted = Math.min(maxBytes, maxReadBytes, Math.max(0, header.bytes - offset));
    const piece = await this.#runIo(() => this.#context.files.read(name, preamble.length + offset, wanted));
    if (piece.length === wanted) return piece;
    throw new QuorateError(
      "SNAPSHOT_CORRUPT",
      `The snapshot at entry ${header.lastIncluded.index} is truncated.`,
    );
  }

  retain(header: SnapshotHeader): () => void {
    const name = this.#nameOf(header);
    this.#readers.set(name, (this.#readers.get(name) ?? 0) + 1);
    let released = false;
    return () => {
      if (released) return;
      released = true;
      const left = this.#readers.get(name)! - 1;
      if (left > 0) this.#readers.set(name, left);
      else this.#readers.delete(name);
      if (left === 0 && this.#obsolete.delete(name)) this.#removeFile(name);
    };
  }

  /** Returns the completely received snapshot with this header. Throws if there is none. */
  receivedOf(header: SnapshotHeader): StoredSnapshot {
    if (this.#received !== undefined && sameSnapshot(this.#received.header, header)) return this.#received;
    throw invalidArgument(
      `Cannot install the snapshot at entry ${header.lastIncluded.index}, because it was not received completely.`,
    );
  }

  /** Records that the log now starts at `snapshot`, and discards all other snapshots. */
  installed(snapshot: StoredSnapshot): void {
    this.#received = undefined;
    const before = this.#stored;
    this.#stored = [snapshot];
    this.#hasDroppedOlder = false;
    for (const one of before) if (one.name !== snapshot.name) this.#release(one);
  }

  /** Waits for operations in flight. The store does not access the directory afterwards. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#inFlight.settled();
    await this.#removals;
    await this.#context.files.close();
  }

  #keep(snapshot: StoredSnapshot): void {
    const all = [snapshot, ...this.#stored];
    this.#stored = all.slice(0, maxKept);
    this.#hasDroppedOlder = false;
    for (const one of all.slice(maxKept)) this.#release(one);
  }

  #release(snapshot: StoredSnapshot | undefined): void {
    if (snapshot === undefined) return;
    if (this.#readers.has(snapshot.name)) this.#obsolete.set(snapshot.name, snapshot.header);
    else this.#removeFile(snapshot.name);
  }

  /** Removes a file in the background. If that fails, the file only wastes space until the node restarts. */
  #removeFile(name: string): void {
    const { files, logger, location } = this.#context;
    const remove = async (): Promise<void> => {
      try {
        await files.remove(name);
      } catch (error) {
        logger.warn(
          { location, file: name, err: error },
          `${location}: failed to remove ${name}. It will be removed at the next start.`,
        );
      }
    };
    this.#removals = this.#removals.then(remove);
  }

  #nameOf(header: SnapshotHeader): string {
    const held = this.#stored.find((one) => sameSnapshot(one.header, header));
    if (held !== undefined) return held.name;
    for (const [name, obsolete] of this.#obsolete) if (sameSnapshot(obsolete, header)) return name;
    throw new QuorateError(
      "UNAVAILABLE",
      `The snapshot at entry ${header.lastIncluded.index} is no longer kept.`,
    );
  }

  #obsoleteError({ index }: LastIncluded): QuorateError {
    return new QuorateError(
      "UNAVAILABLE",
      `The snapshot at entry ${index} is obsolete, because the log now starts after it.`,
    );
  }

  async #runIo<T>(begin: () => Promise<T>): Promise<T> {
    if (this.#isClosed) {
      throw new QuorateError("CLOSED", `The snapshot store in ${this.#context.location} is closed.`);
    }
    return this.#inFlight.run(undefined, begin).catch((cause: unknown) => {
      throw this.#failed("Reading or writing", cause);
    });
  }

  #failed(what: string, cause: unknown): QuorateError {
    if (cause instanceof QuorateError) return cause;
    return new QuorateError(
      "STORAGE_FAILED",
      `${what} a snapshot in ${this.#context.location} failed (${errorText(cause)}). The log is not affected.`,
      { cause },
    );
  }
}

/** Returns a receiver for a snapshot that has already been received completely. */
function completedReceiver(header: SnapshotHeader): SnapshotReceiver {
  const nothing = (): Promise<void> => Promise.resolve();
  return { header, offset: header.bytes, write: nothing, finish: nothing, abort: nothing };
}
