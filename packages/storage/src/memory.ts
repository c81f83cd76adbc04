/**
 * In-memory adapters of the storage ports, for tests, diskless nodes and the simulator.
 *
 * They behave like a disk without faults: writes are atomic and ordered. To simulate a restart, pass the result of
 * `contents()` to a new instance.
 */
import { partitionPoint, QuorateError } from "@quorate/base";
import type {
  BatchOperation,
  BatchStore,
  Slot,
  SlotContents,
  SlotFile,
  SnapshotFile,
  SnapshotFiles,
} from "@quorate/raft";
import { withSlots } from "./log/slots.ts";

export type MemoryContents = readonly (readonly [Uint8Array, Uint8Array])[];

/** A map whose keys are sorted in byte order. A sorted array is enough, because most keys are inserted in order. */
export class OrderedBytes {
  /** Sorted keys as latin1 strings, which compare in byte order. */
  readonly #keys: string[] = [];
  readonly #values: Map<string, Uint8Array> = new Map();

  /** Copies the values. */
  apply(batch: readonly BatchOperation[]): void {
    for (const operation of batch) {
      const key = textOf(operation.key);
      if (operation.kind === "put") {
        if (!this.#values.has(key)) this.#keys.splice(this.#lowerBound(key), 0, key);
        this.#values.set(key, new Uint8Array(operation.value));
      } else if (this.#values.delete(key)) {
        this.#keys.splice(this.#lowerBound(key), 1);
      }
    }
  }

  /** Returns a copy, so that the caller cannot modify the map. */
  get(key: Uint8Array): Uint8Array | undefined {
    return this.#values.get(textOf(key))?.slice();
  }

  /** Returns copies of the first `limit` pairs from `from` up to, but excluding, `to`. By default, returns all. */
  range(from?: Uint8Array, to?: Uint8Array, limit: number = this.#keys.length): MemoryContents {
    const start = from === undefined ? 0 : this.#lowerBound(textOf(from));
    const end = to === undefined ? this.#keys.length : this.#lowerBound(textOf(to));
    const keys = this.#keys.slice(start, Math.min(end, start + limit));
    return keys.map((key) => [Buffer.from(key, "latin1"), this.#values.get(key)!.slice()]);
  }

  /** Returns the index of `key`, or its insertion point. */
  #lowerBound(key: string): number {
    return partitionPoint(0, this.#keys.length, (at) => this.#keys[at]! < key);
  }
}

export class MemoryBatchStore implements BatchStore {
  readonly #pairs: OrderedBytes = new OrderedBytes();
  #closed = false;

  constructor(contents: MemoryContents = []) {
    this.#pairs.apply(contents.map(([key, value]) => ({ kind: "put", key, value })));
  }

  /** Returns all key-value pairs in key order. */
  contents(): MemoryContents {
    return this.#pairs.range();
  }

  async write(operations: Iterable<BatchOperation>): Promise<void> {
    this.#assertOpen();
    this.#pairs.apply([...operations]);
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    this.#assertOpen();
    return this.#pairs.get(key);
  }

  async range(from: Uint8Array, to: Uint8Array, limit: number): Promise<MemoryContents> {
    this.#assertOpen();
    return this.#pairs.range(from, to, limit);
  }

  async close(): Promise<void> {
    this.#closed = true;
  }

  #assertOpen(): void {
    if (this.#closed) throw new QuorateError("CLOSED", "This batch store is closed.");
  }
}

function textOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString("latin1");
}

export class MemorySlotFile implements SlotFile {
  #slots: SlotContents | undefined;
  #closed = false;

  constructor(contents?: SlotContents) {
    this.#slots = contents;
  }

  /**
   * Returns the slots, or undefined before the first write. The slots are not copied, because a write replaces a slot
   * instead of modifying it.
   */
  contents(): SlotContents | undefined {
    return this.#slots;
  }

  async read(): Promise<SlotContents | undefined> {
    this.#assertOpen();
    return this.#slots;
  }

  async write(first: Slot, content: Uint8Array): Promise<void> {
    this.#assertOpen();
    this.#slots = withSlots(this.#slots, first, content);
  }

  async close(): Promise<void> {
    this.#closed = true;
  }

  #assertOpen(): void {
    if (this.#closed) throw new QuorateError("CLOSED", "This slot file is closed.");
  }
}

export type SnapshotContents = ReadonlyMap<string, Uint8Array>;

export class MemorySnapshotFiles implements SnapshotFiles {
  /** The immutable chunks of each file, by file name. */
  readonly #pieces: Map<string, Uint8Array[]> = new Map();
  #closed = false;

  constructor(contents: SnapshotContents = new Map()) {
    for (const [name, content] of contents) this.#pieces.set(name, [content]);
  }

  contents(): SnapshotContents {
    return new Map([...this.#pieces].map(([name, pieces]) => [name, Buffer.concat(pieces)]));
  }

  async list(): Promise<readonly SnapshotFile[]> {
    this.#assertOpen();
    return [...this.#pieces].map(([name, pieces]) => ({ name, bytes: lengthOf(pieces) }));
  }

  async create(name: string): Promise<void> {
    this.#assertOpen();
    this.#pieces.set(name, []);
  }

  async append(name: string, bytes: Uint8Array): Promise<void> {
    this.#piecesOf(name).push(Uint8Array.from(bytes));
  }

  async sync(name: string): Promise<void> {
    this.#piecesOf(name);
  }

  async rename(from: string, to: string): Promise<void> {
    const pieces = this.#piecesOf(from);
    this.#pieces.delete(from);
    this.#pieces.set(to, pieces);
  }

  async remove(name: string): Promise<void> {
    this.#assertOpen();
    this.#pieces.delete(name);
  }

  async syncNames(): Promise<void> {
    this.#assertOpen();
  }

  async read(name: string, offset: number, maxBytes: number): Promise<Uint8Array> {
    const pieces = this.#piecesOf(name);
    const whole = pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces);
    if (pieces.length > 1) pieces.splice(0, pieces.length, whole);
    return Uint8Array.from(whole.subarray(offset, offset + maxBytes));
  }

  async close(): Promise<void> {
    this.#closed = true;
  }

  #piecesOf(name: string): Uint8Array[] {
    this.#assertOpen();
    const pieces = this.#pieces.get(name);
    if (pieces === undefined) throw new Error(`The file ${name} does not exist.`);
    return pieces;
  }

  #assertOpen(): void {
    if (this.#closed) throw new QuorateError("CLOSED", "These snapshot files are closed.");
  }
}

function lengthOf(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((sum, piece) => sum + piece.length, 0);
}
