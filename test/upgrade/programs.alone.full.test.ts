/** Runs the `run` blocks of the last release's README and guides with that release and with this checkout. */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { BlockRunner, missingProgramOf } from "../docs/blockRunner.ts";
import { type CodeBlock, codeBlocksOf } from "../docs/codeBlocks.ts";
import { compile, fileOf } from "../docs/compile.ts";
import { checkoutOf, lastRelease, missingHistory } from "../harness/real/pastBuilds.ts";
import { root } from "../tidy/repoFiles.ts";
import { upgradingListAfter } from "./changelog.ts";

interface Step {
  /** A part of the row in the changelog's "Upgrading" list. */
  readonly row: string;
  /** The block no longer compiles or succeeds. Otherwise, it only prints something else. */
  readonly fails?: true;
}

const seeds: Step = { row: "A seed gives the same run only within one release." };
const returnsEarly: Step = { row: "whose work can return before its signal aborts", fails: true };

/** The blocks that behave differently now. */
const steps: Readonly<Record<string, Step>> = {
  "README.md:100": seeds,
  "docs/guide/leases/choosing-durations.md:6": returnsEarly,
  "docs/guide/leases/elections.md:59": returnsEarly,
  "docs/guide/migrating/locks.md:29": returnsEarly,
  "docs/guide/operating/access-control.md:24": {
    row: "`listen`, `peers` or `etcd`, but without `dataDir`",
    fails: true,
  },
  "docs/guide/operating/disk-space.md:5": { row: "sized exactly for the default history" },
  "docs/guide/testing/replaying-a-failure.md:6": seeds,
  "docs/guide/testing/simulation.md:8": seeds,
  "docs/guide/testing/simulation.md:22": seeds,
  "docs/guide/testing/simulation.md:34": seeds,
  "docs/guide/testing/simulation.md:48": seeds,
};

/** The blocks that print times, terms and ids as small integers, such as milliseconds, elections or log indexes. */
const withVaryingIntegers = [
  "README.md:53",
  "docs/guide/getting-started.md:24",
  "docs/guide/operating/backups.md:6",
  "docs/guide/operating/health.md:5",
  "docs/guide/operating/monitoring.md:5",
  "docs/guide/recipes/schedule.md:6",
  "docs/guide/store/expiring-keys.md:5",
];

/** The two callers in each of these blocks finish in either order. */
const withVaryingOrder = ["docs/guide/recipes/barriers.md:6", "docs/guide/store/cache-and-update.md:70"];

/** Hides times, terms, ids, and the counts of latency buckets. */
function comparable({ place }: CodeBlock, output: string): string {
  const hidden = output
    .replace(/(?<=_bucket\{.*\} )\d+$/gm, "COUNT")
    .replace(/\d{4}-\d\d-\d\dT[\d:.]+Z|\d+\.\d{4,}/g, "TIME")
    .replace(/\b[\da-f]{8}(-?[\da-f]{4}){2,}\b|(?<=checksum |\/tmp\.|127\.0\.0\.1:)\w+/g, "ID")
    .replace(/\d{10,}/g, "TERM");
  if (withVaryingOrder.includes(place)) return hidden.split(/\W+/).sort().join(" ");
  return withVaryingIntegers.includes(place) ? hidden.replace(/\d+ */g, "N ") : hidden;
}

function blocksIn(checkout: string): CodeBlock[] {
  const guides = readdirSync(join(checkout, "docs/guide"), { recursive: true, encoding: "utf8" });
  const pages = guides.filter((name) => name.endsWith(".md")).map((name) => `docs/guide/${name}`);
  return ["README.md", ...pages.sort()].flatMap((page) =>
    codeBlocksOf(page, readFileSync(join(checkout, page), "utf8")),
  );
}

function compareBlocks(checkout: string): void {
  const blocks = blocksIn(checkout);
  const runnable = blocks.filter(({ run }) => run);
  let released: BlockRunner;
  let current: BlockRunner;
  let typeErrors: readonly string[];

  beforeAll(async () => {
    const { folder, errors } = await compile(runnable.filter(({ language }) => language === "ts"));
    typeErrors = errors.split("\n");
    const copy = mkdtempSync(join(checkout, "test/dist/documentation-"));
    cpSync(folder, copy, { recursive: true });
    released = await BlockRunner.start(checkout, join(copy, "out"), blocks);
    current = await BlockRunner.start(root, join(folder, "out"), blocks);
    const runners = [released, current];
    // Some blocks print which node leads.
    const text = "npx quorate transfer a";
    for (const runner of runners) await runner.run({ ...runnable[0]!, language: "sh", text });
    return async () => {
      await Promise.all(runners.map((runner) => runner[Symbol.asyncDispose]()));
      for (const each of [folder, copy]) rmSync(each, { recursive: true });
    };
  }, 120_000);

  async function runNow(block: CodeBlock): Promise<string> {
    expect(typeErrors.filter((line) => line.includes(`${fileOf(block)}.ts`))).toEqual([]);
    return comparable(block, await current.run(block));
  }

  it("have every listed block", () => {
    const listed = [...Object.keys(steps), ...withVaryingIntegers, ...withVaryingOrder];
    expect(runnable.map(({ place }) => place)).toEqual(expect.arrayContaining(listed));
  });

  for (const block of runnable) {
    const step = steps[block.place];
    it(`${step ? "have an upgrade step for" : "print the same in"} ${block.place}`, async ({ skip }) => {
      const missing = missingProgramOf(block);
      skip(missing !== undefined, missing);
      const before = comparable(block, await released.run(block));
      if (step === undefined) return expect(await runNow(block)).toBe(before);
      expect(upgradingListAfter(lastRelease)).toContain(step.row);
      if (!step.fails) return expect(await runNow(block)).not.toBe(before);
      await expect(runNow(block)).rejects.toThrow();
      // A later block would print the alarm of the failed job.
      await current.run({ ...block, language: "sh", text: "npx quorate delete --prefix quorate/attempts/" });
    });
  }
}

const missing = missingHistory(lastRelease);

describe(`the pages of ${lastRelease}`, async () => {
  if (missing === undefined) compareBlocks(await checkoutOf(lastRelease));
  else it("run with this checkout", ({ skip }) => skip(missing));
});
