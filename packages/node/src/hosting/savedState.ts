/**
 * The saved form of a machine's state: the length of a table (4 bytes), the table as JSON, and all buffers.
 *
 * The table has one row for each object, and the first row is the state itself. It is flat, so any depth and any cycle
 * can be loaded. V8's serializer is not an option, because an earlier Node.js cannot read what a later one writes.
 */
import { types } from "node:util";

/** A reference is `[row]`. A value that JSON lacks is `["undefined"]`, `["number", text]` or `["bigint", text]`. */
type Cell = string | number | boolean | null | readonly [number] | readonly [type: string, text?: string];
/** See `rowOf`. */
type Row = [kind: string, ...Cell[]];

/** The typed arrays that every supported version of Node.js has. */
export const typedArrays: Record<
  string,
  new (
    buffer: ArrayBuffer,
    offset: number,
    length: number,
  ) => object
> = {
  ...{ Int8Array, Int16Array, Int32Array, BigInt64Array, Float32Array, Float64Array },
  ...{ Uint8Array, Uint8ClampedArray, Uint16Array, Uint32Array, BigUint64Array },
};

const lengthBytes = 4;

/** `rows` numbers every object of the state, in order. The buffers of its typed arrays are added to it. */
export function encodeObjects(rows: Map<object, number>): Uint8Array {
  const cellOf = (value: unknown): Cell => {
    if (typeof value !== "object" || value === null) return primitiveCell(value);
    if (!rows.has(value)) rows.set(value, rows.size);
    return [rows.get(value) as number];
  };
  const table: unknown[] = [];
  const buffers: Uint8Array[] = [];
  for (const object of rows.keys()) {
    const row = rowOf(object);
    table.push(row.map(cellOf));
    if (row[0] === "buffer") buffers.push(new Uint8Array(object as ArrayBuffer));
  }
  const json = Buffer.from(JSON.stringify(table));
  const saved = Buffer.concat([Buffer.alloc(lengthBytes), json, ...buffers]);
  saved.writeUInt32BE(json.length);
  return saved;
}

function primitiveCell(value: unknown): Cell {
  if (value === undefined) return ["undefined"];
  if (typeof value === "bigint") return ["bigint", String(value)];
  if (Object.is(value, -0)) return ["number", "-0"];
  return typeof value === "number" && !Number.isFinite(value) ? ["number", String(value)] : (value as Cell);
}

function rowOf(object: object): unknown[] {
  if (Array.isArray(object)) {
    const keys = Object.keys(object);
    const isDense = keys.length === object.length && (keys.at(-1) ?? "-1") === String(object.length - 1);
    return isDense
      ? ["[", ...object]
      : withPairs(["sparse", "length", object.length], Object.entries(object));
  }
  if (types.isMap(object)) return withPairs(["map"], object as Map<unknown, unknown>);
  if (types.isSet(object)) return ["set", ...(object as Set<unknown>)];
  if (types.isDate(object)) return ["date", object.getTime()];
  if (types.isArrayBuffer(object)) return ["buffer", object.byteLength];
  if (types.isTypedArray(object))
    return [object[Symbol.toStringTag], object.buffer, object.byteOffset, object.length];
  return withPairs(["{"], Object.entries(object));
}

function withPairs(row: unknown[], pairs: Iterable<readonly [unknown, unknown]>): unknown[] {
  for (const [key, value] of pairs) row.push(key, value);
  return row;
}

export function loadState(pieces: readonly Uint8Array[]): unknown {
  const saved = Buffer.concat(pieces);
  const table: Row[] = JSON.parse(saved.toString("utf8", lengthBytes, lengthBytes + saved.readUInt32BE()));
  const objects = new Array<object>(table.length);
  const read = (cell: Cell | undefined): never => {
    if (typeof cell !== "object" || cell === null) return cell as never;
    const [type, text = ""] = cell;
    if (typeof type === "number") return objects[type] as never;
    return (type === "undefined" ? undefined : type === "bigint" ? BigInt(text) : Number(text)) as never;
  };
  // The rows of buffers come last, and a typed array needs its buffer.
  for (let at = table.length - 1, end = saved.length; at >= 0; at -= 1) {
    const row = table[at] as Row;
    if (row[0] === "buffer") {
      objects[at] = new Uint8Array(saved.subarray(end - read(row[1]), end)).buffer;
      end -= read(row[1]);
    } else objects[at] = create(row, read);
  }
  for (const [at, row] of table.entries()) fill(objects[at] as never, row, read);
  return objects[0];
}

type Read = (cell: Cell | undefined) => never;

function create([kind, first, second, third]: Row, read: Read): object {
  if (kind === "{") return {};
  if (kind === "[" || kind === "sparse") return [];
  if (kind === "map") return new Map();
  if (kind === "set") return new Set();
  if (kind === "date") return new Date(read(first));
  const type = typedArrays[kind];
  if (type === undefined) throw new Error(`The saved state has an object of the unknown kind ${kind}.`);
  return new type(read(first), read(second), read(third));
}

function fill(object: unknown[] & Set<unknown> & Map<unknown, unknown>, row: Row, read: Read): void {
  const [kind] = row;
  for (let at = 1; at < row.length; at += 1) {
    if (kind === "[") object.push(read(row[at]));
    else if (kind === "set") object.add(read(row[at]));
    else if (kind === "map") object.set(read(row[at]), read(row[++at]));
    else if (kind === "{" || kind === "sparse") setProperty(object, read(row[at]), read(row[++at]));
  }
}

/** An assignment to a key such as `__proto__` would reach the prototype. */
function setProperty(object: object, key: string, value: unknown): void {
  if (key in Object.prototype)
    Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });
  else (object as Record<string, unknown>)[key] = value;
}
