/**
 * In-memory adapters of the storage ports, for tests, diskless nodes and the simulator.
 *
 * They behave like a disk without faults: writes are atomic and ordered, and each write stores a copy of its data. To
 * simulate a restart, pass the result of `contents()` to a new instance.
 */
import { QuorateError } from "@quorate/base";
import type {
  BatchOperation,
  BatchStore,
  Slot,
  SlotContents,
  SlotFile,
  SnapshotFile,
  SnapshotFiles,
} from "@quorate/raft";
import { slotBlocks, withSlot } from "./log/superblock.ts";

export type MemoryContents = readonly (readonly [Uint8Array, Uint8Array])[];

export class MemoryBatchStore implements BatchStore {
  /** Sorted keys as latin1 strings, which compare in byte order. */
  private readonly keys: string[] = [];
  private readonly values: Map<string, Uint8Array> = new Map();
  private closed = false;

  constructor(contents: MemoryContents = []) {
    for (const [key, value] of contents) this.put(key, value);
  }

  /** Returns all key-value pairs in key order. The values are not copied, because the store never modifies them. */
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

export class MemorySlotFile implements SlotFile {
  private slots: SlotContents | undefined;
  private closed = false;

  constructor(contents?: SlotContents) {
    this.slots = contents;
  }

  /**
   * Returns the slots, or undefined before the first write. The slots are not copied, because a write replaces a slot
   * instead of modifying it.
   */
  contents(): SlotContents | undefined {
    return this.slots;
  }

  async read(): Promise<SlotContents | undefined> {
    this.assertOpen();
    return this.slots;
  }

  async write(slot: Slot, content: Uint8Array): Promise<void> {
    this.assertOpen();
    this.slots = withSlot(this.slots, slot, slotBlocks(slot, content));
  }

  async close(): Promise<void> {
    this.closed = true;
  }

  private assertOpen(): void {
    if (this.closed) throw new QuorateError("CLOSED", "This slot file is closed.");
  }
}

export type SnapshotContents = ReadonlyMap<string, Uint8Array>;

export class MemorySnapshotFiles implements SnapshotFiles {
  /** The immutable chunks of each file, by file name. */
  private readonly pieces: Map<string, Uint8Array[]> = new Map();
  private closed = false;

  constructor(contents: SnapshotContents = new Map()) {
    for (const [name, content] of contents) this.pieces.set(name, [content]);
  }

  contents(): SnapshotContents {
    return new Map([...this.pieces].map(([name, pieces]) => [name, Buffer.concat(pieces)]));
  }

  async list(): Promise<readonly SnapshotFile[]> {
    this.assertOpen();
    return [...this.pieces].map(([name, pieces]) => ({ name, bytes: lengthOf(pieces) }));
  }

  async create(name: string): Promise<void> {
    this.assertOpen();
    this.pieces.set(name, []);
  }

  async append(name: string, bytes: Uint8Array): Promise<void> {
    this.piecesOf(name).push(Uint8Array.from(bytes));
  }

  async sync(name: string): Promise<void> {
    this.piecesOf(name);
  }

  async rename(from: string, to: string): Promise<void> {
    const pieces = this.piecesOf(from);
    this.pieces.delete(from);
    this.pieces.set(to, pieces);
  }

  async remove(name: string): Promise<void> {
    this.assertOpen();
    this.pieces.delete(name);
  }

  async syncNames(): Promise<void> {
    this.assertOpen();
  }

  async read(name: string, offset: number, maxBytes: number): Promise<Uint8Array> {
    const pieces = this.piecesOf(name);
    const whole = pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces);
    if (pieces.length > 1) pieces.splice(0, pieces.length, whole);
    return Uint8Array.from(whole.subarray(offset, offset + maxBytes));
  }

  async close(): Promise<void> {
    this.closed = true;
  }

  private piecesOf(name: string): Uint8Array[] {
    this.assertOpen();
    const pieces = this.pieces.get(name);
    if (pieces === undefined) throw new Error(`The file ${name} does not exist.`);
    return pieces;
  }

  private assertOpen(): void {
    if (this.closed) throw new QuorateError("CLOSED", "These snapshot files are closed.");
  }
}

function lengthOf(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((sum, piece) => sum + piece.length, 0);
}
