export type BatchOperation =
  | { readonly kind: "put"; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly kind: "delete"; readonly key: Uint8Array };

/**
 * An ordered key-value store beneath the log store, implemented by LevelDB or by the simulator. A batch is
 * atomic and is durable when `write` resolves. Batches become durable in order.
 *
 * A corrupt store may silently lose any batch, not only the last ones, and may return wrong values. Callers
 * must verify what they read.
 */
export interface BatchStore {
  /**
   * Iterates over the operations once, and may yield to the event loop during a large batch. The caller must
   * not modify their bytes afterwards. Rejects if the iterator throws.
   *
   * After one failure, all later writes reject. The failed batch may still be present when the store is
   * reopened.
   */
  write(operations: Iterable<BatchOperation>): Promise<void>;
  get(key: Uint8Array): Promise<Uint8Array | undefined>;
  /** Returns up to `limit` pairs with `from` ≤ key < `to`, in byte order. */
  range(
    from: Uint8Array,
    to: Uint8Array,
    limit: number,
  ): Promise<readonly (readonly [Uint8Array, Uint8Array])[]>;
  close(): Promise<void>;
}

/**
 * Two blocks of 4,096 bytes that are written alternately, so that a torn write never damages the newest valid
 * one.
 */
export interface SlotFile {
  /** Returns the raw content of both slots, or undefined if the file does not exist. */
  read(): Promise<readonly [Uint8Array, Uint8Array] | undefined>;
  /** Overwrites one slot and syncs. `content` is at most 4,096 bytes; the rest of the slot is zeros. */
  write(slot: 0 | 1, content: Uint8Array): Promise<void>;
  close(): Promise<void>;
}
