/**
 * The watch protocol. One request opens a stream of responses, which all carry the id of that request. The stream ends
 * with `compacted`, `overflowed` or `failed`, or when the client sends `unwatch`.
 *
 * Flow control pauses a watch when the client has `watchWindowBytes` of data that it has not consumed. This bounds the
 * memory use of both the client and the server. The server does not buffer changes for a paused watch. It reads those
 * changes from the store's history when the watch resumes.
 */

import {
  boolean,
  type Field,
  listOf,
  nonNegative,
  oneOf,
  orUndefined,
  type ValueOf,
} from "@quorate/base/pure";
import { pairOverheadBytes } from "../limits.ts";
import { type ByteString, keyField, keyRange, pairField, type StoredKeyValue } from "../types.ts";

export const watchFields = {
  range: keyRange,
  /** The first revision to deliver, or 0 to start after all acknowledged writes. */
  from: nonNegative,
  filter: oneOf(["all", "puts", "deletes"]),
  /** Includes the previous entry with each change. */
  previous: boolean,
};

/** Selects the changes that a watch delivers. */
export type WatchFilter = ValueOf<typeof watchFields.filter>;

/** One key's change in a revision. */
export interface WatchedChange {
  readonly key: ByteString;
  /** The new entry, or undefined for a delete. */
  readonly pair: StoredKeyValue | undefined;
  /** The previous entry, if it was requested and the key existed. */
  readonly previous: StoredKeyValue | undefined;
}

/** The flow control window. The server pauses a watch that has this many unconsumed bytes. */
export const watchWindowBytes = 262_144;

/** If the changes of one revision exceed this many bytes, they are split across several responses. */
export const maxChangesBytes = 1_048_576;
/** If one revision has more than this many changes, they are split across several responses. */
export const maxChangesInResponse = 10_240;

const optionalPair = orUndefined(pairField);

/** This field is written by hand, so that the key of a put is sent only once, as part of its pair. */
const watchedChange: Field<WatchedChange> = {
  write(sink, { key, pair, previous }) {
    optionalPair.write(sink, pair);
    if (pair === undefined) keyField.write(sink, key);
    optionalPair.write(sink, previous);
  },
  read(source) {
    const pair = optionalPair.read(source, "pair");
    const key = pair === undefined ? keyField.read(source, "key") : pair.key;
    return { key, pair, previous: optionalPair.read(source, "previous") };
  },
  validate: ({ key, pair, previous }) =>
    keyField.validate(key, "key") ??
    optionalPair.validate(pair, "pair") ??
    optionalPair.validate(previous, "previous"),
};

export const watchResponses = {
  /** The requested history is older than `oldestRevision`. Ends a watch. */
  compacted: { oldestRevision: nonNegative },
  /** Ends a watch whose client reads too slowly. `revision` is the first unsent revision. */
  overflowed: { revision: nonNegative },
  /** The watch has started, and will deliver all changes after `revision`. */
  watching: { revision: nonNegative },
  /** The matching changes of one revision. If `more` is true, the revision continues in the next response. */
  changed: { revision: nonNegative, changes: listOf(watchedChange, maxChangesInResponse, 0), more: boolean },
  /**
   * Sent with id 0. The server has sent all changes up to `revision` to each watch that has started on this connection.
   */
  watchProgress: { revision: nonNegative },
};

/**
 * Returns the number of bytes that a change takes up in the flow control window. The client and server must compute the
 * same size.
 */
export function changeBytes({ key, pair, previous }: WatchedChange): number {
  return pairOverheadBytes + key.length + (pair?.value.length ?? 0) + (previous?.value.length ?? 0);
}

export function passes(filter: WatchFilter, isDelete: boolean): boolean {
  return filter === "all" || (filter === "deletes") === isDelete;
}
