import { inspect } from "node:util";
import { QuorateError } from "@quorate/base";
import { nextStateOf } from "../conditions.ts";
import { type Model, noResponse } from "./model.ts";
import type { PreparedPart } from "./preparedHistory.ts";

/**
 * Limits the memory of the two caches that grow during a search: `ConfigurationCache` and `Transitions`. The fixed
 * memory needed for the history itself is not counted.
 */
export class MemoryBudget {
  readonly #limit: number;
  #taken = 0;
  #highest = 0;

  constructor(limitBytes: number) {
    this.#limit = limitBytes;
  }

  /** Reserves `bytes`, or returns false if that would exceed the limit. */
  reserve(bytes: number): boolean {
    if (this.#taken + bytes > this.#limit) return false;
    this.#taken += bytes;
    this.#highest = Math.max(this.#highest, this.#taken);
    return true;
  }

  release(bytes: number): void {
    this.#taken -= bytes;
  }

  get peakBytes(): number {
    return this.#highest;
  }
}

const bytesPerWord = 4;
const firstSlots = 64;
const firstWords = 256;

/**
 * The configurations that a search has visited. Here, a configuration is the set of operations that the search has
 * linearized so far, together with the resulting model state. This is Lowe's improvement of the Wing–Gong search: no
 * configuration is searched twice.
 *
 * Lookups compare whole keys. If they compared only hashes, a collision could make the search skip the only legal
 * order. The hash table uses open addressing and stores all keys in one array of 32-bit words (the arena). With one
 * object per key, millions of keys would not fit in memory.
 */
export class ConfigurationCache {
  readonly #budget: MemoryBudget;
  /** The key's offset in the arena plus 1, or 0 for a free slot. */
  #slots: Int32Array;
  #arena: Int32Array;
  #used = 0;
  #entries = 0;

  constructor(budget: MemoryBudget) {
    this.#budget = budget;
    this.#slots = new Int32Array(firstSlots);
    this.#arena = new Int32Array(firstWords);
  }

  /** Adds the first `length` words of `key`. `key[0]` is the hash. Returns `full` if the memory budget is used up. */
  add(key: Int32Array, length: number): "new" | "seen" | "full" {
    const hash = key[0] as number;
    let slot = hash & (this.#slots.length - 1);
    for (let start = this.#slots[slot]; start !== 0; start = this.#slots[slot]) {
      if (this.#isAt((start as number) - 1, key, length)) return "seen";
      slot = (slot + 1) & (this.#slots.length - 1);
    }
    if (this.#used + length > this.#arena.length && !this.#growArena(length)) return "full";
    if (this.#entries * 5 >= this.#slots.length * 3) {
      if (!this.#growSlots()) return "full";
      slot = this.#freeSlot(hash);
    }
    for (let word = 0; word < length; word++) this.#arena[this.#used + word] = key[word] as number;
    this.#slots[slot] = this.#used + 1;
    this.#used += length;
    this.#entries += 1;
    return "new";
  }

  /** Clears the cache and returns its memory to the budget. */
  release(): void {
    const first = firstSlots + firstWords;
    this.#budget.release((this.#slots.length + this.#arena.length - first) * bytesPerWord);
    this.#slots = new Int32Array(firstSlots);
    this.#arena = new Int32Array(firstWords);
    this.#used = 0;
    this.#entries = 0;
  }

  #isAt(start: number, key: Int32Array, length: number): boolean {
    const arena = this.#arena;
    for (let word = 0; word < length; word++) if (arena[start + word] !== key[word]) return false;
    return true;
  }

  #freeSlot(hash: number): number {
    const mask = this.#slots.length - 1;
    let slot = hash & mask;
    while (this.#slots[slot] !== 0) slot = (slot + 1) & mask;
    return slot;
  }

  #growArena(needed: number): boolean {
    const size = Math.max(this.#arena.length * 2, this.#arena.length + needed);
    if (!this.#budget.reserve((size - this.#arena.length) * bytesPerWord)) return false;
    const arena = new Int32Array(size);
    arena.set(this.#arena);
    this.#arena = arena;
    return true;
  }

  #growSlots(): boolean {
    if (!this.#budget.reserve(this.#slots.length * bytesPerWord)) return false;
    const old = this.#slots;
    this.#slots = new Int32Array(old.length * 2);
    for (const start of old) {
      if (start !== 0) this.#slots[this.#freeSlot(this.#arena[start - 1] as number)] = start;
    }
    return true;
  }
}

/** Returned instead of a state if the operation cannot have produced its output. */
export const illegalStep = -1;
/** Returned instead of a state if the memory budget is exhausted. */
export const noMemory = -2;

const bytesPerState = 160;
const fewestRemembered = 64;
const mostRemembered = 1 << 15;

/**
 * Interns a model's states as small integers and caches recent steps. The search can then compare states
 * cheaply and revisit them without calling the model.
 */
export class Transitions<S, I, O> {
  readonly #model: Model<S, I, O>;
  readonly #part: PreparedPart<I, O>;
  readonly #budget: MemoryBudget;
  readonly #states: S[] = [];
  readonly #idByKey = new Map<string | number, number>();
  #takenBytes = 0;
  /** A direct-mapped cache from a step (state and operation class) to the resulting state. */
  readonly #rememberedSteps: Float64Array;
  readonly #rememberedStates: Int32Array;

  constructor(model: Model<S, I, O>, part: PreparedPart<I, O>, budget: MemoryBudget) {
    this.#model = model;
    this.#part = part;
    this.#budget = budget;
    let size = fewestRemembered;
    while (size < part.operations.length * 16 && size < mostRemembered) size *= 2;
    this.#rememberedSteps = new Float64Array(size).fill(-1);
    this.#rememberedStates = new Int32Array(size);
    this.#states.push(model.initial);
    this.#idByKey.set(model.key(model.initial), 0);
  }

  /**
   * Applies `operation` to `state`, and returns the id of the next state, `illegalStep` or `noMemory`. The initial
   * state has id 0.
   */
  next(state: number, operation: number): number {
    const step = state * this.#part.operations.length + (this.#part.operationClass[operation] as number);
    const slot = (Math.imul(step % 0x7fffffff, 0x9e3779b1) >>> 8) & (this.#rememberedSteps.length - 1);
    if (this.#rememberedSteps[slot] === step) return this.#rememberedStates[slot] as number;
    const next = this.#step(state, operation);
    if (next === noMemory) return next;
    this.#rememberedSteps[slot] = step;
    this.#rememberedStates[slot] = next;
    return next;
  }

  stateOf(id: number): S {
    return this.#states[id] as S;
  }

  release(): void {
    this.#budget.release(this.#takenBytes);
    this.#takenBytes = 0;
    this.#states.length = 1;
    this.#idByKey.clear();
  }

  #step(state: number, operation: number): number {
    const model = this.#model;
    const part = this.#part;
    const { input } = part.operations[operation] as { input: I };
    const output = part.outputs[operation] as O | typeof noResponse;
    const after = nextStateOf(model.step(this.stateOf(state), input, output), model.initial);
    if (after === undefined) {
      if (output === noResponse) {
        throw this.#wrongModel(
          input,
          "rejected an operation that has no response, but step() must accept every such operation",
        );
      }
      return illegalStep;
    }
    const next = this.#idOf(after, input);
    if (part.isRead[operation] && next !== state && next !== noMemory) {
      throw this.#wrongModel(input, "changed the state for an input that isRead() reports as a read");
    }
    return next;
  }

  #idOf(state: S, input: I): number {
    const key = this.#model.key(state);
    if (key === undefined) throw this.#wrongModel(input, "has a key() that returned nothing");
    const known = this.#idByKey.get(key);
    if (known !== undefined) return known;
    const bytes = bytesPerState + (typeof key === "string" ? key.length * 4 : 0);
    if (!this.#budget.reserve(bytes)) return noMemory;
    this.#takenBytes += bytes;
    this.#states.push(state);
    this.#idByKey.set(key, this.#states.length - 1);
    return this.#states.length - 1;
  }

  #wrongModel(input: I, problem: string): QuorateError {
    return new QuorateError(
      "INVALID_ARGUMENT",
      `The model "${this.#model.name}" ${problem}. Input: ${inspect(input)}`,
    );
  }
}
