/** The storage that a custom state machine keeps across restarts. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { deserialize, serialize } from "node:v8";
import { errorCode } from "@quorate/base";

/** The methods of a state machine that change its state. */
export type WritingMethod = "apply" | "restore";

/** The content of each file by path, or undefined for a folder. */
export type Files = ReadonlyMap<string, Buffer | undefined>;

export class MachineStorage {
  /** True once a machine has asked for its `disk`. */
  usesDisk = false;
  /** True once a machine with `snapshot` has started. */
  hasSnapshots = false;
  /** True if the last machine used `directory`, and had no method to close it. */
  isLeftOpen = false;
  /** The crashes that wait for a write of the machine. */
  readonly crashes: Map<WritingMethod, () => void> = new Map();
  /** The values are serialized, so that changing an object in memory does not change the disk. */
  readonly #values = new Map<string, Buffer>();
  #directory: string | undefined;

  get usesDirectory(): boolean {
    return this.#directory !== undefined;
  }

  get directory(): string {
    this.#directory ??= mkdtempSync(join(tmpdir(), "quorate-machine-"));
    return this.#directory;
  }

  /**
   * Returns the `disk` of one process. Running code cannot be killed, so a dead process continues on its own copy.
   * `wrote` is called after each write that has survived.
   */
  openDisk(process: { readonly isAlive: boolean }, wrote: (write: string) => void): Map<string, unknown> {
    const values = this.#values;
    const disk = new Map([...values].map(([key, bytes]): [string, unknown] => [key, read(bytes)]));
    for (const name of ["set", "delete", "clear"] as const) {
      const write = (key: string, value?: unknown): unknown => {
        const bytes = serialize(value);
        const result = Reflect.apply(Map.prototype[name], disk, [key, read(bytes)]);
        if (!process.isAlive) return result;
        values[name](key, bytes);
        wrote(`disk.${name}(${JSON.stringify(key) ?? ""})`);
        return result;
      };
      Object.defineProperty(disk, name, { value: write });
    }
    return disk;
  }

  /** Returns what a kill would leave in `directory`, or undefined if another thread is changing the files. */
  copyFiles(): Files | undefined {
    if (this.#directory === undefined) return undefined;
    try {
      const files = readFiles(this.#directory);
      return isDeepStrictEqual(files, readFiles(this.#directory)) ? files : undefined;
    } catch (error) {
      if (errorCode(error) === "ENOENT") return undefined;
      throw error;
    }
  }

  /** Takes back what a killed process went on to write. */
  revertFiles(files: Files): void {
    if (this.#directory === undefined) return;
    rmSync(this.#directory, { recursive: true, maxRetries: 3 });
    mkdirSync(this.#directory);
    for (const [path, content] of files) {
      if (content === undefined) mkdirSync(path);
      else writeFileSync(path, content);
    }
  }

  wipe(): void {
    this.#values.clear();
    if (this.#directory !== undefined) {
      rmSync(this.#directory, { recursive: true, force: true, maxRetries: 3 });
    }
    this.#directory = undefined;
  }
}

/** Returns undefined if the directory has something that cannot be copied, such as a link or a socket. */
function readFiles(directory: string): Files | undefined {
  const files = new Map<string, Buffer | undefined>();
  for (const entry of readdirSync(directory, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile() && !entry.isDirectory()) return undefined;
    const path = join(entry.parentPath, entry.name);
    files.set(path, entry.isFile() ? readFileSync(path) : undefined);
  }
  return files;
}

/** Copies the bytes first, because a deserialized buffer shares their memory. */
function read(bytes: Buffer): unknown {
  return deserialize(Buffer.from(bytes));
}
