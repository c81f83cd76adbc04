/** The building blocks of the command table. A field encodes and validates one value. A row defines one command. */
import type { ByteReader, ByteSink } from "../bytes.ts";
import { isByteString, maxBatchedItems, maxLeaseNameBytes } from "../limits.ts";
import type { AccessRule } from "../requirements.ts";
import { type ByteString, formats, type LeaseRef } from "../types.ts";

export interface Field<Value> {
  write(sink: ByteSink, value: Value): void;
  /** Never throws. If the bytes are malformed, it calls `reader.fail` and returns a placeholder. */
  read(reader: ByteReader, name: string): Value;
  /** Returns the reason if the value is invalid. Runs before encoding and after decoding. */
  validate(value: Value, name: string): string | undefined;
}

/** One field per property. The fields are encoded in the order of their declaration. */
type Fields<Value> = { readonly [Name in keyof Value]: Field<Value[Name]> };

interface CommandHeader<Value> {
  /** Identifies the command in the log. Never change or reuse an opcode. */
  readonly opcode: number;
  /** The first state machine version that runs the command. See `machineVersion`. */
  readonly since: number;
  /** Who may submit the command. No client may submit an `internal` command. */
  readonly access: "internal" | AccessRule<NoInfer<Value>>;
}

/** A row of the command table. */
export interface CommandSpec<Value> extends CommandHeader<Value> {
  readonly codec: Field<Value>;
  /** A second encoding for rarely used fields, which keeps the usual encoding short. */
  readonly extended?: {
    readonly opcode: number;
    readonly codec: Field<Value>;
    isNeeded(value: Value): boolean;
  };
}

/** Defines a row from a list of `fields`, or from a hand-written `codec`. */
export function command<Value extends object>(
  row: (CommandHeader<Value> & { readonly fields: Fields<Value> }) | CommandSpec<Value>,
): CommandSpec<Value> {
  return "fields" in row ? { ...row, codec: struct(row.fields) } : row;
}

/** An object whose properties are encoded in declaration order. */
export function struct<Value>(fields: Fields<Value>): Field<Readonly<Value>> {
  const names = Object.keys(fields) as (keyof Value & string)[];
  return {
    write(sink, value) {
      for (const name of names) fields[name].write(sink, value[name]);
    },
    read(reader) {
      const value = {} as Value;
      for (const name of names) value[name] = fields[name].read(reader, name);
      return value;
    },
    validate: (value) => firstProblem(names, (name) => fields[name].validate(value[name], name)),
  };
}

/** A count followed by `min` to `max` items. */
export function listOf<Item>(item: Field<Item>, max = maxBatchedItems, min = 1): Field<readonly Item[]> {
  return {
    write(sink, items) {
      sink.varint(items.length);
      for (const each of items) item.write(sink, each);
    },
    read: (reader, name) => readList(reader, name, max, () => item.read(reader, name)),
    validate: (items, name) =>
      items.length >= min && items.length <= max
        ? firstProblem(items, (each) => item.validate(each, `item in ${name}`))
        : `${name} must have ${min} to ${max} items`,
  };
}

export function readList<Item>(
  reader: ByteReader,
  name: string,
  max: number,
  read: (reader: ByteReader) => Item,
): Item[] {
  const count = reader.varint(`"${name}" list length`);
  if (count > max) reader.fail(`its "${name}" list has more than ${max} items`);
  const items: Item[] = [];
  while (items.length < count && reader.problem === undefined) items.push(read(reader));
  return items;
}

function firstProblem<Item>(
  items: readonly Item[],
  problemOf: (item: Item) => string | undefined,
): string | undefined {
  for (const item of items) {
    const problem = problemOf(item);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** A varint from `min` to `max`, inclusive. `min` must not be negative. */
export function integer(min: number, max = Number.MAX_SAFE_INTEGER): Field<number> {
  return {
    write: (sink, value) => sink.varint(value),
    read: (reader, name) => reader.varint(name),
    validate: (value, name) => rangeProblem(name, value, min, max),
  };
}

/** An integer from `-max` to `max` in zigzag encoding, which keeps small numbers of either sign short. */
export function signedInteger(max: number): Field<number> {
  return {
    write: (sink, value) => sink.varint(value >= 0 ? 2 * value : -2 * value - 1),
    read(reader, name) {
      const zigzag = reader.varint(name);
      return zigzag % 2 === 0 ? zigzag / 2 : -(zigzag + 1) / 2;
    },
    validate: (value, name) => rangeProblem(name, value, -max, max),
  };
}

function rangeProblem(name: string, value: number, min: number, max: number): string | undefined {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return undefined;
  return `${name} must be an integer from ${min} to ${max}`;
}

/** A length followed by `min` to `max` bytes. */
export function byteString(min: number, max: number): Field<ByteString> {
  return {
    write: (sink, value) => sink.byteString(value),
    read: (reader, name) => reader.byteString(name, max),
    validate: (value, name) =>
      value.length >= min && value.length <= max && isByteString(value)
        ? undefined
        : `${name} must have ${min} to ${max} bytes`,
  };
}

/** A length followed by at most `max` bytes. Reading copies the bytes. */
export function byteArray(max: number): Field<Uint8Array> {
  return {
    write: (sink, value) => sink.run(value),
    read: (reader, name) => reader.run(name, max),
    validate: (value, name) => (value.length <= max ? undefined : `${name} must have at most ${max} bytes`),
  };
}

/** One byte that holds a position in `choices`. Add new choices at the end. */
export function oneOf<Choice>(choices: readonly Choice[]): Field<Choice> {
  return {
    write: (sink, value) => sink.byte(choices.indexOf(value)),
    read(reader, name) {
      const choice = choices[reader.byte(name)];
      if (choice === undefined) reader.fail(`its "${name}" field has an unknown value`);
      return choice ?? (choices[0] as Choice);
    },
    validate: (value, name) =>
      choices.includes(value) ? undefined : `its "${name}" field has an unknown value`,
  };
}

/** A signed 64-bit integer in 8 bytes, big-endian. */
export const int64: Field<bigint> = {
  write(sink, value) {
    for (let shift = 56n; shift >= 0n; shift -= 8n) sink.byte(Number((value >> shift) & 0xffn));
  },
  read(reader, name) {
    let value = 0n;
    for (let at = 0; at < 8; at += 1) value = (value << 8n) | BigInt(reader.byte(name));
    return BigInt.asIntN(64, value);
  },
  validate: (value, name) => (BigInt.asIntN(64, value) === value ? undefined : `${name} must fit in 64 bits`),
};

export const nonNegative = integer(0);
export const positive = integer(1);
export const valueFormat = oneOf(formats);
export const leaseNameField = byteString(1, maxLeaseNameBytes);
export const leaseRef: Field<LeaseRef> = struct({ name: leaseNameField, term: positive });

/**
 * The Raft term in which the leader proposed the command. The command has no effect if its log entry has a different
 * term.
 */
export const proposalTerm = integer(1);
