/**
 * In-memory adapters of the storage ports, for tests, diskless nodes and the simulator.
 *
 * They behave like a disk without faults: writes are atomic, ordered and copied. To simulate a restart, pass
 * the result of `contents()` to a new instance.
 */
import { type BatchOperation, type BatchStore, QuorateError } from "@quorate/raft";

export type MemoryContents = readonly (readonly [Uint8Array, Uint8Array])[];

export class MemoryBatchStore implements BatchStore {
  /** Sorted keys as latin1 strings, which compare in byte order. */
  private readonly keys: string[] = [];
  private readonly values: Map<string, Uint8Array> = new Map();
  private closed = false;

  constructor(contents: MemoryContents = []) {
    for (const [key, value] of contents) this.put(key, value);
  }

  /** All pairs, in key order. Values are shared and never change. */
  contents(): MemoryContents {
    return this.keys.map((key) => [bytesOf(key), this.values.get(key)!]);
  }

  async write(operations: Iterable<BatchOperation>): Promise<void> {
    this.assertOpen();
    for (const operation of [...operations]) {
      if (operation.kind === "put") this.put(operation.key, operation.value);
      else this.delete(operation.key);
    }
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    this.assertOpen();
    return this.values.get(textOf(key));
  }

  async range(from: Uint8Array, to: Uint8Array, limit: number): Promise<MemoryContents> {
    this.assertOpen();
    const end = this.lowerBound(textOf(to));
    const start = this.lowerBound(textOf(from));
    const keys = this.keys.slice(start, Math.min(end, start + limit));
    return keys.map((key) => [bytesOf(key), this.values.get(key)!]);
  }

  async close(): Promise<void> {
    this.closed = true;
  }

  private put(key: Uint8Array, value: Uint8Array): void {
    const text = textOf(key);
    if (!this.values.has(text)) this.keys.splice(this.lowerBound(text), 0, text);
    this.values.set(text, Uint8Array.from(value));
  }

  private delete(key: Uint8Array): void {
    const text = textOf(key);
    if (this.values.delete(text)) this.keys.splice(this.lowerBound(text), 1);
  }

  /** Returns the position of the first key that is not less than `key`. */
  private lowerBound(key: string): number {
    let low = 0;
    let high = this.keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.keys[middle]! < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  private assertOpen(): void {
    if (this.closed) throw new QuorateError("CLOSED", "This batch store is closed.");
  }
}

function textOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString("latin1");
}

function bytesOf(key: string): Uint8Array {
  return Buffer.from(key, "latin1");
}
