/**
 * The sizes at which the store changes how it does its work. No result depends on them. The simulator lowers them, so
 * that a run with a few keys reaches the code for large stores.
 */
export interface StoreThresholds {
  /** Records are packed only while there are more keys than this, because objects are faster to use. */
  readonly maxUnpackedKeys: number;
  /** A page with more keys is split. Two adjacent pages are merged when they have half as many keys together. */
  readonly maxPageKeys: number;
  /** The number of changes in a page of the history. */
  readonly historyPageChanges: number;
  /** An entry that deletes more keys is applied in steps of this many. */
  readonly keysPerStep: number;
  /** The number of entries between corruption checks. */
  readonly checkIntervalEntries: number;
  /** The weight of a machine's commands between images. For a larger state, the interval is the size of the state. */
  readonly imageIntervalBytes: number;
  /** The most bytes of an image in one entry. */
  readonly imagePieceBytes: number;
}

export const defaultThresholds: StoreThresholds = {
  maxUnpackedKeys: 131_072,
  maxPageKeys: 256,
  historyPageChanges: 1_024,
  keysPerStep: 256,
  checkIntervalEntries: 4_096,
  imageIntervalBytes: 4 * 1024 * 1024,
  imagePieceBytes: 512 * 1024,
};
