/**
 * A synchronous version of `SnapshotStore`. A finished snapshot survives crashes, but a partly received one
 * may be truncated.
 */
import type { SnapshotHeader } from "@quorate/raft";
import type { DeterministicRandom } from "../world/chance.ts";
import { hashBytes } from "../world/mix.ts";

export interface KeptSnapshot {
  readonly header: SnapshotHeader;
  readonly content: Uint8Array;
}

interface Incoming {
  readonly header: SnapshotHeader;
  content: Uint8Array;
  /** True once the snapshot is verified and durable. */
  isIntact: boolean;
}

export function checksumOf(content: Uint8Array): number {
  return hashBytes(17, content) >>> 0;
}

export function isSameSnapshot(one: SnapshotHeader, other: SnapshotHeader): boolean {
  const { lastIncluded, bytes, checksum } = other;
  return one.lastIncluded.index === lastIncluded.index && one.bytes === bytes && one.checksum === checksum;
}

function isGood({ header, content }: KeptSnapshot): boolean {
  return content.length === header.bytes && checksumOf(content) === header.checksum;
}

export class CoreSnapshots {
  /** Newest first. */
  kept: readonly KeptSnapshot[] = [];
  private incoming: Incoming | undefined;

  /** The highest index up to which the log may be compacted. */
  get compactableTo(): SnapshotHeader["lastIncluded"]["index"] | undefined {
    return this.kept[1]?.header.lastIncluded.index;
  }

  /** Discards corrupt snapshots. */
  open(): void {
    this.kept = this.kept.filter(isGood);
  }

  keep(snapshot: KeptSnapshot): void {
    const older = this.kept.find(
      ({ header }) => header.lastIncluded.index < snapshot.header.lastIncluded.index,
    );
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
      this.incoming = { header, content: new Uint8Array(0), isIntact: false };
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
  isIntact(header: SnapshotHeader): boolean {
    const { incoming } = this;
    if (incoming === undefined || incoming.content.length < header.bytes) return false;
    incoming.isIntact = isGood(incoming);
    if (!incoming.isIntact) this.incoming = undefined;
    return incoming.isIntact;
  }

  /** Replaces all snapshots with the received one. */
  install(): SnapshotHeader {
    const { incoming } = this;
    if (!incoming?.isIntact) throw new Error("There is no received snapshot to install");
    this.incoming = undefined;
    this.kept = [incoming];
    return incoming.header;
  }

  crash(random: DeterministicRandom): void {
    const { incoming } = this;
    if (incoming !== undefined && !incoming.isIntact && random.happens(0.5)) {
      incoming.content = incoming.content.slice(0, random.below(incoming.content.length + 1));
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
