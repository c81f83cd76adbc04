import type { DeterministicRandom } from "@quorate/sim-cluster/random";

interface Write {
  readonly offset: number;
  readonly bytes: Buffer;
  readonly replaced: Buffer;
}

const blockBytes = 4_096;

/** A disk with a write cache. A power cut keeps the flushed writes, and a random part of the others. */
export class VolatileDisk {
  /** The system allocates only the pages that are written. */
  readonly content: Buffer = Buffer.alloc(2 ** 30);
  #unflushed: Write[] = [];
  /** The writes that were in the cache at the cut. Undefined while the disk has power. */
  #cached: readonly Write[] | undefined;

  write(offset: number, bytes: Buffer): void {
    const replaced = Buffer.from(this.content.subarray(offset, offset + bytes.length));
    this.#unflushed.push({ offset, bytes: Buffer.from(bytes), replaced });
    bytes.copy(this.content, offset);
  }

  flush(): void {
    if (this.#cached === undefined) this.#unflushed = [];
  }

  /** The disk still accepts writes, so that its file system can be unmounted. `restart` undoes them. */
  cut(): void {
    this.#cached = [...this.#unflushed];
  }

  /** Returns true if the cut dropped or tore a write. A sector is never torn. */
  restart(random: DeterministicRandom, sectorBytes: number): boolean {
    for (const { offset, replaced } of this.#unflushed.toReversed()) replaced.copy(this.content, offset);
    const keptShare = random.pick([0, 0.3, 0.5, 0.9, 1]);
    const atomicBytes = random.pick([sectorBytes, blockBytes, this.content.length]);
    let hasDropped = false;
    for (const { offset, bytes } of this.#cached ?? []) {
      for (let at = 0; at < bytes.length; at += atomicBytes) {
        if (random.happens(keptShare)) bytes.copy(this.content, offset + at, at, at + atomicBytes);
        else hasDropped = true;
      }
    }
    this.#unflushed = [];
    this.#cached = undefined;
    return hasDropped;
  }
}
