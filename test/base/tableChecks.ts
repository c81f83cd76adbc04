/** Checks that apply to any table. The values come from the table itself, so a new kind or field is covered at once. */
import { type Field, fromBytes, fromValues, type Source, toBytes, toValues } from "@quorate/base/pure";
import { pack } from "@quorate/transport/links";
import { expect } from "vitest";
import { unpack } from "../../packages/transport/src/codec/msgpack.ts";

const integers = [
  0,
  0,
  1,
  1,
  1,
  2,
  2,
  3,
  5,
  6,
  8,
  16,
  64,
  127,
  300,
  70_000,
  2 ** 32,
  Number.MAX_SAFE_INTEGER,
];
/** A value that needs more draws than this has a long list. It is abandoned, because it would make the tests slow. */
const maxDraws = 80;

/** Returns the values that the field with this name should usually have. */
export type Hints = (name: string, isFirstNumber?: boolean) => readonly unknown[];

/** A source that invents its input from `tape`, a list of random numbers which it extends as needed. */
class RandomSource implements Source {
  problem: string | undefined;
  version = 1;
  draws = 0;
  readonly #tape: number[];
  readonly #random: () => number;
  readonly #hints: Hints;
  readonly #numbers = new Set<string>();

  constructor(tape: number[], random: () => number, hints: Hints = () => []) {
    this.#hints = hints;
    this.#tape = tape;
    this.#random = random;
  }

  fail(problem: string): void {
    this.problem ??= problem;
  }

  byte(): number {
    const drawn = this.#draw(120);
    return drawn < 40 ? drawn : drawn % (drawn < 80 ? 8 : 2);
  }

  varint(name: string): number {
    // An arbitrary small integer is an arbitrary set of optional properties.
    if (name === "flags") {
      // Most structs have none, so half of the sets are empty.
      const drawn = this.#draw(4_096);
      return drawn < 2_048 ? 0 : drawn % 2 ** ((drawn >> 8) - 7);
    }
    const hints = this.#hints(name, !this.#numbers.has(name)).filter((hint) => typeof hint === "number");
    this.#numbers.add(name);
    return this.#usually(hints) ?? (integers[this.#draw(integers.length)] as number);
  }

  byteString(name: string, maxLength: number): string {
    const hints = this.#hints(name).filter((hint) => typeof hint === "string");
    return this.#usually(hints)?.slice(0, maxLength) ?? this.#repeat("abc\u00ff", maxLength);
  }

  text(_name: string, maxLength: number): string {
    return this.#repeat("a\u00e9\u4e16", maxLength);
  }

  view(_name: string, maxLength: number): Uint8Array {
    return new Uint8Array(this.#repeat("a", maxLength).length).fill(0xfe);
  }

  #usually<Value>(hints: readonly Value[]): Value | undefined {
    return hints.length === 0 ? undefined : hints[Math.floor(this.#draw(8 * hints.length) / 7)];
  }

  #repeat(characters: string, maxLength: number): string {
    const drawn = this.#draw(4 * characters.length);
    const length = [0, 1, 2, 32][drawn % 4] as number;
    return characters.charAt(Math.floor(drawn / 4)).repeat(Math.min(length, maxLength));
  }

  #draw(choices: number): number {
    if (this.draws === maxDraws) this.fail("too long");
    if (this.problem !== undefined) return 0;
    if (this.draws === this.#tape.length) this.#tape.push(this.#random());
    return Math.floor((this.#tape[this.draws++] as number) * choices);
  }
}

/** Returns `count` values that `field` accepts. If the field rejects its input, the latest draws are repeated. */
export function samplesOf<Value>(
  field: Pick<Field<Value>, "read">,
  count: number,
  firstSeed = 1,
  hints?: Hints,
): Value[] {
  let seed = firstSeed;
  const random = (): number => {
    seed = (seed * 48_271) % 0x7fffffff;
    return seed / 0x7fffffff;
  };
  const samples: Value[] = [];
  let tape: number[] = [];
  for (let attempts = 0; samples.length < count; attempts += 1) {
    if (attempts > 5_000 * count) throw new Error("The field rejects almost every value.");
    const source = new RandomSource(tape, random, hints);
    const value = field.read(source, "value");
    if (source.problem === undefined) samples.push(value);
    const undone = random() < 0.9 ? 1 : Math.ceil(random() ** 3 * source.draws);
    // A hint that cannot work, such as the count of a long list, may be far back on the tape.
    const startsOver =
      source.problem === undefined ||
      (hints !== undefined && (source.draws === maxDraws || attempts % 200 === 199));
    tape = startsOver ? [] : tape.slice(0, source.draws - undone);
  }
  return samples;
}

const hostileValues: readonly unknown[] = [
  -1,
  0,
  1,
  2,
  0.5,
  255,
  256,
  2 ** 31,
  2 ** 53 - 1,
  2 ** 53,
  Number.NaN,
  1n,
  "",
  "\u0100",
  "k".repeat(5_000),
  new Uint8Array(1),
  null,
  undefined,
  true,
  [],
  {},
];
const hostileBytes = [0, 1, 2, 0x7f, 0x80, 0xff];

/** Checks that `value` survives both back ends. */
export function expectRoundTrip<Value>(field: Field<Value>, value: Value): void {
  expect(field.validate(value, "value")).toBeUndefined();
  expect(fromBytes(field, toBytes(field, value))).toEqual(value);
  // msgpackr returns a `Buffer`, which does not equal a `Uint8Array`.
  const received = unpack(pack(toValues(field, value))) as readonly unknown[];
  const values = received.map((item) => (item instanceof Uint8Array ? new Uint8Array(item) : item));
  expect(fromValues(field, values)).toEqual(value);
}

/**
 * Damages each position in both encodings of `value`. The decoder must not throw. It must either reject the input, or
 * return a valid value that has exactly this encoding. Returns the inputs for which it does neither.
 */
export function wronglyAccepted<Value>(field: Field<Value>, value: Value): unknown[] {
  const wrong: unknown[] = [];
  const check = <Item>(
    valid: readonly Item[],
    hostile: readonly Item[],
    decode: (input: Item[]) => Value | undefined,
    encode: (decoded: Value) => Item[],
  ): void => {
    for (let at = 0; at <= valid.length; at += 1) {
      const replaced = hostile.map((item) => valid.toSpliced(at, 1, item));
      for (const input of [valid.slice(0, at), valid.toSpliced(at, 1), ...replaced]) {
        const decoded = decode(input);
        if (decoded === undefined) continue;
        const isCanonical = isSame(encode(decoded), input);
        if (!isCanonical || field.validate(decoded, "value") !== undefined) wrong.push(input);
      }
    }
  };
  check(
    toValues(field, value),
    hostileValues,
    (input) => fromValues(field, input),
    (decoded) => toValues(field, decoded),
  );
  check(
    [...toBytes(field, value)],
    hostileBytes,
    (input) => fromBytes(field, Uint8Array.from(input)),
    (decoded) => [...toBytes(field, decoded)],
  );
  return wrong;
}

function isSame(a: unknown, b: unknown): boolean {
  if (typeof a !== "object" || typeof b !== "object") return a === b;
  const first = a as unknown[];
  const second = b as unknown[];
  return first.length === second.length && first.every((item, at) => isSame(item, second[at]));
}
