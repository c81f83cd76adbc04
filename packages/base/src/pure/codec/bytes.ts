/**
 * The byte back end of the codec, for log entries and snapshots.
 *
 * A varint encodes an integer up to 2^53 - 1 in little-endian base 128, using as few bytes as possible. A string or a
 * byte array is a length followed by its content. Text has one varint per UTF-16 code unit, so a lone surrogate
 * survives.
 */
import type { Field, Sink, Source } from "./field.ts";

/** Does not validate `value`. */
export function toBytes<Value>(field: Field<Value>, value: Value): Uint8Array {
  const counter = new ByteCounter();
  field.write(counter, value);
  const writer = new ByteWriter(counter.length);
  field.write(writer, value);
  return writer.bytes;
}

/** Returns undefined unless `bytes` holds exactly one valid value. */
export function fromBytes<Value>(field: Field<Value>, bytes: Uint8Array): Value | undefined {
  const reader = new ByteReader(bytes);
  const value = field.read(reader, "value");
  reader.end();
  return reader.problem === undefined ? value : undefined;
}

export class ByteCounter implements Sink {
  length = 0;

  byte(): void {
    this.length += 1;
  }

  varint(value: number): void {
    this.length += 1;
    for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) this.length += 1;
  }

  byteString(value: string): void {
    this.varint(value.length);
    this.length += value.length;
  }

  text(value: string): void {
    writeCodeUnits(this, value);
  }

  run(value: Uint8Array): void {
    this.varint(value.length);
    this.length += value.length;
  }
}

/** Writes into a buffer that grows as needed. If `capacity` is the exact size, `bytes` is the result, with no copy. */
export class ByteWriter implements Sink {
  bytes: Uint8Array;
  /** The number of bytes written. Lower it to reuse the buffer. */
  length = 0;

  constructor(capacity: number, allocate?: (length: number) => Uint8Array) {
    this.bytes = allocate?.(capacity) ?? new Uint8Array(capacity);
  }

  byte(value: number): void {
    const at = this.#reserve(1);
    this.bytes[at] = value;
  }

  varint(value: number): void {
    let rest = value;
    while (rest >= 0x80) {
      this.byte((rest % 0x80) | 0x80);
      rest = Math.floor(rest / 0x80);
    }
    this.byte(rest);
  }

  byteString(value: string): void {
    this.varint(value.length);
    const at = this.#reserve(value.length);
    writeByteString(this.bytes, at, value);
  }

  text(value: string): void {
    writeCodeUnits(this, value);
  }

  run(value: Uint8Array): void {
    this.varint(value.length);
    this.append(value);
  }

  /** Writes bytes without their length. */
  append(value: Uint8Array): void {
    const at = this.#reserve(value.length);
    this.bytes.set(value, at);
  }

  /** Returns the offset of `count` new bytes. It may replace `bytes`. */
  #reserve(count: number): number {
    const at = this.length;
    this.length += count;
    if (this.length > this.bytes.length) {
      const larger = new Uint8Array(2 * this.length);
      larger.set(this.bytes);
      this.bytes = larger;
    }
    return at;
  }
}

/** Implements `Sink.text` for a sink of bytes. */
function writeCodeUnits(sink: Sink, text: string): void {
  sink.varint(text.length);
  for (let at = 0; at < text.length; at += 1) sink.varint(text.charCodeAt(at));
}

export class ByteReader implements Source {
  problem: string | undefined;
  version = 1;
  readonly #bytes: Uint8Array;
  #at: number;

  constructor(bytes: Uint8Array, from: number = 0) {
    this.#bytes = bytes;
    this.#at = from;
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length;
  }

  fail(problem: string): void {
    this.problem ??= problem;
  }

  byte(name: string): number {
    const value = this.#bytes[this.#at];
    if (value === undefined || this.problem !== undefined) {
      this.fail(`it ends before its ${name}`);
      return 0;
    }
    this.#at += 1;
    return value;
  }

  varint(name: string): number {
    let value = 0;
    let unit = 1;
    for (let length = 1; length <= 8; length += 1) {
      const next = this.byte(name);
      value += (next & 0x7f) * unit;
      unit *= 0x80;
      if (next >= 0x80) continue;
      if (next === 0 && length > 1) this.fail(`its ${name} is not minimally encoded`);
      else if (value <= Number.MAX_SAFE_INTEGER) return value;
      break;
    }
    this.fail(`its ${name} is above 2^53 - 1`);
    return 0;
  }

  byteString(name: string, maxLength: number): string {
    const from = this.#runStart(name, maxLength);
    return byteStringOf(this.#bytes, from, this.#at);
  }

  text(name: string, maxLength: number): string {
    const length = this.varint(name);
    if (length > maxLength) this.fail(`its ${name} is longer than ${maxLength} characters`);
    let text = "";
    while (text.length < length && this.problem === undefined) {
      const unit = this.varint(name);
      if (unit > 0xffff) this.fail(`its ${name} is not text`);
      text += String.fromCharCode(unit);
    }
    return text;
  }

  view(name: string, maxLength: number): Uint8Array {
    const from = this.#runStart(name, maxLength);
    return this.#bytes.subarray(from, this.#at);
  }

  end(): void {
    if (this.#at < this.#bytes.length) this.fail("it has trailing bytes");
  }

  /** Skips a length-prefixed byte array and returns its start offset. After an error, the array is empty. */
  #runStart(name: string, maxLength: number): number {
    const length = this.varint(name);
    const from = this.#at;
    if (length > maxLength) this.fail(`its ${name} is longer than ${maxLength} bytes`);
    else if (length > this.#bytes.length - from) this.fail(`it ends before its ${name}`);
    if (this.problem === undefined) this.#at = from + length;
    return from;
  }
}

/** The only Node.js API that pure code uses. It converts a long string several times faster than a loop. */
declare const Buffer: {
  from(
    buffer: ArrayBufferLike,
    offset: number,
    length: number,
  ): { toString(encoding: "latin1"): string; write(text: string, encoding: "latin1"): number };
};

/** Up to this length, a loop is faster than a call of `Buffer`. */
const maxLoopBytes = 64;

/** Copies the bytes from `from` up to, but excluding, `to` into a byte string. */
export function byteStringOf(bytes: Uint8Array, from: number = 0, to: number = bytes.length): string {
  if (to - from > maxLoopBytes) {
    return Buffer.from(bytes.buffer, bytes.byteOffset + from, to - from).toString("latin1");
  }
  // V8 converts a plain array to arguments much faster than a typed array.
  const units = new Array<number>(to - from);
  for (let n = 0; n < units.length; n += 1) units[n] = bytes[from + n] as number;
  return String.fromCharCode.apply(null, units);
}

/** `value` must fit into `target`. */
export function writeByteString(target: Uint8Array, at: number, value: string): void {
  const { length } = value;
  if (length > maxLoopBytes) {
    Buffer.from(target.buffer, target.byteOffset + at, length).write(value, "latin1");
  } else {
    for (let n = 0; n < length; n += 1) target[at + n] = value.charCodeAt(n);
  }
}
