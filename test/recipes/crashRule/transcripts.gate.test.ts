/**
 * Replays each transcript on a simulated cluster. After each line of commands, the transcript shows what has happened,
 * in seconds since that line, and then the stored counters. Run Vitest with `-u` to update the files, and review the
 * diff.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { replay } from "./interpreter.ts";

const folder = join(import.meta.dirname, "testdata");

it.each(readdirSync(folder))("%s", async (file) => {
  const path = join(folder, file);
  await expect(await replay(readFileSync(path, "utf8"))).toMatchFileSnapshot(path);
});
