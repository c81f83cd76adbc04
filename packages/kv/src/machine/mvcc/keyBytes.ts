/** Counts the bytes of keys by kind, so that a full store can say what fills it without reading its keys. */
import { type ByteString, type QuotaUseKind, recipeKey, recipeRoot, recordKinds } from "@quorate/protocol";

export interface KeyBytes {
  bytes: number;
  /** The part of `bytes` that belongs to the keys below `quorate/`, by kind. */
  readonly recordBytes: Map<QuotaUseKind, number>;
}

const prefixes = recordKinds.map((kind) => ({ kind, prefix: recipeKey(kind, "") }));

/** Adds `bytes`, which may be negative, for a key or its timer. */
export function countKeyBytes(store: KeyBytes, key: ByteString, bytes: number): void {
  store.bytes += bytes;
  if (!key.startsWith(recipeRoot)) return;
  const kind = prefixes.find(({ prefix }) => key.startsWith(prefix))?.kind ?? "otherRecords";
  const total = (store.recordBytes.get(kind) ?? 0) + bytes;
  if (total === 0) store.recordBytes.delete(kind);
  else store.recordBytes.set(kind, total);
}
