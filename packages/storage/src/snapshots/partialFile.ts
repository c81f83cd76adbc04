/**
 * A snapshot file that is being written under a temporary name. `commit` appends the trailer, syncs the file, renames
 * it and syncs the directory. If the file is never committed, the node removes it at the next startup.
 */
import { extendChecksum } from "@quorate/base";
import type { SnapshotFiles } from "@quorate/raft";
import { encodeTrailer, fileNameOf, preamble, type Trailer } from "./format.ts";

/**
 * The file is synced each time this many bytes have been appended. One large sync at the end would delay the syncs of
 * the Raft log.
 */
const syncBytes = 4 * 1024 * 1024;

export class PartialFile {
  readonly #files: SnapshotFiles;
  readonly #name: string;
  #unsynced = 0;
  #length = 0;
  #sum = 0;
  #failed = false;

  private constructor(files: SnapshotFiles, name: string) {
    this.#files = files;
    this.#name = name;
  }

  static async begin(files: SnapshotFiles, name: string): Promise<PartialFile> {
    await files.create(name);
    await files.append(name, preamble);
    return new PartialFile(files, name);
  }

  /** The size of the content so far. */
  get bytes(): number {
    return this.#length;
  }

  /** CRC-32 of the content. */
  get checksum(): number {
    return this.#sum;
  }

  /** True if a write failed or the file was removed. The file's content is then unknown. */
  get isBroken(): boolean {
    return this.#failed;
  }

  async append(chunk: Uint8Array): Promise<void> {
    await this.#guard(async () => {
      await this.#files.append(this.#name, chunk);
      this.#length += chunk.length;
      this.#sum = extendChecksum(this.#sum, chunk);
      this.#unsynced += chunk.length;
      if (this.#unsynced < syncBytes) return;
      await this.#files.sync(this.#name);
      this.#unsynced = 0;
    });
  }

  /** Makes the file durable under its final name, and returns that name. */
  async commit(described: Trailer, finalName: string = fileNameOf(described.header)): Promise<string> {
    await this.#guard(async () => {
      await this.#files.append(this.#name, encodeTrailer(described));
      await this.#files.sync(this.#name);
      await this.#files.rename(this.#name, finalName);
      await this.#files.syncNames();
    });
    return finalName;
  }

  async remove(): Promise<void> {
    this.#failed = true;
    await this.#files.remove(this.#name);
  }

  async #guard(step: () => Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      this.#failed = true;
      throw error;
    }
  }
}
