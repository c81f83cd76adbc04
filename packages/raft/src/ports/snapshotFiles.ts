export interface SnapshotFile {
  /** At most 100 characters from `[A-Za-z0-9._-]`. */
  readonly name: string;
  readonly bytes: number;
}

export interface SnapshotFiles {
  /** Lists the files in any order. */
  list(): Promise<readonly SnapshotFile[]>;
  /** Creates an empty file, replacing any existing one. */
  create(name: string): Promise<void>;
  /** Appends to a file from `create`. Calls for one file must not overlap. The data is durable after `sync`. */
  append(name: string, bytes: Uint8Array): Promise<void>;
  /** Makes the file's content durable, but not its name. */
  sync(name: string): Promise<void>;
  /** Renames atomically, replacing any existing file. Durable after `syncNames`. */
  rename(from: string, to: string): Promise<void>;
  /** Removes the file if it exists. Durable after `syncNames`. */
  remove(name: string): Promise<void>;
  /** Makes all earlier calls of `create`, `rename` and `remove` durable. */
  syncNames(): Promise<void>;
  /** Reads `maxBytes` starting at `offset`, or fewer at the end of the file. Rejects if the file does not exist. */
  read(name: string, offset: number, maxBytes: number): Promise<Uint8Array>;
  close(): Promise<void>;
}
