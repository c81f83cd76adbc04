/**
 * The saved form of a machine's state: a sequence of cells, written as lines that are JSON arrays. Each line is one
 * step of saving or loading, and may end within an object.
 *
 * The first cell that mentions an object creates it empty, and gives it the next number. The state is object 0. The
 * contents of all objects follow in the order of their numbers. The form is flat, so any depth and any cycle can be
 * loaded. V8's serializer is not an option, because an earlier Node.js cannot read what a later one writes.
 */
import { types } from "node:util";
import { extendChecksum, type Steps } from "@quorate/base";
import { plainClassOf, plainProperty, refuse, remainingKeys, typedArrays } from "./plainState.ts";

/**
 * A reference is `[number]`. A new object is `[class, ...arguments]`. A value that JSON lacks is `["undefined"]`,
 * `["number", text]` or `["bigint", text]`. The content of a buffer is a series of Base64 strings.
 */
type Cell = string | number | boolean | null | readonly Cell[];

/** Ends the content of an object. */
const end: Cell = [];
/** The rest of an array's content consists of keys and values, because it has holes or other properties. */
const keyed: Cell = ["keyed"];

const cellsPerLine = 4_096;
/** A string counts as one more cell for each this many characters. */
const charsPerCell = 64;
const bufferCellBytes = 49_152;
/** Lines are joined to pieces of about this size. */
const pieceBytes = 262_144;
const newline = 0x0a;

/** Throws if the state is not plain data. The state must not change between the steps. */
export function* saveState(state: unknown): Steps<Uint8Array[]> {
  const pieces: Uint8Array[] = [];
  let text = "";
  yield* new Encoder().encode(state, (line) => {
    text += `${line}\n`;
    if (text.length < pieceBytes) return;
    pieces.push(Buffer.from(text));
    text = "";
  });
  return text === "" ? pieces : [...pieces, Buffer.from(text)];
}

interface OpenObject {
  readonly object: object;
  readonly content: Iterator<unknown>;
  hash: number;
}

/**
 * Like `saveState`, but returns a hash that is never 0, and the number of lines hashed.
 *
 * An object's hash covers the hashes of its children, so two equal objects count as one that is shared. Healthy
 * nodes differ in that respect, because a constant that `apply` stores becomes a copy when the state is loaded.
 */
export function* hashMachineState(state: unknown): Steps<{ readonly hash: number; readonly lines: number }> {
  /** An object that is still open has its negated depth instead of a hash, which ends a cycle. */
  const hashes = new Map<object, number>();
  const path: OpenObject[] = [];
  const open = (object: object): void => {
    const name = plainClassOf(object);
    hashes.set(object, -path.push({ object, content: contentOf(object, name), hash: hashOfText(0, name) }));
  };
  let weight = 0;
  let lines = 1;
  open(state as object);
  for (let top = path.at(-1); top !== undefined; top = path.at(-1)) {
    const { done, value } = top.content.next();
    if (done) {
      hashes.set(top.object, top.hash);
      path.pop();
      const parent = path.at(-1);
      if (parent !== undefined) parent.hash = mix(parent.hash, top.hash);
    } else if (typeof value !== "object" || value === null) top.hash = mix(top.hash, hashOfPrimitive(value));
    else if (hashes.has(value)) top.hash = mix(top.hash, hashes.get(value) as number);
    else open(value);
    weight += weightOf(value);
    if (weight < cellsPerLine) continue;
    [weight, lines] = [0, lines + 1];
    yield;
  }
  return { hash: (hashes.get(state as object) as number) >>> 0 || 1, lines };
}

function hashOfPrimitive(value: unknown): number {
  if (typeof value === "string") return hashOfText(1, value);
  return hashOfText(2, String(primitiveCell(value)));
}

/** A call of the native checksum pays off only for a long text. */
function hashOfText(seed: number, text: string): number {
  if (text.length > charsPerCell) return extendChecksum(seed, text);
  let hash = mix(seed, text.length << 2);
  for (let at = 0; at < text.length; at += 1) hash = mix(hash, text.charCodeAt(at));
  return hash;
}

/** Each step is reversible, so a change of either argument changes the result. */
function mix(hash: number, value: number): number {
  const product = Math.imul((Math.imul(hash, 31) + value + 1) | 0, 0x9e3779b1);
  return product ^ (product >>> 15);
}

/** Omits the parts of a buffer that no typed array shows, because they may differ between nodes. */
function* contentOf(object: object, name: string): Iterator<unknown> {
  if (name === "Object" || name === "Array") {
    let at = 0;
    for (; name === "Array" && Object.hasOwn(object, at); at += 1) yield plainProperty(object, at);
    for (const key of Array.isArray(object) ? remainingKeys(object, at) : Reflect.ownKeys(object)) {
      const value = plainProperty(object, key);
      yield key;
      yield value;
    }
  } else if (name === "Map") for (const pair of object as Map<unknown, unknown>) yield* pair;
  else if (name === "Set") yield* object as Set<unknown>;
  else if (name === "Date") yield (object as Date).getTime();
  else yield* base64Of(object as ArrayBufferView);
}

function weightOf(value: unknown): number {
  return typeof value === "string" ? 1 + value.length / charsPerCell : 1;
}

class Encoder {
  readonly #numbers = new Map<object, number>();
  readonly #classes: string[] = [];
  #cells: Cell[] = [];
  #weight = 0;

  *encode(state: unknown, write: (line: string) => void): Steps {
    if (typeof state !== "object" || state === null) {
      throw new TypeError("The state must be an object, because apply() changes it in place.");
    }
    this.#add(state);
    const flush = (): void => {
      write(JSON.stringify(this.#cells));
      this.#cells = [];
      this.#weight = 0;
    };
    for (const [object, number] of this.#numbers) {
      for (const _ of this.#addContent(object, this.#classes[number])) yield flush();
      if (this.#push(end)) yield flush();
    }
    flush();
  }

  /** Yields whenever the line is full. */
  #addContent(object: object, name: string | undefined): Iterable<void> {
    if (name === "Object") return this.#addProperties(object, Reflect.ownKeys(object));
    if (name === "Array") return this.#addElements(object as unknown[]);
    if (name === "Map") return this.#addEntries(object as Map<unknown, unknown>);
    if (name === "Set") return this.#addEach(object as Set<unknown>);
    if (name === "ArrayBuffer") return this.#addEach(base64Of(new Uint8Array(object as ArrayBuffer)));
    return [];
  }

  *#addProperties(object: object, keys: Iterable<string | symbol>): Steps {
    for (const key of keys) if (this.#addPair(key, plainProperty(object, key))) yield;
  }

  *#addElements(array: readonly unknown[]): Steps {
    let at = 0;
    for (; Object.hasOwn(array, at); at += 1) if (this.#add(plainProperty(array, at))) yield;
    let isKeyed = false;
    for (const key of remainingKeys(array, at)) {
      const value = plainProperty(array, key);
      if (key === "length" && value === at) continue;
      if (!isKeyed) this.#push(keyed);
      isKeyed = true;
      if (this.#addPair(key, value)) yield;
    }
  }

  *#addEntries(map: ReadonlyMap<unknown, unknown>): Steps {
    for (const [key, value] of map) if (this.#addPair(key, value)) yield;
  }

  *#addEach(values: Iterable<unknown>): Steps {
    for (const value of values) if (this.#add(value)) yield;
  }

  /** A line never ends between a key and its value. */
  #addPair(key: unknown, value: unknown): boolean {
    this.#add(key);
    return this.#add(value);
  }

  #add(value: unknown): boolean {
    return this.#push(
      typeof value === "object" && value !== null ? this.#objectCell(value) : primitiveCell(value),
    );
  }

  /** Returns true if the line is full. */
  #push(cell: Cell): boolean {
    this.#cells.push(cell);
    this.#weight += weightOf(cell);
    return this.#weight >= cellsPerLine;
  }

  #objectCell(object: object, knownClass?: string): Cell {
    const number = this.#numbers.get(object);
    // A bare buffer is refused even if a typed array has already brought it in.
    if (number !== undefined && (knownClass !== undefined || this.#classes[number] !== "ArrayBuffer")) {
      return [number];
    }
    const name = knownClass ?? plainClassOf(object);
    const cell: Cell[] = [name];
    if (name === "Date") {
      cell.push(primitiveCell((object as Date).getTime()));
    } else if (name === "ArrayBuffer") {
      cell.push((object as ArrayBuffer).byteLength);
    } else if (types.isTypedArray(object)) {
      cell.push(this.#objectCell(object.buffer, "ArrayBuffer"), object.byteOffset, object.length);
    }
    this.#numbers.set(object, this.#classes.push(name) - 1);
    return cell;
  }
}

function primitiveCell(value: unknown): Cell {
  if (typeof value === "string") return value;
  if (typeof value === "function" || typeof value === "symbol") refuse(`a ${typeof value}`);
  if (value === undefined) return ["undefined"];
  if (typeof value === "bigint") return ["bigint", String(value)];
  if (Object.is(value, -0)) return ["number", "-0"];
  return typeof value === "number" && !Number.isFinite(value) ? ["number", String(value)] : (value as Cell);
}

function* base64Of({ buffer, byteOffset, byteLength }: ArrayBufferView): Iterable<string> {
  const bytes = Buffer.from(buffer, byteOffset, byteLength);
  for (let at = 0; at < byteLength; at += bufferCellBytes) {
    yield bytes.toString("base64", at, at + bufferCellBytes);
  }
}

/** A piece may end at any byte. */
export function* loadState(pieces: readonly Uint8Array[]): Steps<unknown> {
  const decoder = new Decoder();
  let line: Uint8Array[] = [];
  for (let piece of pieces) {
    for (let at = piece.indexOf(newline); at >= 0; at = piece.indexOf(newline)) {
      yield decoder.add(JSON.parse(Buffer.concat([...line, piece.subarray(0, at)]).toString()));
      [line, piece] = [[], piece.subarray(at + 1)];
    }
    line.push(piece);
  }
  return decoder.finish();
}

class Decoder {
  readonly #objects: object[] = [];
  readonly #classes: string[] = [];
  #state: unknown;
  /** The number of the object whose content is being read. */
  #current = 0;
  #bufferOffset = 0;

  add(cells: readonly Cell[]): void {
    for (let at = 0; at < cells.length; at += 1) {
      const cell = cells[at];
      const name = this.#classes[this.#current];
      const object = this.#objects[this.#current] as unknown[] &
        Set<unknown> &
        Map<unknown, unknown> &
        ArrayBuffer;
      if (this.#state === undefined) {
        this.#state = this.#read(cell);
      } else if (Array.isArray(cell) && cell.length === 0) {
        this.#current += 1;
        this.#bufferOffset = 0;
      } else if (name === "Object") {
        setProperty(object, this.#read(cell), this.#read(cells[++at]));
      } else if (name === "Map") {
        object.set(this.#read(cell), this.#read(cells[++at]));
      } else if (name === "Set") {
        object.add(this.#read(cell));
      } else if (name === "ArrayBuffer") {
        this.#bufferOffset += Buffer.from(object, this.#bufferOffset).write(cell as string, "base64");
      } else if (Array.isArray(cell) && cell[0] === "keyed") {
        this.#classes[this.#current] = "Object";
      } else {
        object.push(this.#read(cell));
      }
    }
  }

  finish(): unknown {
    if (this.#state === undefined || this.#current !== this.#objects.length) {
      throw new Error("The saved state is incomplete.");
    }
    return this.#state;
  }

  #read(cell: Cell | undefined): never {
    if (typeof cell !== "object" || cell === null) return cell as never;
    const type = cell[0] as string | number;
    if (typeof type === "number") return this.#objects[type] as never;
    if (type === "undefined") return undefined as never;
    if (type === "bigint") return BigInt(cell[1] as string) as never;
    if (type === "number") return Number(cell[1]) as never;
    const object = this.#create(type, cell);
    this.#objects.push(object);
    this.#classes.push(type);
    return object as never;
  }

  #create(name: string, cell: readonly Cell[]): object {
    if (name === "Object") return {};
    if (name === "Array") return [];
    if (name === "Map") return new Map();
    if (name === "Set") return new Set();
    if (name === "Date") return new Date(this.#read(cell[1]));
    if (name === "ArrayBuffer") return new ArrayBuffer(this.#read(cell[1]));
    const type = typedArrays[name];
    if (type === undefined) throw new Error(`The saved state has an object of the unknown class ${name}.`);
    return new type(this.#read(cell[1]), this.#read(cell[2]), this.#read(cell[3]));
  }
}

/** An assignment to a key such as `__proto__` would reach the prototype. */
function setProperty(object: object, key: string, value: unknown): void {
  if (key in Object.prototype) {
    Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });
  } else {
    (object as Record<string, unknown>)[key] = value;
  }
}
