/**
 * A map for short-lived values, such as the requests in flight. It iterates in insertion order.
 *
 * V8 replaces the table of a `Map` after enough deletions, and the discarded table still refers to its values. Once the
 * map is in the old generation, only a full garbage collection frees its discarded tables. Those tables would therefore
 * keep finished requests alive, and V8 would promote those requests to the old generation too. This class stores only
 * slot numbers in the `Map` and keeps the values in an array, so `delete` releases a value immediately.
 */
export class InFlightMap<Key extends number | string, Value extends object> {
  readonly #slots: Map<Key, number> = new Map();
  readonly #values: (Value | undefined)[] = [];
  readonly #free: number[] = [];

  get size(): number {
    return this.#slots.size;
  }

  has(key: Key): boolean {
    return this.#slots.has(key);
  }

  get(key: Key): Value | undefined {
    const slot = this.#slots.get(key);
    return slot === undefined ? undefined : this.#values[slot];
  }

  set(key: Key, value: Value): void {
    const slot = this.#slots.get(key) ?? this.#free.pop() ?? this.#values.length;
    this.#slots.set(key, slot);
    this.#values[slot] = value;
  }

  delete(key: Key): boolean {
    const slot = this.#slots.get(key);
    if (slot === undefined) return false;
    this.#slots.delete(key);
    this.#values[slot] = undefined;
    this.#free.push(slot);
    // Shrink the arrays after a burst, so that an idle connection does not keep that memory.
    if (this.#slots.size === 0 && this.#free.length > maxIdleSlots) this.clear();
    return true;
  }

  clear(): void {
    this.#slots.clear();
    this.#values.length = 0;
    this.#free.length = 0;
  }

  *values(): Generator<Value, void> {
    for (const slot of this.#slots.values()) yield this.#values[slot] as Value;
  }

  *[Symbol.iterator](): Generator<readonly [Key, Value], void> {
    for (const [key, slot] of this.#slots) yield [key, this.#values[slot] as Value];
  }
}

const maxIdleSlots = 256;

/** Like `InFlightMap`, for values that have no key. */
export class InFlightList<Value extends object> {
  readonly #values: InFlightMap<number, Value> = new InFlightMap();
  #next = 0;

  get size(): number {
    return this.#values.size;
  }

  /** Returns a function that removes the value. */
  add(value: Value): () => void {
    const key = this.#next++;
    this.#values.set(key, value);
    return () => void this.#values.delete(key);
  }

  [Symbol.iterator](): Generator<Value, void> {
    return this.#values.values();
  }
}
