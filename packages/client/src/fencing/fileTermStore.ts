import { open, readFile, rename } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { QuorateError } from "@quorate/raft";
import type { TermStore } from "./fencedResource.ts";

/** `{"quorateTerm":42,"again":42}`. The term is stored twice to detect a corrupt digit. */
const content = /^\{"quorateTerm":(\d{1,16}),"again":(\d{1,16})\}\n$/;

/**
 * Stores the highest term in a file, which is replaced atomically and synced. Its directory must exist on a
 * local disk, and only one process may use the file.
 *
 * A corrupt file causes `STORAGE_FAILED`. Reading it as 0 would admit every old term again.
 */
export function fileTermStore(path: string): TermStore {
  const file = resolve(path);
  return {
    async read() {
      const text = await textOf(file);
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
      const fresh = `${file}.new`;
      await writeSynced(fresh, `{"quorateTerm":${term},"again":${term}}\n`);
      await rename(fresh, file);
      // Sync the directory, or a power failure could undo the rename.
      const folder = await open(dirname(file), "r");
      try {
        await folder.sync();
      } finally {
        await folder.close();
      }
    },
  };
}

async function textOf(file: string): Promise<string | undefined> {
  try {
    return await readFile(file, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

async function writeSynced(file: string, text: string): Promise<void> {
  const handle = await open(file, "w", 0o600);
  try {
    await handle.writeFile(text);
    await handle.sync();
  } finally {
    await handle.close();
  }
}
