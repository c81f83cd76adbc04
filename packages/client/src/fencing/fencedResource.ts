/**
 * Fences a resource that one process owns, such as a directory or an HTTP service.
 *
 *   run(term) ─▶ lower than the highest term?  throw StaleTermError
 *             ─▶ higher?  reject older terms, wait for their running operations, persist the term
 *             ─▶ run the operation (operations with the same term may overlap)
 *
 * A term must be durable before its first operation runs. Otherwise a restart would admit older terms again.
 */

import { open, readFile, readlink, realpath, rename, stat } from "node:fs/promises";
import { dirname, isAbsolute, resolve, sep } from "node:path";
import { errorCode, errorText, QuorateError, requireFunction, syncFile, Wakeup, within } from "@quorate/base";
import {
  abortSignal,
  filePath,
  integer,
  optionSet,
  parseOptions,
  parseValue,
  required,
  unchecked,
  withDefault,
  withMethods,
} from "@quorate/base/options";
import { StaleTermError } from "@quorate/client-base";
import { requireResource, requireTerm } from "./term.ts";

/** Durable storage for the highest term. Only one process may use the storage. */
export interface TermStore {
  /** Returns the last written term, or 0 if there is none. Must reject if the stored term cannot be read reliably. */
  read(): Promise<number>;
  /** Resolves when the term is synced to durable storage. */
  write(term: number): Promise<void>;
}

export interface FencedResourceOptions {
  /** The name used in errors: 1 to 255 printable ASCII characters. */
  readonly resource: string;
  readonly store: TermStore;
  /**
   * How many operations may wait for operations with an older term to finish, from 1 to 100,000. Further operations
   * reject with `OVERLOADED`. Default: 1,024.
   */
  readonly maxWaiting?: number;
}

const optionsOfOpen = optionSet<FencedResourceOptions, "maxWaiting">({
  resource: required(unchecked),
  store: required(withMethods("read", "write")),
  maxWaiting: withDefault(integer(1, 100_000), 1_024),
});

const optionsOfRun = optionSet<{ readonly signal?: AbortSignal }>({ signal: abortSignal });

export class FencedResource {
  readonly resource: string;
  readonly #store: TermStore;
  readonly #maxWaiting: number;
  /** The highest durable term. */
  #highest: number;
  /** The highest term passed to `run`, or `#highest` if that is higher. Lower terms are rejected. */
  #announced: number;
  #running = 0;
  #waiting = 0;
  /** Resolves when no operation is running. */
  readonly #idle: Wakeup = new Wakeup();
  #raising: { readonly term: number; readonly done: Promise<void> } | undefined;

  private constructor({ resource, store, maxWaiting }: Required<FencedResourceOptions>, highest: number) {
    this.resource = resource;
    this.#store = store;
    this.#maxWaiting = maxWaiting;
    this.#highest = highest;
    this.#announced = highest;
  }

  /** Loads the highest term from the store. Rejects with `INVALID_ARGUMENT` or the store's error. */
  static async open(options: FencedResourceOptions): Promise<FencedResource> {
    const { resource, store, maxWaiting } = parseOptions(optionsOfOpen, options, "FencedResource.open()");
    requireResource(resource);
    const highest = await store.read();
    if (highest !== 0) requireTerm(highest);
    return new FencedResource({ resource, store, maxWaiting }, highest);
  }

  /** The highest term seen so far, or 0 if there is none. */
  get highest(): number {
    return this.#announced;
  }

  /**
   * Runs `operation` under `term` and returns its result. An operation with a newer term waits until the running
   * operations finish. Give each operation its own timeout, because an operation that hangs would block all newer
   * terms. `signal` cancels only the wait before the operation starts.
   *
   * Rejects with `StaleTermError`, `ABORTED`, `OVERLOADED`, or the error of the store or the operation.
   */
  async run<Result>(
    term: number,
    operation: () => Result | Promise<Result>,
    options: { readonly signal?: AbortSignal } = {},
  ): Promise<Result> {
    const { signal } = parseOptions(optionsOfRun, options, "resource.run()");
    requireFunction(operation, "The operation");
    requireTerm(term);
    throwIfAborted(signal);
    this.#refuseOlder(term);
    this.#announced = term;
    if (this.#highest < term) await this.#wait(() => this.#raiseTo(term), signal);
    // Check again, because a newer term may have arrived during the wait.
    this.#refuseOlder(term);
    this.#running += 1;
    try {
      return await operation();
    } finally {
      this.#running -= 1;
      if (this.#running === 0) this.#idle.wake();
    }
  }

  #refuseOlder(term: number): void {
    if (term < this.#announced) throw new StaleTermError(this.resource, term, this.#announced);
  }

  async #wait(task: () => Promise<void>, signal: AbortSignal | undefined): Promise<void> {
    if (this.#waiting >= this.#maxWaiting) {
      throw new QuorateError(
        "OVERLOADED",
        `Too many operations (${this.#waiting}) are waiting for ${JSON.stringify(this.resource)}. Try again later.`,
        { retryable: true },
      );
    }
    this.#waiting += 1;
    try {
      await within(task(), signal);
      throwIfAborted(signal);
    } finally {
      this.#waiting -= 1;
    }
  }

  /**
   * Persists one term at a time. If the write fails, older terms are still rejected, and the next operation retries the
   * write.
   */
  async #raiseTo(term: number): Promise<void> {
    while (this.#highest < term) {
      if (this.#raising !== undefined && this.#raising.term < term) {
        // Ignore a failure to persist an older term. The operations that use that term receive the error.
        await this.#raising.done.catch(() => {});
        continue;
      }
      this.#raising ??= { term, done: this.#raise(term) };
      await this.#raising.done;
    }
  }

  async #raise(term: number): Promise<void> {
    try {
      await this.#drain();
      await this.#store.write(term);
      this.#highest = term;
    } finally {
      this.#raising = undefined;
    }
  }

  async #drain(): Promise<void> {
    while (this.#running > 0) await this.#idle.wait();
  }
}

function throwIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted) {
    throw new QuorateError("ABORTED", "The operation was aborted before it started.", {
      cause: signal.reason,
    });
  }
}

/** Matches a term file, such as `{"quorateTerm":42,"again":42}`. The term is stored twice to detect a corrupt digit. */
const content = /^\{"quorateTerm":(\d{1,16}),"again":(\d{1,16})\}\n$/;

/**
 * Stores the highest term in a file, which is replaced atomically and synced. The file's directory must already exist
 * and be on a local disk, and only one process may use the file. Symbolic links are followed. A file with several hard
 * links is overwritten in place, so that all its names keep the term.
 *
 * An I/O error or a corrupt file causes `STORAGE_FAILED`. Treating a corrupt file as term 0 would admit every old
 * term again.
 */
export function fileTermStore(path: string): TermStore {
  const file = resolve(parseValue(filePath, path, "path"));
  return {
    async read() {
      const text = await unlessMissing(readFile(file, "utf8")).catch((error: unknown) => {
        throw fileFailed(file, error);
      });
      if (text === undefined) return 0;
      const [, term, again] = content.exec(text) ?? [];
      const value = Number(term);
      if (term !== undefined && term === again && Number.isSafeInteger(value)) return value;
      throw new QuorateError(
        "STORAGE_FAILED",
        `${file} is corrupt or is not a term file. To repair it, write {"quorateTerm":N,"again":N} and a newline. ` +
          "N must be the highest term that may have been used, and at least the lease's current term.",
      );
    },
    async write(term) {
      requireTerm(term);
      await replaceFile(file, `{"quorateTerm":${term},"again":${term}}\n`).catch((error: unknown) => {
        throw fileFailed(file, error);
      });
    },
  };
}

function fileFailed(file: string, cause: unknown): QuorateError {
  const advice = "Check that its directory exists, is writable and has free space.";
  return new QuorateError(
    "STORAGE_FAILED",
    `Cannot use the term file ${file}: ${errorText(cause)}. ${advice}`,
    { cause },
  );
}

/** Follows symbolic links, even if the file at their end does not exist yet. */
async function targetOf(path: string): Promise<string> {
  // `realpath` rejects a cycle of links, which limits the recursion.
  const real = await unlessMissing(realpath(path));
  if (real !== undefined) return real;
  const target = await unlessMissing(readlink(path));
  if (target === undefined) return path;
  // `resolve` would remove a `..` together with the name before it, which may be a link.
  return targetOf(isAbsolute(target) ? target : `${dirname(path)}${sep}${target}`);
}

async function replaceFile(path: string, text: string): Promise<void> {
  const file = await targetOf(path);
  const links = (await unlessMissing(stat(file)))?.nlink ?? 0;
  if (links > 1) return writeSynced(file, "r+", text);
  const fresh = `${file}.new`;
  await writeSynced(fresh, "w", text);
  await rename(fresh, file);
  // Sync the directory, or a power failure could undo the rename. Windows cannot do that.
  if (process.platform === "win32") return;
  const folder = await open(dirname(file), "r");
  try {
    await syncFile(folder);
  } finally {
    await folder.close();
  }
}

async function unlessMissing<Result>(operation: Promise<Result>): Promise<Result | undefined> {
  try {
    return await operation;
  } catch (error) {
    if (errorCode(error) === "ENOENT") return undefined;
    throw error;
  }
}

async function writeSynced(file: string, flags: "w" | "r+", text: string): Promise<void> {
  const handle = await open(file, flags, 0o600);
  try {
    await handle.writeFile(text);
    await handle.truncate(text.length);
    await syncFile(handle);
  } finally {
    await handle.close();
  }
}
