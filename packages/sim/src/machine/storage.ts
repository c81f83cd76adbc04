/** The storage that a custom state machine keeps across restarts. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { deserialize, serialize } from "node:v8";

/** The methods of a state machine that change its state. */
export type WritingMethod = "apply" | "restore";

export class MachineStorage {
  /** True once a machine has asked for its `disk`. */
  usesDisk = false;
  /** True once a machine with `snapshot` has started. */
  hasSnapshots = false;
  /** The crashes that wait for a write of the machine. */
  readonly crashes: Map<WritingMethod, () => void> = new Map();
  /** The values are serialized, so that changing an object in memory does not change the disk. */
  readonly #values = new Map<string, Buffer>();
  #directory: string | undefined;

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

  wipe(): void {
    this.#values.clear();
    if (this.#directory !== undefined)
      rmSync(this.#directory, { recursive: true, force: true, maxRetries: 3 });
    this.#directory = undefined;
  }
}

/** Copies the bytes first, because a deserialized buffer shares their memory. */
function read(bytes: Buffer): unknown {
  return deserialize(Buffer.from(bytes));
}
