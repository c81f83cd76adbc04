/**
 * A batch store on LevelDB. Every write is synced before it resolves.
 *
 * This adapter never repairs a database or hides an error. LevelDB can lose records silently, so the log
 * store has its own integrity checks.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { BatchOperation, BatchStore } from "@quorate/raft";
import type { Level } from "level";
import { retryTransient } from "./transientErrors.ts";

/** The reason why a database did not open. `corrupt` means that LevelDB itself detected corruption. */
export type OpenFailure = "locked" | "corrupt" | "failed";

export class LevelOpenError extends Error {
  readonly failure: OpenFailure;

  constructor(failure: OpenFailure, message: string, cause: unknown) {
    super(message, { cause });
    this.name = "LevelOpenError";
    this.failure = failure;
  }
}

type Database = Level<Uint8Array, Uint8Array>;

/** Adding this many operations to a batch blocks the event loop for 1 to 2 ms. */
const operationsPerTurn = 512;

/** The maximum number of bytes that one native iterator call returns. */
const maxReadBytes = 1024 * 1024;

/** A larger batch is not reused, because it would keep its memory allocated. */
const maxReusedBatchBytes = 4 * 1024 * 1024;

type Batch = ReturnType<Database["batch"]>;

/** Part of every abstract-level batch. Unlike the public `write`, it does not close the batch. */
interface Writable {
  _write(options: { readonly sync: boolean }): Promise<void>;
}

/** Loads LevelDB on first use, and opens or creates the database. Rejects with `LevelOpenError`. */
export async function openLevelBatchStore(path: string): Promise<LevelBatchStore> {
  const { Level } = await import("level");
  const database: Database = new Level(path, { keyEncoding: "view", valueEncoding: "view" });
  try {
    await retryTransient(() => database.open());
  } catch (error) {
    throw openError(path, error);
  }
  return new LevelBatchStore(database);
}

export class LevelBatchStore implements BatchStore {
  private readonly database: Database;
  /** An empty batch for the next write. */
  private idleBatch: Batch | undefined;

  constructor(database: Database) {
    this.database = database;
  }

  /**
   * Uses a chained batch, which is several times faster than an array and copies each operation immediately.
   *
   * The copies are native memory that only garbage collection frees. V8 does not account for that memory, so
   * under load it grows to 100 MB. Reusing one batch avoids this.
   */
  async write(operations: Iterable<BatchOperation>): Promise<void> {
    const batch = this.idleBatch ?? this.database.batch();
    this.idleBatch = undefined;
    let bytes = 0;
    try {
      let taken = 0;
      for (const operation of operations) {
        if (operation.kind === "put") batch.put(operation.key, operation.value);
        else batch.del(operation.key);
        bytes += operation.key.length + (operation.kind === "put" ? operation.value.length : 0);
        taken += 1;
        if (taken % operationsPerTurn === 0) await nextTurn();
      }
      // This retries only if LevelDB cannot open its next file, which happens before it writes anything.
      await retryTransient(() => (batch as unknown as Writable)._write({ sync: true }));
    } catch (error) {
      await batch.close();
      throw error;
    }
    // The write succeeded even if the database, and with it the batch, was closed in the meantime.
    if (this.idleBatch === undefined && bytes <= maxReusedBatchBytes && this.database.status === "open") {
      this.idleBatch = batch.clear();
    } else await batch.close();
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return retryTransient(() => this.database.get(key));
  }

  async range(from: Uint8Array, to: Uint8Array, limit: number): Promise<[Uint8Array, Uint8Array][]> {
    return retryTransient(() => this.readRange(from, to, limit));
  }

  private async readRange(
    from: Uint8Array,
    to: Uint8Array,
    limit: number,
  ): Promise<[Uint8Array, Uint8Array][]> {
    const iterator = this.database.iterator({
      gte: from,
      lt: to,
      limit: limit + 1,
      fillCache: false,
      highWaterMarkBytes: maxReadBytes,
    });
    try {
      const pairs: [Uint8Array, Uint8Array][] = [];
      for (;;) {
        const chunk = await iterator.nextv(limit - pairs.length);
        for (const pair of chunk) pairs.push(pair);
        if (chunk.length === 0 || pairs.length >= limit) break;
      }
      // The last result stays in native memory until the next read or garbage collection. Release it now.
      await iterator.nextv(1);
      return pairs;
    } finally {
      await iterator.close();
    }
  }

  async close(): Promise<void> {
    await this.database.close();
  }
}

/** Returns true if LevelDB reported corruption. LevelDB does not detect all corruption. */
export function isCorruption(error: unknown): error is Error {
  if (!(error instanceof Error)) return false;
  return error instanceof LevelOpenError ? error.failure === "corrupt" : codeOf(error) === "LEVEL_CORRUPTION";
}

/** Explains how to recover from the corrupt database at `path`. */
export function corruptionMessage(path: string, error: Error): string {
  return (
    `The database is corrupt (${error.message}). The node cannot start. Its term and vote are ` +
    `preserved in the superblock file, so you can move ${path} away and restart the node. ` +
    "It will not vote until it has recovered its log from the leader."
  );
}

function codeOf(error: Error): unknown {
  return "code" in error ? error.code : undefined;
}

function openError(path: string, error: unknown): LevelOpenError {
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
  const detail = cause instanceof Error ? cause.message : String(cause);
  return new LevelOpenError(failureOf(cause), `LevelDB failed to open ${path}: ${detail}`, error);
}

function failureOf(cause: unknown): OpenFailure {
  if (!(cause instanceof Error)) return "failed";
  if (codeOf(cause) === "LEVEL_LOCKED") return "locked";
  // The directory exists at this point, so the missing file is one that CURRENT or the manifest names.
  const isMissing = /No such file/.test(cause.message);
  return codeOf(cause) === "LEVEL_CORRUPTION" || isMissing ? "corrupt" : "failed";
}
