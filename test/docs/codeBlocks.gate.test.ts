/** Runs the blocks marked `run` and the examples in docstrings against a real cluster. */

import { execFile } from "node:child_process";
import { readFile, rm, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { promisify } from "node:util";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { missingRequirement } from "../harness/real/requirements.ts";
import { SupervisorProcess } from "../harness/real/supervisorProcess.ts";
import { fullTag } from "../harness/settings.ts";
import { filesBelow, root } from "../tidy/repoFiles.ts";
import { allCodeBlocks, allDocstringExamples, type CodeBlock } from "./codeBlocks.ts";
import { compile, fileOf } from "./compile.ts";

const run = promisify(execFile);
const blocks = [...allCodeBlocks(), ...allDocstringExamples()];
const programs = blocks.filter((block) => block.language === "ts");

/** Standalone example programs. */
const examples = filesBelow(join(root, "examples")).filter(({ path }) => /^examples\/[^/]+\.js$/.test(path));

let folder: string;
let basePort: number;
let supervisor: SupervisorProcess;

/** Replaces the ports 7101 to 7103 with those of this test's cluster. A program listens on the next five itself. */
async function onOwnPorts(text: string): Promise<string> {
  const free = await freePortBlock(5);
  const portOf = (last: number): number => (last <= 3 ? basePort + last - 1 : free + last - 4);
  return text.replace(/127\.0\.0\.1:710([1-8])/g, (_, last) => `127.0.0.1:${portOf(Number(last))}`);
}

/** The blocks that run the simulator take longer than all others together. */
function optionsOf({ text }: CodeBlock): { tags: string[] } {
  return { tags: /@quorate\/sim|quorate sim/.test(text) ? [fullTag] : [] };
}

beforeAll(async () => {
  basePort = await freePortBlock(3);
  supervisor = new SupervisorProcess(["--base-port", String(basePort), "--ephemeral"]);
  ({ folder } = await compile(programs));
  for (const { file, text } of blocks) {
    if (file !== undefined) await writeFile(join(folder, "out", file), text);
  }
  await supervisor.ready();
}, 60_000);

afterAll(async () => {
  await supervisor[Symbol.asyncDispose]();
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
      const missing = block.text.includes("redis()")
        ? missingRequirement(["redis-server"], false)
        : undefined;
      skip(missing !== undefined, missing);
      const path = join(folder, "out", fileOf(block));
      const text = block.language === "js" ? block.text : await readFile(`${path}.js`, "utf8");
      const program = `${path}.${block.language === "js" ? "mjs" : "js"}`;
      await writeFile(program, await onOwnPorts(text));
      const running = run(process.execPath, ["--enable-source-maps", program], {
        timeout: 120_000,
        killSignal: "SIGKILL",
      });
      if (block.endsBy === "SIGTERM") running.child.stdout?.once("data", () => running.child.kill("SIGTERM"));
      const { stdout } = await running;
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
      const program = join(folder, basename(path));
      await writeFile(program, await onOwnPorts(text));
      const { stdout } = await run(process.execPath, [program], { timeout: 30_000 });
      expect(stdout).not.toBe("");
    },
  );

  for (const block of blocks.filter(({ language, run }) => language === "sh" && run)) {
    it(`runs in a shell: ${block.place}`, optionsOf(block), async () => {
      const endpoints = [0, 1, 2].map((i) => `ws://127.0.0.1:${basePort + i}`).join(",");
      const environment = { ...process.env, QUORATE_ENDPOINTS: endpoints };
      const { stdout } = await run("bash", ["-euo", "pipefail", "-c", await onOwnPorts(block.text)], {
        cwd: root,
        env: environment,
        timeout: 60_000,
      });
      expect(stdout).not.toBe("");
      const next = blocks[blocks.indexOf(block) + 1];
      if (next?.isExcerpt) expect(stdout).toContain(next.text);
    });
  }
});
