/**
 * A synchronous version of `SnapshotStore`. A finished snapshot survives crashes, but a partly received one
 * may be truncated.
 */
import type { SnapshotHeader } from "@quorate/raft";
import type { Chance } from "../world/chance.ts";
import { mixBytes } from "../world/mix.ts";

export interface KeptSnapshot {
  readonly header: SnapshotHeader;
  readonly content: Uint8Array;
}

interface Incoming {
  readonly header: SnapshotHeader;
  content: Uint8Array;
  /** True once the snapshot is verified and durable. */
  isWhole: boolean;
}

export function checksumOf(content: Uint8Array): number {
  return mixBytes(17, content) >>> 0;
}

export function isSameSnapshot(one: SnapshotHeader, other: SnapshotHeader): boolean {
  const { boundary, bytes, checksum } = other;
  return one.boundary.index === boundary.index && one.bytes === bytes && one.checksum === checksum;
}

function isGood({ header, content }: KeptSnapshot): boolean {
  return content.length === header.bytes && checksumOf(content) === header.checksum;
}

export class CoreSnapshots {
  /** Newest first. */
  kept: readonly KeptSnapshot[] = [];
  private incoming: Incoming | undefined;

  /** The highest index up to which the log may be compacted. */
  get compactableTo(): SnapshotHeader["boundary"]["index"] | undefined {
    return this.kept[1]?.header.boundary.index;
  }

  /** Discards corrupt snapshots. */
  open(): void {
    this.kept = this.kept.filter(isGood);
  }

  keep(snapshot: KeptSnapshot): void {
    const older = this.kept.find(({ header }) => header.boundary.index < snapshot.header.boundary.index);
    this.kept = older === undefined ? [snapshot] : [snapshot, older];
  }

  /** Discards all other snapshots, because the log no longer reaches back to them. */
  keepOnly(header: SnapshotHeader): void {
    this.kept = this.kept.filter((one) => one.header === header);
  }

  /** Returns undefined if the snapshot was discarded. */
  read(header: SnapshotHeader, offset: number, bytes: number): Uint8Array | undefined {
    const found = this.kept.find((one) => isSameSnapshot(one.header, header));
    return found?.content.slice(offset, offset + bytes);
  }

  /** Appends the chunk if its offset matches, and returns the number of bytes received so far. */
  receive(header: SnapshotHeader, offset: number, data: Uint8Array): number {
    if (this.incoming === undefined || !isSameSnapshot(this.incoming.header, header)) {
      this.incoming = { header, content: new Uint8Array(0), isWhole: false };
    }
    const { incoming } = this;
    if (offset === incoming.content.length) {
      const content = new Uint8Array(offset + data.length);
      content.set(incoming.content);
      content.set(data, offset);
      incoming.content = content;
    }
    return incoming.content.length;
  }

  /** Returns true if the snapshot is complete and valid. Discards a corrupt one, so that it is sent again. */
  isWhole(header: SnapshotHeader): boolean {
    const { incoming } = this;
    if (incoming === undefined || incoming.content.length < header.bytes) return false;
    incoming.isWhole = isGood(incoming);
    if (!incoming.isWhole) this.incoming = undefined;
    return incoming.isWhole;
  }

  /** Replaces all snapshots with the received one. */
  install(): SnapshotHeader {
    const { incoming } = this;
    if (!incoming?.isWhole) throw new Error("There is no received snapshot to install");
    this.incoming = undefined;
    this.kept = [incoming];
    return incoming.header;
  }

  crash(chance: Chance): void {
    const { incoming } = this;
    if (incoming !== undefined && !incoming.isWhole && chance.happens(0.5)) {
      incoming.content = incoming.content.slice(0, chance.below(incoming.content.length + 1));
    }
  }

  rotNewest(at: number): void {
    const [newest, ...rest] = this.kept;
    if (newest === undefined || newest.content.length === 0) return;
    const content = newest.content.slice();
    const place = at % content.length;
    content[place] = (content[place] as number) ^ 1;
    this.kept = [{ header: newest.header, content }, ...rest];
  }
}
