/**
 * The codec. A field encodes and validates one value, and `table.ts` combines fields into larger ones. A field writes
 * to a `Sink` and reads from a `Source`, so one declaration serves the log, the wire, snapshots and the state hash.
 *
 * The encoding is canonical: each value has exactly one valid encoding.
 */

/** The output of an encoder, such as a buffer, a byte counter, a message or a hash. */
export interface Sink {
  byte(value: number): void;
  /** An integer from 0 to 2^53 - 1. */
  varint(value: number): void;
  /** A string with one character (U+0000 to U+00FF) per byte. */
  byteString(value: string): void;
  text(value: string): void;
  run(value: Uint8Array): void;
  /** Starts a struct, if the sink records the lengths of structs. `leave` receives the result. */
  enter?(): number;
  leave?(start: number): void;
}

/**
 * The untrusted input of a decoder. A source never throws. It records the first error in `problem` and returns
 * placeholders, so callers check only once, at the end. `name` identifies the field in that error.
 */
export interface Source {
  readonly problem: string | undefined;
  /** The cluster version that the input needs (see `since`), or `Infinity` if it has an unknown kind or property. */
  version: number;
  fail(problem: string): void;
  byte(name: string): number;
  varint(name: string): number;
  byteString(name: string, maxLength: number): string;
  text(name: string, maxLength: number): string;
  /** Returns a view of the input, not a copy. */
  view(name: string, maxLength: number): Uint8Array;
  /** Starts a struct, if the source skips unknown properties. `leave` receives the result. */
  enter?(): number;
  leave?(end: number): void;
}

/** Rejects input that a later release may understand. */
export function failAsUnknown(source: Source, problem: string): void {
  if (source.problem === undefined) source.version = Infinity;
  source.fail(problem);
}

/** The members are not methods, so that the compiler rejects a field whose type is narrower than its property. */
export interface Field<Value> {
  /** Does not validate the value. */
  readonly write: (sink: Sink, value: Value) => void;
  /** Reads and validates. Never throws. If the input is invalid, it calls `source.fail`, and the result is unusable. */
  readonly read: (source: Source, name: string) => Value;
  /** Returns the reason if `read` would reject the value. */
  readonly validate: (value: Value, name: string) => string | undefined;
}

/** The type that a field encodes. */
export type ValueOf<Of> = Of extends { readonly read: (...rest: never[]) => infer Value } ? Value : never;

/** An integer from `min` to `max`, inclusive. If `min` is negative, a sign precedes the magnitude. */
export function integer(min: number, max: number = Number.MAX_SAFE_INTEGER): Field<number> {
  const problem = (name: string): string => `${name} must be an integer from ${min} to ${max}`;
  return {
    write(sink, value) {
      if (min < 0) sink.byte(value < 0 ? 1 : 0);
      sink.varint(min < 0 ? Math.abs(value) : value);
    },
    read(source, name) {
      const isNegative = min < 0 && boolean.read(source, name);
      const value = isNegative ? -source.varint(name) : source.varint(name);
      if (value < min || value > max || (isNegative && value === 0)) source.fail(problem(name));
      return value;
    },
    validate: (value, name) =>
      Number.isSafeInteger(value) && value >= min && value <= max ? undefined : problem(name),
  };
}

/** An integer from `-max` to `max`. */
export function signedInteger(max: number = Number.MAX_SAFE_INTEGER): Field<number> {
  return integer(-max, max);
}

export const nonNegative: Field<number> = integer(0);
export const positive: Field<number> = integer(1);
export const uint32: Field<number> = integer(0, 0xffffffff);

/** A signed 64-bit integer, in two halves. */
export const int64: Field<bigint> = {
  write(sink, value) {
    sink.varint(Number(BigInt.asUintN(32, value >> 32n)));
    sink.varint(Number(BigInt.asUintN(32, value)));
  },
  read: (source, name) =>
    BigInt.asIntN(64, (BigInt(uint32.read(source, name)) << 32n) | BigInt(uint32.read(source, name))),
  validate: (value, name) => (BigInt.asIntN(64, value) === value ? undefined : `${name} must fit in 64 bits`),
};

/** One byte that holds a position in `choices`. The choices of a released field never change. */
export function oneOf<const Choice>(choices: readonly Choice[]): Field<Choice> {
  const problem = (name: string): string => `its "${name}" field has an unknown value`;
  return {
    write: (sink, value) => sink.byte(choices.indexOf(value)),
    read(source, name) {
      const at = source.byte(name);
      if (at >= choices.length) failAsUnknown(source, problem(name));
      return choices[at] as Choice;
    },
    validate: (value, name) => (choices.includes(value) ? undefined : problem(name)),
  };
}

export const boolean: Field<boolean> = oneOf([false, true]);

/** True if every character fits in one byte. */
export function isByteString(value: string): boolean {
  return !/[\u0100-\uffff]/.test(value);
}

/** A string of `min` to `max` bytes, with one character per byte. */
export function byteString(min: number, max: number): Field<string> {
  const problem = (name: string): string => `${name} must have ${min} to ${max} bytes`;
  return {
    write: (sink, value) => sink.byteString(value),
    read(source, name) {
      const value = source.byteString(name, max);
      if (value.length < min) source.fail(problem(name));
      return value;
    },
    validate: (value, name) =>
      value.length >= min && value.length <= max && isByteString(value) ? undefined : problem(name),
  };
}

/** Any string of at most `max` UTF-16 code units. */
export function text(max: number): Field<string> {
  return {
    write: (sink, value) => sink.text(value),
    read: (source, name) => source.text(name, max),
    validate: (value, name) =>
      typeof value !== "string"
        ? `${name} must be a string`
        : value.length <= max
          ? undefined
          : `${name} must have at most ${max} characters`,
  };
}

/**
 * A `Uint8Array` with any kind of buffer. Pure layers compile without `SharedArrayBuffer`, so without this name their
 * inferred declarations would say `Uint8Array<ArrayBuffer>`.
 */
export interface Bytes extends Uint8Array {}

/** At most `max` bytes. Reading returns a view of the input, so copy the bytes before you keep them. */
export function byteView(max: number): Field<Bytes> {
  return {
    write: (sink, value) => sink.run(value),
    read: (source, name) => source.view(name, max),
    validate: (value, name) => (value.length <= max ? undefined : `${name} must have at most ${max} bytes`),
  };
}

/** At most `max` bytes. Reading copies the bytes, because a view would keep the whole input alive. */
export function byteArray(max: number): Field<Bytes> {
  return { ...byteView(max), read: (source, name) => new Uint8Array(source.view(name, max)) };
}

/** Encodes a value as another type. `from` receives only valid input. */
export function convert<Encoded, Value>(
  field: Field<Encoded>,
  to: (value: Value) => Encoded,
  from: (encoded: Encoded) => Value,
): Field<Value> {
  return {
    write: (sink, value) => field.write(sink, to(value)),
    read(source, name) {
      const encoded = field.read(source, name);
      return source.problem === undefined ? from(encoded) : (undefined as Value);
    },
    validate: (value, name) => field.validate(to(value), name),
  };
}

/** Adds a rule, which returns the reason if it is broken. The rule receives only values that `field` accepts. */
export function where<Value>(
  field: Field<Value>,
  rule: (value: NoInfer<Value>, name: string) => string | undefined,
): Field<Value> {
  return {
    write: field.write,
    read(source, name) {
      const value = field.read(source, name);
      const problem = source.problem ?? rule(value, name);
      if (problem !== undefined) source.fail(problem);
      return value;
    },
    validate: (value, name) => field.validate(value, name) ?? rule(value, name),
  };
}
