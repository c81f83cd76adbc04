/**
 * Serializes and restores the state.
 *
 *   header      "QKV", format version (1 byte)
 *   frames      tag (1 byte), length (4 bytes), whole items
 *   end marker  a frame with tag 0 and the item count, which lets the reader detect truncation
 *
 * Frames are produced on demand, and producing one frame takes at most a few milliseconds. The input is a point-in-time
 * view of the store (see `viewOf`). Each key-value pair is removed from the view once the pair is written, so that old
 * data can be freed early. Because of this removal, a view can be serialized only once.
 */

import { ByteReader } from "@quorate/protocol";
import { machinesSection } from "../hosted/section.ts";
import { createStore, type StoreState } from "../state.ts";
import { keyAccountsSection, ownersSection, rolesSection, usersSection } from "./accessSections.ts";
import { ContentWriter, frameHeaderBytes, type SectionRestoration, type StateSection } from "./format.ts";
import {
  acquisitionsSection,
  attachmentsSection,
  delayOwnersSection,
  graceSection,
  idleTimesSection,
  leasesSection,
  pastGrantsSection,
  timersSection,
} from "./leaseSections.ts";
import {
  aliasesSection,
  compactRevisionSection,
  etcdUrlsSection,
  historySection,
  keyClockSection,
  keyTimersSection,
  limitsSection,
  oldestRevisionSection,
  pairsSection,
  responsesSection,
  revisionSection,
  sessionsSection,
  versionSection,
} from "./storeSections.ts";

export const header: Uint8Array = Uint8Array.of(0x51, 0x4b, 0x56, 1);
export const endTag = 0;

/** A frame takes no more items once its body has reached this size. Tests use smaller frames. */
export const frameBytes = 65_536;

export function* writeContent(view: StoreState, bytesOfFrame: number = frameBytes): Iterable<Uint8Array> {
  yield header;
  const out = new ContentWriter();
  let items = 0;
  for (const section of sections) {
    for (const _ of section.write(view, out)) {
      items += 1;
      if (out.length >= bytesOfFrame) yield out.takeFrame(section.tag);
    }
    if (out.length > 0) yield out.takeFrame(section.tag);
  }
  out.varint(items);
  yield out.takeFrame(endTag);
}

/** All sections, in the order in which they are written. */
const sections: readonly StateSection[] = [
  versionSection,
  revisionSection,
  rolesSection,
  usersSection,
  pairsSection,
  keyClockSection,
  keyTimersSection,
  sessionsSection,
  ownersSection,
  keyAccountsSection,
  aliasesSection,
  responsesSection,
  idleTimesSection,
  attachmentsSection,
  leasesSection,
  delayOwnersSection,
  acquisitionsSection,
  limitsSection,
  oldestRevisionSection,
  historySection,
  pastGrantsSection,
  compactRevisionSection,
  etcdUrlsSection,
  graceSection,
  machinesSection,
  timersSection,
];

/** Stops the reader from buffering gigabytes if a frame length is corrupt. Valid frames are much smaller. */
const maxFrameBytes = 67_108_864;

export interface ContentRestoration {
  /** Copies the next chunk, which may end at any byte. Throws if the content is malformed. */
  add(chunk: Uint8Array): void;
  /** Returns the restored state. Throws if the content is incomplete. */
  finish(): StoreState;
}

const byTag: ReadonlyMap<number, StateSection> = new Map(sections.map((section) => [section.tag, section]));

export function restoreContent(supportedVersion?: number): ContentRestoration {
  const state = createStore(supportedVersion);
  const queue = new ByteQueue();
  const opened = new Map<number, SectionRestoration>();
  let items = 0;
  let stage: "heading" | "frames" | "ended" | "broken" = "heading";

  const take = (): boolean => {
    if (stage === "ended") throw malformed("data follows the end marker");
    if (stage === "heading") {
      const found = queue.take(header.length);
      if (found === undefined) return false;
      if (found.some((byte, at) => byte !== header[at]))
        throw malformed("the header is invalid or has a later version");
      stage = "frames";
      return true;
    }
    const frame = takeFrame(queue);
    if (frame === undefined) return false;
    if (frame.tag === endTag) {
      if (frame.body.varint("count") !== items) frame.body.fail("items are missing");
      stage = "ended";
    } else {
      items += readItems(frame, sectionOf(opened, frame.tag, state));
    }
    if (frame.body.problem !== undefined) throw malformed(frame.body.problem);
    return true;
  };

  return {
    add(chunk) {
      if (stage === "broken") throw malformed("an earlier chunk was invalid");
      queue.add(chunk);
      try {
        while (queue.length > 0 && take()) {}
      } catch (error) {
        stage = "broken";
        throw error;
      }
    },
    finish() {
      if (stage !== "ended") throw malformed("it is truncated");
      for (const section of opened.values()) section.end();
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

function sectionOf(
  opened: Map<number, SectionRestoration>,
  tag: number,
  state: StoreState,
): SectionRestoration {
  const before = opened.get(tag);
  if (before !== undefined) return before;
  const section = byTag.get(tag);
  if (section === undefined) throw malformed(`section ${tag} is unknown and may require a later version`);
  for (const earlier of opened.values()) earlier.end();
  const restoration = section.restore(state);
  opened.set(tag, restoration);
  return restoration;
}

/** Returns the number of items read. */
function readItems({ body }: Frame, section: SectionRestoration): number {
  let items = 0;
  while (!body.isAtEnd && body.problem === undefined) {
    section.item(body);
    items += 1;
  }
  return items;
}

class ByteQueue {
  private bytes: Uint8Array = new Uint8Array(0);
  private from = 0;

  get length(): number {
    return this.bytes.length - this.from;
  }

  add(chunk: Uint8Array): void {
    const joined = new Uint8Array(this.length + chunk.length);
    joined.set(this.bytes.subarray(this.from), 0);
    joined.set(chunk, this.length);
    this.bytes = joined;
    this.from = 0;
  }

  /** Returns undefined if fewer than `length` bytes are buffered. */
  peek(length: number): Uint8Array | undefined {
    return length > this.length ? undefined : this.bytes.subarray(this.from, this.from + length);
  }

  take(length: number): Uint8Array | undefined {
    const taken = this.peek(length);
    if (taken !== undefined) this.from += length;
    return taken;
  }
}

function malformed(what: string): Error {
  return new Error(`The content of the snapshot is malformed: ${what}.`);
}
