/** Runs the blocks marked `run` and the examples in docstrings against a real cluster. */

import { rm } from "node:fs/promises";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { fullTag } from "../harness/settings.ts";
import { filesBelow, root } from "../tidy/repoFiles.ts";
import { BlockRunner, missingProgramOf } from "./blockRunner.ts";
import { allCodeBlocks, allDocstringExamples, type CodeBlock } from "./codeBlocks.ts";
import { compile } from "./compile.ts";

const blocks = [...allCodeBlocks(), ...allDocstringExamples()];
const programs = blocks.filter((block) => block.language === "ts");

/** Standalone example programs. */
const examples = filesBelow(join(root, "examples")).filter(({ path }) => /^examples\/[^/]+\.js$/.test(path));

let folder: string;
let runner: BlockRunner;

/** The blocks that run the simulator take longer than all others together. */
function optionsOf({ text }: CodeBlock): { tags: string[] } {
  return { tags: /@quorate\/sim|quorate sim/.test(text) ? [fullTag] : [] };
}

beforeAll(async () => {
  ({ folder } = await compile(programs));
  runner = await BlockRunner.start(root, join(folder, "out"), blocks);
}, 60_000);

afterAll(async () => {
  await runner[Symbol.asyncDispose]();
  await rm(folder, { recursive: true, force: true });
});

describe("the code in the documentation", () => {
  it("includes runnable blocks and examples", () => {
    expect(programs.filter((block) => block.run).length).toBeGreaterThan(1);
    expect(examples.length).toBeGreaterThan(1);
    expect(blocks.filter((block) => block.language === "sh" && block.run).length).toBeGreaterThan(1);
  });

  for (const block of blocks.filter(({ language, run }) => ["ts", "js"].includes(language) && run)) {
    it(`runs and exits: ${block.place}`, optionsOf(block), async ({ skip }) => {
      const missing = missingProgramOf(block);
      skip(missing !== undefined, missing);
      const stdout = await runner.run(block);
      expect(stdout).not.toBe("");
      const next = blocks[blocks.indexOf(block) + 1];
      // The name of a timeline is a hash of the whole run.
      const unnamed = (text: string): string => text.replace(/[\w-]+\.(ts:|html)/g, "$1");
      if (next?.isOutput) expect(unnamed(stdout)).toBe(unnamed(next.text));
    });
  }

  it.each(examples.map(({ path, text }) => [path, text] as const))(
    "runs the example %s",
    async (path, text) => {
      const endsBy = text.includes("SIGTERM") ? "SIGTERM" : "itself";
      expect(await runner.run({ place: path, language: "js", run: true, endsBy, text })).not.toBe("");
    },
  );

  for (const block of blocks.filter(({ language, run }) => language === "sh" && run)) {
    it(`runs in a shell: ${block.place}`, optionsOf(block), async () => {
      const stdout = await runner.run(block);
      expect(stdout).not.toBe("");
      const next = blocks[blocks.indexOf(block) + 1];
      if (next?.isExcerpt) expect(stdout).toContain(next.text);
    });
  }
});
