/**
 * The snapshot files of a simulated directory. As on a journaling file system, unsynced changes reach the disk in
 * order. The unsynced changes up to a random point in that order survive a crash, and the rest are lost. That point is
 * chosen separately for each file's bytes and for the directory entries.
 */
import type { SnapshotFile } from "@quorate/raft";
import type { DeterministicRandom } from "../random.ts";

/** The content of a file, independent of its name. The arrays in `pieces` are never modified. */
interface Content {
  pieces: Uint8Array[];
  length: number;
  syncedLength: number;
}

type Names = Map<string, Content>;

type NameChange =
  | { readonly kind: "create"; readonly name: string; readonly content: Content }
  | { readonly kind: "rename"; readonly from: string; readonly to: string }
  | { readonly kind: "remove"; readonly name: string };

/** The durable content of each file, by name. */
export type FolderCopy = ReadonlyMap<string, Uint8Array>;

export class SimulatedFolder {
  readonly #random: DeterministicRandom;
  #names: Names = new Map();
  /** The directory entries as of the last sync. */
  #durableNames: Names = new Map();
  #unsynced: NameChange[] = [];

  constructor(random: DeterministicRandom) {
    this.#random = random;
  }

  list(): SnapshotFile[] {
    return [...this.#names].map(([name, { length }]) => ({ name, bytes: length }));
  }

  create(name: string): void {
    this.#change({ kind: "create", name, content: { pieces: [], length: 0, syncedLength: 0 } });
  }

  append(name: string, bytes: Uint8Array): void {
    const content = this.#contentOf(name);
    content.pieces.push(bytes);
    content.length += bytes.length;
  }

  sync(name: string): void {
    const content = this.#contentOf(name);
    content.syncedLength = content.length;
  }

  rename(from: string, to: string): void {
    this.#contentOf(from);
    this.#change({ kind: "rename", from, to });
  }

  remove(name: string): void {
    if (this.#names.has(name)) this.#change({ kind: "remove", name });
  }

  syncNames(): void {
    this.#durableNames = new Map(this.#names);
    this.#unsynced = [];
  }

  /** Returns a copy of the bytes. */
  read(name: string, offset: number, maxBytes: number): Uint8Array {
    return wholeOf(this.#contentOf(name)).slice(offset, offset + maxBytes);
  }

  crash(): void {
    const survivors = this.#upTo(this.#unsynced.length);
    for (const change of this.#unsynced.slice(0, survivors)) apply(this.#durableNames, change);
    this.#unsynced = [];
    for (const content of this.#durableNames.values()) this.#cut(content);
    this.#names = new Map(this.#durableNames);
  }

  copy(): FolderCopy {
    return new Map(
      [...this.#durableNames].map(([name, content]) => [
        name,
        wholeOf(content).slice(0, content.syncedLength),
      ]),
    );
  }

  restore(copy: FolderCopy): void {
    this.#durableNames = new Map(
      [...copy].map(([name, bytes]) => [
        name,
        { pieces: [bytes], length: bytes.length, syncedLength: bytes.length },
      ]),
    );
    this.#names = new Map(this.#durableNames);
    this.#unsynced = [];
  }

  wipe(): void {
    this.restore(new Map());
  }

  /** Flips one bit. `which` selects the file, and `at` selects the byte. Values that are too large wrap around. */
  rot(which: number, at: number): void {
    const contents = [...this.#names.values()];
    flip(contents[which % Math.max(1, contents.length)], at);
  }

  /** Flips one bit of the newest snapshot, whose name sorts last. */
  rotNewest(at: number): void {
    const names = [...this.#names.keys()].filter((name) => !name.endsWith(".partial")).toSorted();
    flip(this.#names.get(names.at(-1) ?? ""), at);
  }

  #change(change: NameChange): void {
    apply(this.#names, change);
    this.#unsynced.push(change);
  }

  #cut(content: Content): void {
    const kept = content.syncedLength + this.#upTo(content.length - content.syncedLength);
    content.pieces = [wholeOf(content).slice(0, kept)];
    content.length = kept;
    content.syncedLength = kept;
  }

  /** Returns a random integer from 0 to `most`. Consumes no randomness if `most` is 0. */
  #upTo(most: number): number {
    return most === 0 ? 0 : this.#random.below(most + 1);
  }

  #contentOf(name: string): Content {
    const content = this.#names.get(name);
    if (content === undefined) throw new Error(`ENOENT: no such file: ${name}`);
    return content;
  }
}

function flip(content: Content | undefined, at: number): void {
  if (content === undefined || content.length === 0) return;
  const damaged = wholeOf(content).slice();
  const place = at % damaged.length;
  damaged[place] = (damaged[place] as number) ^ 0x10;
  content.pieces = [damaged];
}

function apply(names: Names, change: NameChange): void {
  if (change.kind === "create") {
    names.set(change.name, change.content);
  } else if (change.kind === "remove") {
    names.delete(change.name);
  } else {
    const content = names.get(change.from);
    names.delete(change.from);
    if (content !== undefined) names.set(change.to, content);
  }
}

/** Merges a file's pieces in place and returns the result. */
function wholeOf(content: Content): Uint8Array {
  const [first] = content.pieces;
  if (content.pieces.length === 1 && first !== undefined) return first;
  const whole = new Uint8Array(content.length);
  let at = 0;
  for (const piece of content.pieces) {
    whole.set(piece, at);
    at += piece.length;
  }
  content.pieces = [whole];
  return whole;
}
