/**
 * Fields that are made of other fields. `struct` and `union` either infer their type from their table, or take the type
 * as an argument. In the second form, a table that lacks a property or a kind does not compile.
 */
import { boolean, type Field, failAsUnknown, oneOf, type Sink, type Source, type ValueOf } from "./field.ts";

/** One field per property, including the optional ones. The fields are encoded in the order of their declaration. */
export type Fields<Value> = { readonly [Name in keyof Required<Value>]: Field<Value[Name]> };

type AnyField = { readonly read: (source: Source, name: string) => unknown };
export type Table = { readonly [name: string]: AnyField };
type Flat<Value> = { readonly [Name in keyof Value]: Value[Name] } & {};

/** The type that a table describes. A property is optional if its field accepts `undefined`. */
export type Shape<Of> = Flat<
  { [Name in keyof Of as undefined extends ValueOf<Of[Name]> ? never : Name]: ValueOf<Of[Name]> } & {
    [Name in keyof Of as undefined extends ValueOf<Of[Name]> ? Name : never]?: ValueOf<Of[Name]>;
  }
>;

/** A value that may be `undefined`. A decoded struct always has the property. */
export function orUndefined<Value>(field: Field<Value>): Field<Value | undefined> {
  return {
    write(sink, value) {
      boolean.write(sink, value !== undefined);
      if (value !== undefined) field.write(sink, value);
    },
    read: (source, name) => (boolean.read(source, name) ? field.read(source, name) : undefined),
    validate: (value, name) => (value === undefined ? undefined : field.validate(value, name)),
  };
}

/** Like `orUndefined`, but a decoded struct omits the property instead of setting it to `undefined`. */
export function optional<Value>(field: Field<Value>): Field<Value | undefined> {
  return Object.assign(orUndefined(field), { ifPresent: field });
}

/** A property that is either `true` or omitted. */
export const flag: Field<true | undefined> = optional<true>({
  write() {},
  read: () => true,
  validate: (value, name) => (value === true ? undefined : `${name} must be true or omitted`),
});

type Property<Value> = Field<Value> & { readonly ifPresent?: Field<Value>; readonly version?: number };

/**
 * Marks an optional property of a struct, or a kind of a union, as an addition of the cluster version `version`. A
 * value without it is encoded exactly as before. A value with it raises `Source.version` when it is read.
 */
export function since<Value>(version: number, field: Property<Value>): Property<Value> {
  return {
    ...field,
    ...(field.ifPresent && { ifPresent: since(version, field.ifPresent) }),
    version,
    read(source, name) {
      source.version = Math.max(source.version, version);
      return field.read(source, name);
    },
  };
}

/**
 * An object. It starts with one integer that has a bit for each optional property, so that an omitted property takes no
 * space. The integer is present even without such properties, so that a later version can add some (see `since`).
 *
 * On a hot path, `readPlain` reads a value that has no optional property. It must read the other fields in order, into
 * an object literal. `writePlain` is its counterpart. V8 optimizes both, but not the loops that all structs share.
 */
export function struct<Of extends Table>(
  fields: Of,
  readPlain?: (source: Source) => Shape<NoInfer<Of>>,
  writePlain?: (sink: Sink, value: Shape<NoInfer<Of>>) => void,
): Field<Shape<Of>>;
export function struct<Value>(
  fields: Fields<Value>,
  readPlain?: (source: Source) => NoInfer<Value>,
  writePlain?: (sink: Sink, value: NoInfer<Value>) => void,
): Field<Value>;
export function struct(
  fields: object,
  readPlain?: (source: Source) => unknown,
  writePlain?: Field<never>["write"],
): unknown {
  let allBits = 0;
  const rows = Object.entries(fields as Record<string, Property<unknown>>)
    .sort(([, a], [, b]) => (a.version ?? 1) - (b.version ?? 1))
    .map(([name, field]) => {
      const bit = field.ifPresent === undefined ? 0 : allBits + 1;
      allBits += bit;
      const { write, read, validate } = field.ifPresent ?? field;
      return { name, bit, write, read, validate };
    });
  if (allBits >= 2 ** 31) throw new RangeError("A struct can have at most 31 optional properties.");
  const optionalRows = rows.filter(({ bit }) => bit !== 0);
  return {
    write(sink, value) {
      let bits = 0;
      for (const { name, bit } of optionalRows) if (value[name] !== undefined) bits |= bit;
      const start = sink.enter?.() ?? 0;
      sink.varint(bits);
      if (bits === 0 && writePlain !== undefined) writePlain(sink, value as never);
      else for (const { name, bit, write } of rows) if ((bits & bit) === bit) write(sink, value[name]);
      sink.leave?.(start);
    },
    read(source) {
      const end = source.enter?.();
      const bits = source.varint("flags");
      if (bits > allBits && end === undefined) failAsUnknown(source, "it has an unknown field");
      const isPlain = bits === 0 && readPlain !== undefined;
      const value = (isPlain ? readPlain(source) : {}) as Record<string, unknown>;
      if (!isPlain) {
        for (const { name, bit, read } of rows) if ((bits & bit) === bit) value[name] = read(source, name);
      }
      if (end !== undefined) source.leave?.(end);
      return value;
    },
    validate(value) {
      for (const { name, bit, validate } of rows) {
        const item = value[name];
        const problem = bit !== 0 && item === undefined ? undefined : validate(item, name);
        if (problem !== undefined) return problem;
      }
      return undefined;
    },
  } satisfies Field<Record<string, unknown>>;
}

type Tagged = { readonly kind: string };
type Variant<Value> = Fields<Value> | Field<Value>;

/** One variant per kind. */
export type Variants<Union extends Tagged> = {
  readonly [Kind in Union["kind"]]: Variant<Omit<Union & { readonly kind: Kind }, "kind">>;
};

/** The type that a table of variants describes. */
export type UnionOf<Of> = {
  [Kind in keyof Of]: Flat<
    { kind: Kind } & (Of[Kind] extends AnyField ? ValueOf<Of[Kind]> : Shape<Of[Kind]>)
  >;
}[keyof Of];

/**
 * Objects that differ by `kind`. Each kind has a table, or a field that encodes an object. A kind is encoded as its
 * position in `variants`, so add new kinds only at the end.
 */
export function union<Of extends Record<string, Table | AnyField>>(variants: Of): Field<UnionOf<Of>>;
export function union<Union extends Tagged>(variants: Variants<Union>): Field<Union>;
export function union(variants: object): unknown {
  const rows = Object.entries(variants).map(([kind, variant], tag) => {
    const field: Field<Tagged> = typeof variant.read === "function" ? variant : struct<Tagged>(variant);
    return { kind, tag, field };
  });
  const byKind = new Map(rows.map((row) => [row.kind, row]));
  const variant = oneOf(rows);
  return {
    write(sink, value) {
      const { tag, field } = byKind.get(value.kind) as (typeof rows)[number];
      sink.byte(tag);
      field.write(sink, value);
    },
    read(source, name) {
      const row = variant.read(source, name);
      if (source.problem !== undefined) return { kind: "" };
      const value: { kind: string } = row.field.read(source, name);
      if (source.problem === undefined) value.kind = row.kind;
      return value;
    },
    validate(value, name) {
      const row = byKind.get(value.kind);
      return row === undefined ? `${name} has an unknown kind` : row.field.validate(value, name);
    },
  } satisfies Field<Tagged>;
}

/** A count followed by `min` to `max` items. */
export function listOf<Item>(item: Field<Item>, max: number, min: number = 1): Field<readonly Item[]> {
  const problem = (name: string): string => `${name} must have ${min} to ${max} items`;
  return {
    write(sink, items) {
      sink.varint(items.length);
      for (const each of items) item.write(sink, each);
    },
    read(source, name) {
      const count = source.varint(name);
      if (count < min || count > max) source.fail(problem(name));
      const items: Item[] = [];
      // Stop at the first error, so that a corrupt count cannot cause a long loop.
      while (items.length < count && source.problem === undefined) items.push(item.read(source, name));
      return items;
    },
    validate(items, name) {
      let found = items.length < min || items.length > max ? problem(name) : undefined;
      for (const each of items) found ??= item.validate(each, `item in ${name}`);
      return found;
    },
  };
}

/** An array of fixed length, with one field per position. */
export function tuple<Items extends readonly unknown[]>(
  ...fields: { readonly [At in keyof Items]: Field<Items[At]> }
): Field<Readonly<Items>> {
  const all = fields as readonly Field<unknown>[];
  return {
    write(sink, items) {
      for (const [at, field] of all.entries()) field.write(sink, items[at]);
    },
    read: (source, name) => all.map((field) => field.read(source, name)) as unknown as Items,
    validate: (items, name) => all.map((field, at) => field.validate(items[at], name)).find(Boolean),
  };
}

export interface TreeLimits<Node> {
  /** The root counts as one level. */
  readonly maxDepth: number;
  /** The limit for the sum of `countParts` over all nodes. */
  readonly maxParts: number;
  /** What a part is called in an error. */
  readonly parts: string;
  countParts(node: Node): number;
}

/**
 * A value that contains values of its own type. The limits are checked while reading, so that hostile input cannot
 * exhaust the stack or waste CPU time.
 */
export function tree<Node>(
  limits: TreeLimits<Node>,
  define: (self: Field<Node>) => Field<Node>,
): Field<Node> {
  const tooDeep = `it is nested more than ${limits.maxDepth} levels deep`;
  const tooLarge = `it has more than ${limits.maxParts} ${limits.parts} in total`;
  // The progress of the current call. Calls are synchronous, so they never overlap.
  let depth = 0;
  let parts = 0;
  const descend = <Result>(visit: () => Result): Result => {
    if (depth === 0) parts = 0;
    depth += 1;
    try {
      return visit();
    } finally {
      depth -= 1;
    }
  };
  const count = (node: Node): string | undefined => {
    parts += limits.countParts(node);
    return parts > limits.maxParts ? tooLarge : undefined;
  };
  const self: Field<Node> = {
    write: (sink, node) => field.write(sink, node),
    read: (source, name) =>
      descend(() => {
        if (depth > limits.maxDepth) source.fail(tooDeep);
        const node = (source.problem === undefined ? field.read(source, name) : undefined) as Node;
        const problem = source.problem ?? count(node);
        if (problem !== undefined) source.fail(problem);
        return node;
      }),
    validate: (node, name) =>
      descend(() => (depth > limits.maxDepth ? tooDeep : (count(node) ?? field.validate(node, name)))),
  };
  const field = define(self);
  return self;
}
