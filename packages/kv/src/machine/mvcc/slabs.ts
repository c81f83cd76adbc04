/**
 * Stores key-value pairs in append-only buffers called slabs, and counts the live bytes of each slab.
 *
 * A released pair stays in place until its whole slab is dropped. Nothing is overwritten, so a view of a slab
 * stays valid. Addresses are local to one node, and no result depends on them.
 */
import type { StoredKeyValue } from "@quorate/protocol";
import { createSlab, packedBytes, packedBytesAt, packPair, type Slab } from "./packedPair.ts";

const maxSlabBytes = 1_048_576;
/** An address is `slab * addressesPerSlab + byte / 8`. */
const addressesPerSlab: number = maxSlabBytes / 8;
const minSlabBytes = 4_096;
/** A pair that is larger than this size gets its own slab. */
const maxSharedBytes: number = maxSlabBytes / 8;
/** A new slab is sized at 1/8 of the live data. */
const growthPart = 8;

interface Usage {
  /** The number of bytes written to the slab. */
  end: number;
  /** The number of written bytes that have not been released. */
  live: number;
}

export class SlabAllocator {
  /** The number of live bytes in all slabs. */
  live = 0;
  /** The number of written bytes in all slabs, including released bytes. */
  end = 0;
  private slabs: (Slab | undefined)[] = [];
  private usage: Usage[] = [];
  /** Ids of dropped slabs, for reuse. */
  private unused: number[] = [];
  /** The id of the slab that receives new pairs, or -1. */
  private open = -1;

  /** Returns an independent, writable copy. Cloning copies a reference to each slab, but not the slab's data. */
  clone(): SlabAllocator {
    const copy = new SlabAllocator();
    copy.live = this.live;
    copy.end = this.end;
    copy.slabs = this.slabs.slice();
    copy.usage = this.usage.map((one) => ({ ...one }));
    copy.unused = this.unused.slice();
    return copy;
  }

  slabAt(address: number): Slab {
    return this.slabs[Math.floor(address / addressesPerSlab)] as Slab;
  }

  byteAt(address: number): number {
    return (address % addressesPerSlab) * 8;
  }

  add(pair: StoredKeyValue): number {
    const bytes = packedBytes(pair.key, pair);
    const address = this.reserve(bytes);
    packPair(this.slabAt(address), this.byteAt(address), pair);
    return address;
  }

  /** Copies a pair and returns its new address. */
  copy(address: number): number {
    const from = this.slabAt(address);
    const at = this.byteAt(address);
    const bytes = packedBytesAt(from, at);
    const to = this.reserve(bytes);
    this.slabAt(to).bytes.set(from.bytes.subarray(at, at + bytes), this.byteAt(to));
    return to;
  }

  /** Marks a pair as garbage and returns its packed size. */
  release(address: number): number {
    const id = Math.floor(address / addressesPerSlab);
    const bytes = packedBytesAt(this.slabAt(address), this.byteAt(address));
    const usage = this.usage[id] as Usage;
    usage.live -= bytes;
    this.live -= bytes;
    if (usage.live === 0 && id !== this.open) this.drop(id);
    return bytes;
  }

  /** Returns whether the slab of this address has been dropped. */
  isGone(address: number): boolean {
    return this.slabs[Math.floor(address / addressesPerSlab)] === undefined;
  }

  /** Returns the address of the next pair in the same slab, live or not. */
  after(address: number): number | undefined {
    const id = Math.floor(address / addressesPerSlab);
    const slab = this.slabs[id];
    if (slab === undefined) return undefined;
    const next = address + packedBytesAt(slab, this.byteAt(address)) / 8;
    return (next - id * addressesPerSlab) * 8 < (this.usage[id]?.end ?? 0) ? next : undefined;
  }

  /** Returns the first address of the slab with the lowest share of live data, excluding the open slab. */
  emptiest(): number | undefined {
    let found: number | undefined;
    let least = 1;
    for (let id = 0; id < this.slabs.length; id += 1) {
      const { end, live } = this.usage[id] as Usage;
      if (this.slabs[id] === undefined || id === this.open || live >= least * end) continue;
      least = live / end;
      found = id * addressesPerSlab;
    }
    return found;
  }

  private reserve(bytes: number): number {
    const id = bytes > maxSharedBytes ? this.begin(bytes) : this.openFor(bytes);
    const usage = this.usage[id] as Usage;
    const at = usage.end;
    usage.end += bytes;
    usage.live += bytes;
    this.end += bytes;
    this.live += bytes;
    return id * addressesPerSlab + at / 8;
  }

  private openFor(bytes: number): number {
    const { open } = this;
    if (open >= 0) {
      const room = (this.slabs[open] as Slab).bytes.length - (this.usage[open] as Usage).end;
      if (room >= bytes) return open;
      this.open = -1;
      if ((this.usage[open] as Usage).live === 0) this.drop(open);
    }
    const length = Math.min(maxSlabBytes, Math.max(minSlabBytes, this.live / growthPart, 8 * bytes));
    this.open = this.begin(Math.ceil(length / 8) * 8);
    return this.open;
  }

  private begin(length: number): number {
    const id = this.unused.pop() ?? this.slabs.length;
    this.slabs[id] = createSlab(length);
    this.usage[id] = { end: 0, live: 0 };
    return id;
  }

  private drop(id: number): void {
    this.end -= (this.usage[id] as Usage).end;
    this.slabs[id] = undefined;
    this.usage[id] = { end: 0, live: 0 };
    this.unused.push(id);
  }
}
