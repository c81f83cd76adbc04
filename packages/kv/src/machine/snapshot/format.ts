/**
 * The building blocks of a snapshot: sections, frames and values. Integers and byte strings are encoded as in
 * commands.
 */
import { unreachable } from "@quorate/base/pure";
import {
  type ByteReader,
  type Format,
  maxRequestBytes,
  textOfByteString,
  utf8ByteString,
  writeByteString,
} from "@quorate/protocol";
import type { StoreState } from "../state.ts";

/** The section tag (1 byte) and the body length (4 bytes, big-endian). */
export const frameHeaderBytes = 5;

/** Snapshots store each item as its index in this list, so add new items only at the end. */
export const valueKinds = [
  "nothing",
  "false",
  "true",
  "count",
  "number",
  "text",
  "units",
  "bytes",
  "list",
] as const;

export type ValueKind = (typeof valueKinds)[number];

export class ContentWriter {
  private bytes: Uint8Array = new Uint8Array(0x1_4000);
  private at: number = frameHeaderBytes;

  /** The size of the current frame's body in bytes. */
  get length(): number {
    return this.at - frameHeaderBytes;
  }

  /** Returns a copy of the current frame and starts a new one. */
  takeFrame(tag: number): Uint8Array {
    const { length } = this;
    const frame = new Uint8Array(this.at);
    frame.set(this.bytes.subarray(0, this.at));
    frame[0] = tag;
    for (let at = 1; at < frameHeaderBytes; at += 1) {
      frame[at] = length >>> (8 * (frameHeaderBytes - 1 - at));
    }
    this.at = frameHeaderBytes;
    return frame;
  }

  byte(value: number): void {
    this.reserve(1);
    this.bytes[this.at] = value;
    this.at += 1;
  }

  /** Writes an integer from 0 to 2^53 - 1. */
  varint(value: number): void {
    this.reserve(8);
    let rest = value;
    while (rest >= 0x80) {
      this.bytes[this.at] = (rest % 0x80) | 0x80;
      this.at += 1;
      rest = Math.floor(rest / 0x80);
    }
    this.bytes[this.at] = rest;
    this.at += 1;
  }

  byteString(value: string): void {
    this.varint(value.length);
    this.reserve(value.length);
    writeByteString(this.bytes, this.at, value);
    this.at += value.length;
  }

  run(value: Uint8Array): void {
    this.varint(value.length);
    this.reserve(value.length);
    this.bytes.set(value, this.at);
    this.at += value.length;
  }

  /** Writes a wire value: undefined, a boolean, a number, a string, bytes, or an array of these. */
  value(value: unknown): void {
    if (value === undefined || value === null) this.kind("nothing");
    else if (typeof value === "boolean") this.kind(value ? "true" : "false");
    else if (typeof value === "number") this.number(value);
    else if (typeof value === "string") this.text(value);
    else if (value instanceof Uint8Array) {
      this.kind("bytes");
      this.run(value);
    } else if (Array.isArray(value)) {
      this.kind("list");
      this.varint(value.length);
      for (const each of value as readonly unknown[]) this.value(each);
    } else throw new TypeError(`Cannot write a value of type ${typeof value} to a snapshot.`);
  }

  private kind(kind: ValueKind): void {
    this.byte(valueKinds.indexOf(kind));
  }

  private number(value: number): void {
    if (Number.isSafeInteger(value) && value >= 0 && !Object.is(value, -0)) {
      this.kind("count");
      this.varint(value);
    } else {
      this.kind("number");
      this.byteString(Object.is(value, -0) ? "-0" : String(value));
    }
  }

  /** Writes UTF-8, or UTF-16 code units if the string is not well-formed Unicode. */
  text(value: string): void {
    const encoded = utf8ByteString(value);
    if (encoded !== undefined) {
      this.kind("text");
      this.byteString(encoded);
      return;
    }
    this.kind("units");
    this.varint(value.length);
    for (let at = 0; at < value.length; at += 1) this.varint(value.charCodeAt(at));
  }

  private reserve(length: number): void {
    const needed = this.at + length;
    if (needed <= this.bytes.length) return;
    const larger = new Uint8Array(Math.max(needed, 2 * this.bytes.length));
    larger.set(this.bytes.subarray(0, this.at));
    this.bytes = larger;
  }
}

/**
 * A snapshot has one section for each kind of state. To add a section, add a field to `StoreState`, implement a
 * `StateSection`, and list it in `sections`.
 *
 * A tag never changes its meaning. If the item format changes, use a new tag and keep the code that reads the old tag.
 * A section without items is omitted. If a snapshot lacks a section, for example because an older release wrote the
 * snapshot, that part of the state is restored as empty.
 */
export interface StateSection {
  /** A unique number from 1 to 255. */
  readonly tag: number;
  /** A human-readable name. */
  readonly name: string;
  /**
   * Writes the items and yields after each one. The caller may end the current frame at any yield. An item must not
   * exceed a few megabytes, so split an unbounded list into several items. This method may remove items from the view
   * as it writes them.
   */
  write(view: StoreState, out: ContentWriter): Iterable<void>;
  /** Starts restoring this section into `state`. The earlier sections have already been restored into `state`. */
  restore(state: StoreState): SectionRestoration;
}

export interface SectionRestoration {
  /** Reads one item into the state. If the data is invalid, calls `input.fail` or throws. */
  item(input: ByteReader): void;
  /** Called after the last item. */
  end(): void;
}

/** Snapshots store each item as its index in this list, so add new items only at the end. */
export const formats: readonly Format[] = ["bytes", "text", "json"];

/** The nesting limit for arrays. Stored results use four levels. */
const maxDepth = 8;
const maxBytes: number = 16 * maxRequestBytes;

/** Reads a value written by `ContentWriter.value`. If `input.problem` is set afterwards, discard the result. */
export function readValue(input: ByteReader, depth = 0): unknown {
  const kind = valueKinds[input.byte("value")];
  if (kind === undefined || depth > maxDepth) {
    input.fail("a value has an unknown type or is nested too deeply");
    return undefined;
  }
  return readKind(input, kind, depth);
}

function readKind(input: ByteReader, kind: ValueKind, depth: number): unknown {
  switch (kind) {
    case "nothing":
      return undefined;
    case "false":
      return false;
    case "true":
      return true;
    case "count":
      return input.varint("count");
    case "number":
      return Number(input.byteString("number", 32));
    case "text":
      return textOfByteString(input.byteString("text", maxBytes));
    case "units":
      return String.fromCharCode(...readList(input, () => input.varint("unit")));
    case "bytes":
      return input.run("bytes", maxBytes);
    case "list":
      return readList(input, () => readValue(input, depth + 1));
    default:
      return unreachable(kind);
  }
}

/** Stops at the first error, so that a corrupt length cannot cause a long loop. */
function readList<Item>(input: ByteReader, read: () => Item): Item[] {
  const length = input.varint("list length");
  const items: Item[] = [];
  while (items.length < length && input.problem === undefined) items.push(read());
  return items;
}
