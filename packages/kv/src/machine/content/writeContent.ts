/**
 * Serializes and restores the state.
 *
 *   header      "QKV", format version (1 byte)
 *   frames      tag (1 byte), length (4 bytes), whole items
 *   end marker  a frame with tag 0 and the item count, which detects truncation
 *
 * Frames are produced on demand, each within a few milliseconds. Writing consumes the view, so that data that
 * has since been overwritten in the store can be freed early.
 */
import type { StoreState } from "../storeState.ts";
import { ContentWriter } from "./contentWriter.ts";
import { sections } from "./sections.ts";

export const header: Uint8Array = Uint8Array.of(0x51, 0x4b, 0x56, 1);
export const endTag = 0;

/** A frame ends with the item that reaches this size. Tests use smaller frames. */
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
