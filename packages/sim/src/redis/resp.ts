/** Reads and writes RESP2 and RESP3, the protocols of Redis. All text is latin1, so each byte is one character. */

/** The name of a command, and its arguments. */
export type Words = readonly string[];

export interface Value {
  /** The first byte, such as `-` for an error. */
  readonly type: string;
  /** The bytes of the whole value. */
  readonly raw: string;
  /** The content of a string, a number or an error. */
  readonly text: string;
  /** The elements of an array, a set or a push. A map alternates between keys and values. */
  readonly items: readonly Value[];
}

const bulkTypes = "$=!";
const aggregateTypes = "*~>%";

export function encode(words: Words): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;
}

/** A reply as RESP2 has it. A hash is a flat array of fields and values. */
export type RedisReply = string | number | null | RedisReply[];

export function replyOf({ items, raw, text, type }: Value): RedisReply {
  if (/^(_|[$*]-1)\r/.test(raw)) return null;
  if (aggregateTypes.includes(type)) return items.map(replyOf);
  return type === ":" ? Number(text) : toUtf8(text);
}

export function errorIn(values: readonly Value[]): Value | undefined {
  return values.map((each) => (each.type === "-" ? each : errorIn(each.items))).find(Boolean);
}

export function wordsOf({ items }: Value): Words {
  return items.map(({ text }) => text);
}

export function toUtf8(bytes: string): string {
  return Buffer.from(bytes, "latin1").toString();
}

/** If the value at `start` is incomplete, returns the length that `bytes` must at least have. */
function parse(bytes: string, start: number): Value | number {
  const lineEnd = bytes.indexOf("\r\n", start);
  if (lineEnd < 0) return bytes.length + 1;
  const type = bytes.charAt(start);
  const items: Value[] = [];
  let text = bytes.slice(start + 1, lineEnd);
  let end = lineEnd + 2;
  const size = Number(text);
  if (bulkTypes.includes(type) && size >= 0) {
    text = bytes.slice(end, end + size);
    end += size + 2;
  }
  while (aggregateTypes.includes(type) && items.length < (type === "%" ? 2 * size : size)) {
    const item = parse(bytes, end);
    if (typeof item === "number") return item;
    items.push(item);
    end += item.raw.length;
  }
  return end > bytes.length ? end : { type, raw: bytes.slice(start, end), text, items };
}

export class Decoder {
  #bytes = "";
  #needed = 1;

  /** False in the middle of a value. */
  get isEmpty(): boolean {
    return this.#bytes === "";
  }

  /** Returns the values that `bytes` complete. */
  push(bytes: Buffer): Value[] {
    const values: Value[] = [];
    this.#bytes += bytes.toString("latin1");
    while (this.#bytes.length >= this.#needed) {
      const next = parse(this.#bytes, 0);
      this.#needed = typeof next === "number" ? next : 1;
      if (typeof next === "number") break;
      values.push(next);
      this.#bytes = this.#bytes.slice(next.raw.length);
    }
    return values;
  }
}
