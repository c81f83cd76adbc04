/**
 * Replays each annotated transcript against the core and compares the output. Run Vitest with `-u` to
 * update the files, and review the diff before committing it.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { createInterpreter, perform } from "./interpreter.ts";

const folder = join(import.meta.dirname, "testdata");

/** Regenerates the output lines, keeping comments, empty lines and commands. */
function replay(text: string): string {
  const interpreter = createInterpreter();
  const lines: string[] = [];
  for (const line of text.split("\n")) {
    if (line === "" || line.startsWith("#")) lines.push(line);
    else if (line.startsWith("> ")) lines.push(line, ...perform(interpreter, line.slice(2)));
  }
  return lines.join("\n");
}

const files = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((file) =>
  file.endsWith(".txt"),
);

describe("transcripts", () => {
  it.each(files)("%s", async (file) => {
    const path = join(folder, file);
    await expect(replay(readFileSync(path, "utf8"))).toMatchFileSnapshot(path);
  });

  it("a changed line is detected", () => {
    const text = readFileSync(join(folder, "election.txt"), "utf8");
    const changed = text.replace("granted", "refused");
    expect(changed).not.toBe(text);
    expect(replay(changed)).not.toBe(changed);
  });

  it("an unknown command stops the replay", () => {
    expect(() => replay("> add-nodes 1\n> dance")).toThrow("unknown command: dance");
  });
});
