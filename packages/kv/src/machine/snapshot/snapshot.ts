/**
 * Serializes and restores the state.
 *
 *   header      "QKV" and the byte 10
 *   frames      tag (1 byte), length (4 bytes), whole records of one section
 *   end marker  a frame with tag 0 and the record count, which lets the reader detect truncation
 *
 * Frames are produced on demand, and producing one frame takes at most a few milliseconds. The input is a point-in-time
 * view of the store (see `viewOf`).
 */

import { ByteReader, ByteWriter, isBytes } from "@quorate/base/pure";
import type { StoreThresholds } from "../mvcc/thresholds.ts";
import { createStore, type StoreState } from "../state/store.ts";
import { check, malformed, type Restoration, type Section } from "./section.ts";
import { type SectionTable, sections } from "./sections.ts";

/** The header never changes. A later cluster version adds sections and fields instead. */
const header = Uint8Array.of(0x51, 0x4b, 0x56, 10);
const endTag = 0;
/** The section tag (1 byte) and the body length (4 bytes, big-endian). */
const frameHeaderBytes = 5;

/** A frame takes no more records once its body has reached this size. Tests use smaller frames. */
const frameBytes = 262_144;
/** A frame also ends at each multiple of this many records, because a small record can be costly to read or restore. */
const frameRecords = 2_048;

/** Stops the reader from buffering gigabytes if a frame length is corrupt. Valid frames are much smaller. */
const maxFrameBytes = 67_108_864;

export function writeContent(view: StoreState, bytesOfFrame: number = frameBytes): Iterable<Uint8Array> {
  return writeSections(Object.values(sections), view, bytesOfFrame);
}

/** Like `writeContent`, for content that leaves the cluster. */
export function writeBackup(view: StoreState): Iterable<Uint8Array> {
  const table = Object.values(sections).map((row) => (row.exported ? { ...row, stored: row.exported } : row));
  return writeSections(table, view, frameBytes);
}

function* writeSections(
  table: readonly Section<unknown>[],
  view: StoreState,
  bytesOfFrame: number,
): Iterable<Uint8Array> {
  yield header;
  const out = new ByteWriter(frameBytes);
  let records = 0;
  for (const { tag, record, list, stored } of table) {
    for (const item of (stored ?? list)(view)) {
      if (stored !== undefined && isBytes(item)) out.append(item);
      else record.write(out, item);
      records += 1;
      if (out.length >= bytesOfFrame || records % frameRecords === 0) yield flushFrame(tag, out);
    }
    if (out.length > 0) yield flushFrame(tag, out);
  }
  out.varint(records);
  yield flushFrame(endTag, out);
}

/** Returns a frame with a copy of what `body` holds, and empties `body`. */
function flushFrame(tag: number, body: ByteWriter): Uint8Array {
  const frame = new Uint8Array(frameHeaderBytes + body.length);
  frame[0] = tag;
  new DataView(frame.buffer).setUint32(1, body.length);
  frame.set(body.bytes.subarray(0, body.length), frameHeaderBytes);
  body.length = 0;
  return frame;
}

export interface ContentRestoration {
  /** Copies the next chunk, which may end at any byte. Throws if the content is malformed. */
  add(chunk: Uint8Array): void;
  /** Returns the restored state. Throws if the content is incomplete. */
  finish(): StoreState;
}

export function restoreContent(
  supportedVersion?: number,
  thresholds?: StoreThresholds,
  table: SectionTable = sections,
): ContentRestoration {
  const state = createStore(supportedVersion, thresholds);
  const queue = new ByteQueue();
  const readFrame = frameReader(state, Object.values(table));
  let stage: "heading" | "frames" | "ended" | "broken" = "heading";

  const take = (): boolean => {
    check(stage !== "ended", "data follows the end marker");
    if (stage === "heading") {
      const found = queue.take(header.length);
      if (found === undefined) return false;
      check(
        found.every((byte, at) => byte === header[at]),
        "the header is invalid",
      );
      stage = "frames";
      return true;
    }
    const frame = takeFrame(queue);
    if (frame === undefined) return false;
    readFrame(frame);
    if (frame.tag === endTag) stage = "ended";
    return true;
  };

  return {
    add(chunk) {
      check(stage !== "broken", "an earlier chunk was invalid");
      queue.add(chunk);
      try {
        while (queue.length > 0 && take()) {}
      } catch (error) {
        stage = "broken";
        throw error;
      }
    },
    finish() {
      check(stage === "ended", "it is truncated");
      return state;
    },
  };
}

interface Frame {
  readonly tag: number;
  readonly body: ByteReader;
}

function takeFrame(queue: ByteQueue): Frame | undefined {
  const header = queue.peek(frameHeaderBytes);
  if (header === undefined) return undefined;
  const [tag = 0, a = 0, b = 0, c = 0, d = 0] = header;
  const length = a * 0x100_0000 + b * 0x1_0000 + c * 0x100 + d;
  if (length > maxFrameBytes) throw malformed(`a frame is too large (${length} bytes)`);
  const frame = queue.take(frameHeaderBytes + length);
  return frame && { tag, body: new ByteReader(frame.subarray(frameHeaderBytes)) };
}

/**
 * Returns a function that restores each frame into `state`. The sections must arrive in the order of the table, because
 * the checks of a section rely on the earlier sections being complete and final.
 */
function frameReader(state: StoreState, table: readonly Section<unknown>[]): (frame: Frame) => void {
  let current = -1;
  let restoration: Restoration<unknown> | undefined;
  let records = 0;
  return ({ tag, body }) => {
    if (tag === endTag) {
      check(body.varint("count") === records && body.problem === undefined, "records are missing");
      return restoration?.end?.();
    }
    const ordinal = table.findIndex((section) => section.tag === tag);
    const section = table[ordinal];
    check(section !== undefined, `section ${tag} is unknown and may require a later version`);
    check(ordinal >= current, `section ${tag} is out of order`);
    if (restoration === undefined || ordinal > current) {
      restoration?.end?.();
      restoration = section.restore(state);
      current = ordinal;
    }
    for (; !body.isAtEnd; records += 1) {
      const item = section.record.read(body, "record");
      if (body.problem !== undefined) throw malformed(`in section ${tag}, ${body.problem}`);
      restoration.add(item);
    }
  };
}

/** Never overwrites what it has returned, because a record may borrow those bytes. */
class ByteQueue {
  #bytes: Uint8Array = new Uint8Array(0);
  #from = 0;

  get length(): number {
    return this.#bytes.length - this.#from;
  }

  add(chunk: Uint8Array): void {
    const joined = new Uint8Array(this.length + chunk.length);
    joined.set(this.#bytes.subarray(this.#from), 0);
    joined.set(chunk, this.length);
    this.#bytes = joined;
    this.#from = 0;
  }

  /** Returns undefined if fewer than `length` bytes are buffered. */
  peek(length: number): Uint8Array | undefined {
    return length > this.length ? undefined : this.#bytes.subarray(this.#from, this.#from + length);
  }

  take(length: number): Uint8Array | undefined {
    const taken = this.peek(length);
    if (taken !== undefined) this.#from += length;
    return taken;
  }
}
