/**
 * The journal holds the small appends of the current generation, which the database does not have yet.
 *
 * An append is one synced write of two copies, to slots that no earlier append of its generation uses. Every write to
 * the superblock is a checkpoint: its batch moves the appends to the database, and its new generation frees the slots.
 * Recovery ignores a torn append, which is safe only because an append never changes the term or the vote.
 *
 * Each slot has its own header. Recovery can therefore continue after a corrupt slot, and cannot mistake a user's
 * value for an append.
 *
 *   0  checksum     CRC-32 of the remaining fields
 *   4  length       of the remaining fields; 0 in an empty slot
 *   8  generation   8 bytes
 *  16  sequence     8 bytes
 *  24  last         the index (8 bytes), term (8) and chain value (4) of the append's last entry
 *  44  part         1 byte: the number of this slot within its copy
 *  45  parts        1 byte: the number of slots in a copy
 *  46  entries      this part of the record
 */
import { crc32 } from "node:zlib";
import {
  asIndex,
  asTerm,
  type BatchOperation,
  type Slot,
  type SlotContents,
  type SlotFile,
} from "@quorate/raft";
import {
  decodeChecked,
  equalBytes,
  getUint32,
  getUint53,
  putChecksum,
  putUint32,
  putUint53,
} from "../bytes.ts";
import type { StateRecord } from "../stateRecord.ts";
import type { Ranges } from "./read.ts";
import { entryKey, maxRecordBytes, recordGroups } from "./records.ts";
import { firstJournalSlot, slotBytes, slotCount } from "./slots.ts";

/** A record of entries, and the fields of the state record after it was written. */
export interface Append extends Pick<StateRecord, "generation" | "sequence" | "last"> {
  readonly entries: Uint8Array;
}

const headerBytes = 46;
const partBytes = slotBytes - headerBytes;

/** Returns the number of slots for both copies of a record. */
function slotsFor(recordBytes: number): number {
  return 2 * Math.ceil(recordBytes / partBytes);
}

/**
 * Returns how many bytes of entries a generation may hold: 64 to 192 KiB. Appends wait for a checkpoint, so a larger
 * one would raise the tail latency. The members receive the same appends, so with equal limits they would all wait at
 * once. With different limits, the others usually form a majority.
 */
function capacityOf({ member, generation }: StateRecord): number {
  return 2 * maxRecordBytes + (crc32(`${member} ${generation}`) % (4 * maxRecordBytes));
}

/** Writes the appends of one generation, and keeps them in memory for reads and for the checkpoint. */
export class JournalWriter {
  readonly appends: Append[] = [];
  readonly #slots: SlotFile;
  #nextSlot: Slot = firstJournalSlot;
  #freeBytes: number;

  constructor(slots: SlotFile, checkpoint: StateRecord) {
    this.#freeBytes = capacityOf(checkpoint);
    this.#slots = slots;
  }

  hasRoomFor(recordBytes: number): boolean {
    if (recordBytes > this.#freeBytes) return false;
    return recordBytes <= maxRecordBytes && this.#nextSlot + slotsFor(recordBytes) <= slotCount;
  }

  /** Resolves when both copies are durable. */
  async write(append: Append): Promise<void> {
    await this.#slots.write(this.#nextSlot, encodeAppend(append));
    this.#nextSlot += slotsFor(append.entries.length);
    this.#freeBytes -= append.entries.length;
    // A small record is part of a pooled buffer, which it would keep in memory together with many network frames.
    this.appends.push({ ...append, entries: new Uint8Array(append.entries) });
  }

  /** Returns the appends in as few records as possible, because the database's cost is mostly per record. */
  merged(): Append[] {
    const groups = recordGroups(this.appends, ({ entries }) => entries.length);
    return Array.from(groups, (group) => ({
      ...group.at(-1)!,
      entries: Buffer.concat(group.map(({ entries }) => entries)),
    }));
  }
}

export function encodeAppend({ generation, sequence, last, entries }: Append): Uint8Array {
  const parts = slotsFor(entries.length) / 2;
  const bytes = new Uint8Array(2 * parts * slotBytes);
  for (let part = 0; part < parts; part += 1) {
    const content = entries.subarray(part * partBytes, (part + 1) * partBytes);
    const slot = bytes.subarray(part * slotBytes, part * slotBytes + headerBytes + content.length);
    putUint53(slot, 8, generation);
    putUint53(slot, 16, sequence);
    putUint53(slot, 24, last.index);
    putUint53(slot, 32, last.term);
    putUint32(slot, 40, last.chain);
    slot[44] = part;
    slot[45] = parts;
    slot.set(content, headerBytes);
    putChecksum(slot);
  }
  return bytes.copyWithin(parts * slotBytes, 0);
}

/** The content of one slot. Its `entries` are a part of the record. */
interface Part extends Append {
  readonly part: number;
  readonly parts: number;
}

export interface StoredJournal {
  /** The intact slots of all generations, except the empty ones. */
  readonly parts: readonly Part[];
  readonly corruptSlots: readonly Slot[];
  /** True if a torn append cannot explain the damage. */
  readonly isDestroyed: boolean;
}

export function decodeJournal(contents: SlotContents = []): StoredJournal {
  const parts: Part[] = [];
  const corruptSlots: Slot[] = [];
  for (let slot = firstJournalSlot; slot < contents.length; slot += 1) {
    const body = decodeChecked(contents[slot]!);
    if (body?.length === 0) continue;
    const part = body && decodePart(contents[slot]!.subarray(0, 8 + body.length));
    if (part === undefined) corruptSlots.push(slot);
    else parts.push(part);
  }
  const isTruncated = contents.at(-1)?.length !== slotBytes;
  return { parts, corruptSlots, isDestroyed: isTruncated || corruptSlots.length > slotsFor(maxRecordBytes) };
}

/** Returns undefined for other content with a valid checksum, such as a misdirected state record. */
function decodePart(slot: Uint8Array): Part | undefined {
  if (slot.length <= headerBytes) return undefined;
  const part = slot[44]!;
  const parts = slot[45]!;
  if (part >= parts || 2 * parts > slotsFor(maxRecordBytes)) return undefined;
  const index = asIndex(getUint53(slot, 24));
  const term = asTerm(getUint53(slot, 32));
  return {
    generation: getUint53(slot, 8),
    sequence: getUint53(slot, 16),
    last: { index, term, chain: getUint32(slot, 40) },
    part,
    parts,
    entries: slot.subarray(headerBytes),
  };
}

export interface Replay {
  /** The complete appends that follow the checkpoint without a gap. */
  readonly appends: readonly Append[];
  /** The latest state record. If the journal has lost an append, this record's log ends after `appends`. */
  readonly record: StateRecord;
}

/** Finds the appends that were written after `checkpoint`. */
export function replayJournal(journal: StoredJournal, checkpoint: StateRecord): Replay {
  const current = journal.parts.filter(({ generation }) => generation === checkpoint.generation);
  const appends: Append[] = [];
  let next = checkpoint.sequence + 1;
  for (; ; next += 1) {
    const append = assemble(current.filter(({ sequence }) => sequence === next));
    if (append === undefined) break;
    appends.push(append);
  }
  // Appends never overlap. Any part of a later one therefore proves that append `next` was durable, and not torn.
  const later = current.filter(({ sequence }) => sequence > next).sort((a, b) => a.sequence - b.sequence);
  const { sequence, last } = later.at(-1) ?? appends.at(-1) ?? checkpoint;
  return { appends, record: { ...checkpoint, sequence, last } };
}

/** Takes each part of an append from either copy. Returns undefined if a part is in neither. */
function assemble(found: readonly Part[]): Append | undefined {
  const [first] = found;
  const byNumber = new Map(
    found.toSorted((a, b) => a.part - b.part).map(({ part, entries }) => [part, entries]),
  );
  if (first === undefined || byNumber.size < first.parts) return undefined;
  return { ...first, entries: Buffer.concat([...byNumber.values()]) };
}

/** Returns the operations that store `appends` in the database. */
export function insertions(appends: readonly Append[]): BatchOperation[] {
  return appends.map(({ last, entries }) => ({ kind: "put", key: entryKey(last.index), value: entries }));
}

/** Returns a view of `batches` whose ranges include `appends`, without writing them. */
export function withAppends(batches: Ranges, appends: readonly Append[]): Ranges {
  const { compare } = Buffer;
  return {
    async range(from, to, limit) {
      const stored = await batches.range(from, to, limit);
      // The last key of a full result bounds the appends that can belong in it.
      const lastKey = stored[limit - 1]?.[0] ?? to;
      const added = appends
        .map(({ last, entries }) => [entryKey(last.index), entries] as const)
        .filter(([key]) => compare(from, key) <= 0 && compare(key, to) < 0 && compare(key, lastKey) <= 0)
        // Copy the records, so that a reader cannot change what the checkpoint will write.
        .map(([key, entries]) => [key, new Uint8Array(entries)] as const);
      if (added.length === 0) return stored;
      // The sort is stable, so an append replaces a stored record with the same key.
      return [...added, ...stored]
        .sort(([one], [other]) => compare(one, other))
        .filter(([key], at, all) => at === 0 || !equalBytes(key, all[at - 1]![0]))
        .slice(0, limit);
    },
  };
}
