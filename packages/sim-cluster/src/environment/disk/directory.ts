/**
 * A simulated data directory, which outlives processes. It holds the log's write batches, the snapshot files and the
 * slots of the superblock and the journal.
 *
 * Batches become durable atomically and in order. After a crash, a batch that was being written may be present or
 * absent. A slot that was being written may be unchanged, fully written or partly written (torn). Only injected faults
 * destroy durable data. They call `rot`, `wipe` or `restore`, or corrupt a snapshot file.
 */
import type { BatchOperation, Slot, SlotContents } from "@quorate/raft";
import { emptySlots, slotBytes, slotsOf, withSlots } from "@quorate/storage/internal";
import type { DeterministicRandom } from "../random.ts";
import { type FolderCopy, SimulatedFolder } from "./snapshotFiles.ts";

export type Batch = readonly BatchOperation[];

/** A copy of a directory that can be restored later. */
export interface DirectoryCopy {
  readonly batches: readonly Batch[];
  readonly slots: SlotContents | undefined;
  readonly snapshots: FolderCopy;
}

export interface SlotWrite {
  readonly first: Slot;
  /** Whole slots. */
  readonly content: Uint8Array;
}

/** The unit of a torn write. It is much smaller than a sector, so that even a short record can be torn. */
const pieceBytes = 32;

export class SimulatedDirectory {
  /** Called when a write begins. */
  onWrite: (() => void) | undefined;
  readonly snapshots: SimulatedFolder;
  readonly #random: DeterministicRandom;
  #batches: Batch[] = [];
  #slots: SlotContents | undefined;
  #batchesInFlight: Batch[] = [];
  #slotInFlight: SlotWrite | undefined;

  constructor(random: DeterministicRandom) {
    this.#random = random;
    this.snapshots = new SimulatedFolder(random);
  }

  get isEmpty(): boolean {
    return this.#batches.length === 0 && this.#slots === undefined;
  }

  get hasWriteInFlight(): boolean {
    return this.#batchesInFlight.length > 0 || this.#slotInFlight !== undefined;
  }

  get batchCount(): number {
    return this.#batches.length;
  }

  durableBatches(): readonly Batch[] {
    return this.#batches;
  }

  durableSlots(): SlotContents | undefined {
    return this.#slots;
  }

  beginBatch(batch: Batch): void {
    this.#batchesInFlight.push(batch);
    this.onWrite?.();
  }

  /** Makes the oldest batch in flight durable. */
  finishBatch(): Batch {
    const batch = this.#batchesInFlight.shift() as Batch;
    this.#batches.push(batch);
    return batch;
  }

  /** Fails all batches in flight. A random number of them, starting with the oldest, still reach the disk. */
  failBatches(): void {
    this.#settleBatches();
  }

  beginSlot(write: SlotWrite): void {
    this.#slotInFlight = write;
    this.onWrite?.();
  }

  finishSlot(): void {
    const write = this.#slotInFlight;
    if (write === undefined) return;
    this.#slotInFlight = undefined;
    this.#placeSlots(write.first, write.content);
  }

  /** Loses some or all unsynced data. */
  crash(): void {
    this.#settleBatches();
    this.#tearSlots();
    this.snapshots.crash();
  }

  copy(): DirectoryCopy {
    return { batches: [...this.#batches], slots: this.#slots, snapshots: this.snapshots.copy() };
  }

  restore(copy: DirectoryCopy): void {
    this.#batches = [...copy.batches];
    this.#slots = copy.slots;
    this.snapshots.restore(copy.snapshots);
  }

  wipe(): void {
    this.#batches = [];
    this.#slots = undefined;
    this.snapshots.wipe();
  }

  /** Silently loses the batches `from` to `to` (exclusive), as LevelDB does when it opens a corrupt log. */
  rot(from: number, to: number): void {
    this.#batches.splice(from, to - from);
  }

  #settleBatches(): void {
    const survivors = this.#random.below(this.#batchesInFlight.length + 1);
    this.#batches.push(...this.#batchesInFlight.slice(0, survivors));
    this.#batchesInFlight = [];
  }

  /** The slots of one write reach the disk independently. */
  #tearSlots(): void {
    const write = this.#slotInFlight;
    if (write === undefined) return;
    this.#slotInFlight = undefined;
    const slots = slotsOf(write.content, write.content.length / slotBytes);
    for (const [at, content] of slots.entries()) this.#tearSlot(write.first + at, content);
  }

  #tearSlot(slot: Slot, content: Uint8Array): void {
    const kind = this.#random.below(5);
    if (kind === 0) return;
    if (kind === 1) {
      this.#placeSlots(slot, content);
      return;
    }
    const torn = new Uint8Array(content.length);
    if (kind !== 3) torn.set((this.#slots ?? emptySlots())[slot]!);
    // Tear within the data, because the padding is most of a short write.
    const length = content.findLastIndex((byte) => byte !== 0) + 1;
    if (kind === 4) this.#mixPieces(torn, content);
    else torn.set(content.subarray(0, this.#random.below(length + 1)));
    this.#placeSlots(slot, torn);
  }

  /** Mixes old and new pieces, because the pieces of one write can reach the disk in any order. */
  #mixPieces(slot: Uint8Array, whole: Uint8Array): void {
    for (let at = 0; at < whole.length; at += pieceBytes) {
      if (this.#random.happens(0.5)) slot.set(whole.subarray(at, at + pieceBytes), at);
    }
  }

  #placeSlots(first: Slot, content: Uint8Array): void {
    this.#slots = withSlots(this.#slots, first, content);
  }
}
