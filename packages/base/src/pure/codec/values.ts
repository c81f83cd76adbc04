/**
 * The back end of the codec for messages. A message is one flat array of numbers, strings and byte arrays, which the
 * transport packs with MessagePack. Nested tables add no nested arrays, so a message never reaches the depth limit of a
 * frame.
 *
 * Byte strings are sent as strings. ASCII keys, the common case, need no conversion. Each byte of 0x80 or above takes
 * two bytes on the wire. Sending keys as byte arrays instead would cost an allocation and a conversion for every key.
 */
import { isBytes, localBytes } from "../values.ts";
import { type Field, failAsUnknown, isByteString, type Sink, type Source } from "./field.ts";

/**
 * A `tolerant` message also holds the length of each struct, so that its reader can skip properties that it does not
 * know. The reader of a `strict` message rejects them.
 */
type Strictness = "strict" | "tolerant";

/** Does not validate `value`. The result refers to the byte arrays of `value`. */
export function toValues<Value>(
  field: Field<Value>,
  value: Value,
  strictness: Strictness = "strict",
): unknown[] {
  const writer = strictness === "strict" ? new ValueWriter() : new TolerantWriter();
  field.write(writer, value);
  return writer.values;
}

/** Returns undefined unless `values`, which is untrusted, is an array that holds exactly one valid value. */
export function fromValues<Value>(field: Field<Value>, values: unknown): Value | undefined {
  if (!Array.isArray(values)) return undefined;
  const reader = new ValueReader(values);
  const value = field.read(reader, "value");
  return reader.problem === undefined && reader.at === values.length ? value : undefined;
}

/** A message of which only the id could be read. */
export interface Undecoded {
  readonly id: number;
  readonly problem: string;
  /** True if a later release may understand the message. */
  readonly isUnknown: boolean;
}

/** Decodes an array of messages that each start with an id. Returns undefined if the frame has another shape. */
export function fromFrame<Value>(
  field: Field<Value>,
  frame: unknown,
  strictness: Strictness,
): (Value | Undecoded)[] | undefined {
  if (!Array.isArray(frame)) return undefined;
  const messages: (Value | Undecoded)[] = [];
  for (const values of frame as readonly unknown[]) {
    if (!Array.isArray(values) || !Number.isSafeInteger(values[0]) || values[0] < 0) return undefined;
    const reader = strictness === "strict" ? new ValueReader(values) : new TolerantReader(values);
    const message = field.read(reader, "value");
    if (strictness === "strict" && reader.at !== values.length) {
      failAsUnknown(reader, "it has an unknown field");
    }
    const { problem, version } = reader;
    messages.push(
      problem === undefined ? message : { id: values[0], problem, isUnknown: version === Infinity },
    );
  }
  return messages;
}

/** The most that MessagePack needs for a number, or for the header of a string or a byte array. */
const valueBytes = 9;

/** Estimates the size of a message without encoding it. */
export function estimateBytes<Value>(field: Field<Value>, value: Value): number {
  let bytes = 0;
  const number = (): void => {
    bytes += valueBytes;
  };
  const content = ({ length }: { readonly length: number }): void => {
    bytes += valueBytes + length;
  };
  field.write({ byte: number, varint: number, byteString: content, text: content, run: content }, value);
  return bytes;
}

class ValueWriter implements Sink {
  readonly values: unknown[] = [];

  byte(value: number): void {
    this.values.push(value);
  }

  varint(value: number): void {
    this.values.push(value);
  }

  byteString(value: string): void {
    this.values.push(value);
  }

  text(value: string): void {
    this.values.push(value);
  }

  run(value: Uint8Array): void {
    // msgpackr would encode the bytes of another realm as a map.
    this.values.push(localBytes(value));
  }
}

class TolerantWriter extends ValueWriter {
  enter(): number {
    return this.values.push(0);
  }

  leave(start: number): void {
    this.values[start - 1] = this.values.length - start;
  }
}

class ValueReader implements Source {
  problem: string | undefined;
  version = 1;
  at = 0;
  protected readonly values: readonly unknown[];

  constructor(values: readonly unknown[]) {
    this.values = values;
  }

  fail(problem: string): void {
    this.problem ??= problem;
  }

  byte(name: string): number {
    const value = this.varint(name);
    return value <= 0xff ? value : this.#reject(name, 0);
  }

  varint(name: string): number {
    const value = this.values[this.at++];
    // MessagePack can carry -0, which `Math.abs` turns into 0.
    const isValid = typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
    return isValid ? Math.abs(value) : this.#reject(name, 0);
  }

  byteString(name: string, maxLength: number): string {
    const value = this.text(name, maxLength);
    return isByteString(value) ? value : this.#reject(name, "");
  }

  text(name: string, maxLength: number): string {
    const value = this.values[this.at++];
    return typeof value === "string" && value.length <= maxLength ? value : this.#reject(name, "");
  }

  view(name: string, maxLength: number): Uint8Array {
    const value = this.values[this.at++];
    const isValid = isBytes(value) && value.length <= maxLength;
    return isValid ? value : this.#reject(name, new Uint8Array(0));
  }

  #reject<Value>(name: string, placeholder: Value): Value {
    this.fail(`its ${name} is missing, too large or of the wrong type`);
    return placeholder;
  }
}

class TolerantReader extends ValueReader {
  enter(): number {
    return this.varint("length") + this.at;
  }

  leave(end: number): void {
    if (end < this.at || end > this.values.length) this.fail("the length of a structure is wrong");
    else this.at = end;
  }
}
