/**
 * A resumable search for a legal order of the operations on one object.
 *
 * The search builds an order by placing one operation at a time. The candidates are the unplaced operations that were
 * called before any unplaced operation returned. The search tries each candidate, and backtracks if the model accepts
 * none of them (Wing and Gong, Testing and Verifying Concurrent Objects, 1993). A configuration is a set of placed
 * operations with the resulting model state. The search visits each configuration only once (Lowe, Testing for
 * Linearizability, 2017). The following rules prune the search without changing its verdict:
 * - A read whose output matches the current state is placed immediately and never reconsidered, because it does not
 *   affect other operations.
 * - Operations with an unknown outcome are optional. They are tried last, and only if they change the state. Optional
 *   operations with equal inputs are interchangeable, so only the oldest unplaced one is tried.
 * - If the next operation reaches the same state with or without the preceding optional operation, only the order
 *   without the optional operation is searched.
 * - The search ends when all completed operations are placed.
 */

import { ConfigurationCache, illegalStep, type MemoryBudget, noMemory, Transitions } from "./cache.ts";
import type { Model } from "./model.ts";
import type { PreparedPart } from "./preparedHistory.ts";

export type SearchState = "running" | "linearizable" | "illegal" | "out of memory";

/**
 * The longest legal order found, and its final state. Among the operations that the search could not place, `blocked`
 * is the one with the earliest return time.
 */
export interface Farthest {
  readonly placed: readonly number[];
  readonly state: number;
  readonly blocked: number;
}

const none = -1;
const wordBits = 5;
const keyHeaderWords = 4;

export class Search<S, I, O> {
  readonly part: PreparedPart<I, O>;
  readonly transitions: Transitions<S, I, O>;
  readonly #cache: ConfigurationCache;
  /**
   * A doubly linked list of the events of completed operations: 2i + 1 is the call of operation i, 2i + 2 is
   * its return, and 0 is the sentinel.
   */
  readonly #next: Int32Array;
  readonly #previous: Int32Array;
  /** One bit per placed operation. Operations with an unknown outcome start at word `completedWords`. */
  readonly #placedBits: Int32Array;
  readonly #completedWords: number;
  /** For each operation with an unknown outcome, the most recent earlier operation with the same `operationClass`. */
  readonly #olderTwin: Int32Array;
  readonly #key: Int32Array;
  /** The placed operations in order. The parallel arrays below hold the data needed to undo each placement. */
  readonly #stack: Int32Array;
  readonly #stateBefore: Int32Array;
  readonly #hashBefore: Int32Array;
  readonly #highestCompleted: Int32Array;
  readonly #highestUnknown: Int32Array;
  #depth = 0;
  #state = 0;
  #hash = 0;
  #unplaced: number;
  /** The event that the search handles next. If `unknownAt` is set, the search tries operation `unknownAt` instead. */
  #cursor: number;
  #unknownAt: number = none;
  #best: Farthest = { placed: [], state: 0, blocked: none };

  constructor(model: Model<S, I, O>, part: PreparedPart<I, O>, budget: MemoryBudget) {
    const { completed, operations } = part;
    const count = operations.length;
    this.part = part;
    this.transitions = new Transitions(model, part, budget);
    this.#cache = new ConfigurationCache(budget);
    this.#next = new Int32Array(2 * completed + 1);
    this.#previous = new Int32Array(2 * completed + 1);
    this.#completedWords = (completed + 31) >>> wordBits;
    const words = this.#completedWords + ((count - completed + 31) >>> wordBits);
    this.#placedBits = new Int32Array(words);
    this.#key = new Int32Array(keyHeaderWords + words);
    this.#olderTwin = olderTwins(part);
    this.#stack = new Int32Array(count);
    this.#stateBefore = new Int32Array(count);
    this.#hashBefore = new Int32Array(count);
    this.#highestCompleted = new Int32Array(count + 1).fill(none);
    this.#highestUnknown = new Int32Array(count + 1).fill(none);
    this.#unplaced = completed;
    this.#linkEvents();
    this.#cursor = this.#next[0] as number;
  }

  /** Makes at most `steps` attempts to place an operation. `taken` is the number of attempts made. */
  run(steps: number): { readonly state: SearchState; readonly taken: number } {
    let outcome: SearchState = "running";
    let taken = 0;
    while (outcome === "running") {
      if (this.#unplaced === 0) outcome = "linearizable";
      else if (taken === steps) break;
      else if (this.#unknownAt !== none) outcome = this.#tryUnknown(this.#unknownAt);
      else if (this.#cursor % 2 === 1) outcome = this.#tryCompleted((this.#cursor - 1) >>> 1);
      else outcome = this.#atReturn((this.#cursor - 2) >>> 1);
      taken += 1;
    }
    return { state: outcome, taken };
  }

  /** The operations that are currently placed, in order. */
  get order(): number[] {
    return [...this.#stack.subarray(0, this.#depth)];
  }

  get farthest(): Farthest {
    return this.#best;
  }

  /** Frees the search's memory. `order` and `farthest` remain valid. */
  release(): void {
    this.#cache.release();
    this.transitions.release();
  }

  #tryCompleted(operation: number): SearchState {
    const next = this.transitions.next(this.#state, operation);
    if (next === noMemory) return "out of memory";
    if (next !== illegalStep && !this.#makesLastRedundant(operation, next)) {
      this.#place(operation, next);
      const added = this.#remember();
      if (added === "full") return "out of memory";
      if (added === "new") return this.#restartScan();
      this.#undo();
      // A matching read is always placed next. The resulting configuration was already searched and has no legal order,
      // so the current configuration has none either.
      if (this.part.isRead[operation]) return this.#backtrack();
    }
    this.#cursor = this.#next[2 * operation + 1] as number;
    return "running";
  }

  /**
   * Tries the operations with an unknown outcome. Called when no completed operation can be placed before the return of
   * `operation`.
   */
  #atReturn(operation: number): SearchState {
    if (this.#depth > this.#best.placed.length || this.#best.blocked === none) {
      this.#best = { placed: this.order, state: this.#state, blocked: operation };
    }
    return this.#seekUnknown(this.part.completed) ? "running" : this.#backtrack();
  }

  #tryUnknown(operation: number): SearchState {
    const twin = this.#olderTwin[operation] as number;
    if (twin === none || this.#isPlaced(twin)) {
      const next = this.transitions.next(this.#state, operation);
      if (next === noMemory) return "out of memory";
      if (next !== this.#state && !this.#makesLastRedundant(operation, next)) {
        this.#place(operation, next);
        const added = this.#remember();
        if (added === "full") return "out of memory";
        if (added === "new") return this.#restartScan();
        this.#undo();
      }
    }
    return this.#seekUnknown(operation + 1) ? "running" : this.#backtrack();
  }

  /**
   * Moves to the next unplaced operation that has an unknown outcome and was called before the return event at
   * `cursor`.
   */
  #seekUnknown(from: number): boolean {
    const { callPosition, operations, returnPosition } = this.part;
    const limit = returnPosition[(this.#cursor - 2) >>> 1] as number;
    let operation = from;
    while (operation < operations.length && this.#isPlaced(operation)) operation += 1;
    if (operation === operations.length || (callPosition[operation] as number) > limit) return false;
    this.#unknownAt = operation;
    return true;
  }

  /** Returns true if the last placed operation is optional, and omitting it still lets `operation` reach `next`. */
  #makesLastRedundant(operation: number, next: number): boolean {
    const before = this.#depth - 1;
    if (before < 0 || (this.#stack[before] as number) < this.part.completed) return false;
    return this.transitions.next(this.#stateBefore[before] as number, operation) === next;
  }

  /** Returns the call event of a candidate that is a matching read, even if a write was called before it. */
  #matchingRead(): number | undefined {
    const state = this.#state;
    for (let event = this.#next[0] as number; event % 2 === 1; event = this.#next[event] as number) {
      const operation = (event - 1) >>> 1;
      const matches = this.part.isRead[operation] && this.transitions.next(state, operation) === state;
      if (matches && !this.#makesLastRedundant(operation, state)) return event;
    }
    return undefined;
  }

  #restartScan(): SearchState {
    this.#cursor = this.#matchingRead() ?? (this.#next[0] as number);
    this.#unknownAt = none;
    return "running";
  }

  /** Backtracks past the last placed write, and continues with the next candidate. */
  #backtrack(): SearchState {
    this.#unknownAt = none;
    while (this.#depth > 0) {
      const operation = this.#undo();
      if (this.part.isRead[operation]) continue;
      if (operation < this.part.completed) {
        this.#cursor = this.#next[2 * operation + 1] as number;
        return "running";
      }
      this.#cursor = this.#firstReturn();
      if (this.#seekUnknown(operation + 1)) return "running";
    }
    return "illegal";
  }

  #firstReturn(): number {
    let event = this.#next[0] as number;
    while (event % 2 === 1) event = this.#next[event] as number;
    return event;
  }

  #place(operation: number, next: number): void {
    const depth = this.#depth;
    this.#stack[depth] = operation;
    this.#stateBefore[depth] = this.#state;
    this.#hashBefore[depth] = this.#hash;
    const isCompleted = operation < this.part.completed;
    const completedBefore = this.#highestCompleted[depth] as number;
    const unknownBefore = this.#highestUnknown[depth] as number;
    this.#highestCompleted[depth + 1] = isCompleted ? Math.max(completedBefore, operation) : completedBefore;
    this.#highestUnknown[depth + 1] = isCompleted
      ? unknownBefore
      : Math.max(unknownBefore, operation - this.part.completed);
    this.#depth = depth + 1;
    this.#state = next;
    this.#hash ^= mixed(operation);
    this.#flip(operation);
    if (!isCompleted) return;
    this.#unlink(2 * operation + 1);
    this.#unlink(2 * operation + 2);
    this.#unplaced -= 1;
  }

  #undo(): number {
    this.#depth -= 1;
    const depth = this.#depth;
    const operation = this.#stack[depth] as number;
    this.#state = this.#stateBefore[depth] as number;
    this.#hash = this.#hashBefore[depth] as number;
    this.#flip(operation);
    if (operation < this.part.completed) {
      this.#relink(2 * operation + 2);
      this.#relink(2 * operation + 1);
      this.#unplaced += 1;
    }
    return operation;
  }

  /**
   * Adds the current configuration to the cache. The cache key contains `placedBits` without the leading words that are
   * all ones and the trailing words that are all zeros. Few words remain, because operations are placed roughly in
   * index order: only overlapping operations can be reordered, and their indexes are close together.
   */
  #remember(): "new" | "seen" | "full" {
    if (this.#unplaced === 0) return "new";
    const key = this.#key;
    const placedBits = this.#placedBits;
    const full = ((this.#next[0] as number) - 1) >>> (wordBits + 1);
    const completed = ((this.#highestCompleted[this.#depth] as number) >> wordBits) + 1;
    const unknownWords = ((this.#highestUnknown[this.#depth] as number) >> wordBits) + 1;
    key[0] = mixed(this.#hash ^ Math.imul(this.#state, 0x9e3779b1));
    key[1] = this.#state;
    key[2] = full;
    key[3] = (Math.max(completed - full, 0) << 16) | unknownWords;
    let length = keyHeaderWords;
    for (let word = full; word < completed; word++) key[length++] = placedBits[word] as number;
    for (let word = 0; word < unknownWords; word++) {
      key[length++] = placedBits[this.#completedWords + word] as number;
    }
    return this.#cache.add(key, length);
  }

  #flip(operation: number): void {
    const word = this.#wordOf(operation);
    this.#placedBits[word] = (this.#placedBits[word] as number) ^ this.#bitOf(operation);
  }

  #isPlaced(operation: number): boolean {
    return ((this.#placedBits[this.#wordOf(operation)] as number) & this.#bitOf(operation)) !== 0;
  }

  #wordOf(operation: number): number {
    const { completed } = this.part;
    if (operation < completed) return operation >>> wordBits;
    return this.#completedWords + ((operation - completed) >>> wordBits);
  }

  #bitOf(operation: number): number {
    const { completed } = this.part;
    return 1 << ((operation < completed ? operation : operation - completed) & 31);
  }

  #linkEvents(): void {
    const { completed, callPosition, returnPosition } = this.part;
    const events: { event: number; position: number }[] = [];
    for (let operation = 0; operation < completed; operation++) {
      events.push({ event: 2 * operation + 1, position: callPosition[operation] as number });
      events.push({ event: 2 * operation + 2, position: returnPosition[operation] as number });
    }
    events.sort((left, right) => left.position - right.position);
    let last = 0;
    for (const { event } of events) {
      this.#next[last] = event;
      this.#previous[event] = last;
      last = event;
    }
    this.#next[last] = 0;
    this.#previous[0] = last;
  }

  #unlink(event: number): void {
    this.#next[this.#previous[event] as number] = this.#next[event] as number;
    this.#previous[this.#next[event] as number] = this.#previous[event] as number;
  }

  #relink(event: number): void {
    this.#next[this.#previous[event] as number] = event;
    this.#previous[this.#next[event] as number] = event;
  }
}

function olderTwins(part: PreparedPart<unknown, unknown>): Int32Array {
  const twins = new Int32Array(part.operations.length).fill(none);
  const lastOf = new Map<number, number>();
  for (let operation = part.completed; operation < twins.length; operation++) {
    const operationClass = part.operationClass[operation] as number;
    twins[operation] = lastOf.get(operationClass) ?? none;
    lastOf.set(operationClass, operation);
  }
  return twins;
}

/** Hashes an integer with the MurmurHash3 finalizer. */
function mixed(value: number): number {
  let hash = Math.imul(value + 1, 0x9e3779b1);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}
