/**
 * Runs every random suite on new seeds, in rounds, until the time is up. Saves each failure with the command that
 * replays it. Exits with 1 if a test failed, and 2 on invalid arguments or if a suite ran no test.
 *
 *   npx --yes pnpm@12 test:search MINUTES [NAME]...
 *
 *   NAME  selects the suites whose path contains this text
 */
import { randomInt } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createVitest, type Reporter } from "vitest/node";
import { failuresFolder, randomTag } from "../harness/settings.ts";
import { root } from "../tidy/repoFiles.ts";
import { type RandomSuite, randomSuites } from "./suites.ts";

interface Tally {
  failed: number;
  /** The number of tests that have passed, by file. */
  readonly passed: Map<string, number>;
}

type Errors = readonly { readonly message?: string; readonly cause?: unknown }[];

const print = (line: string): boolean => process.stdout.write(`${line}\n`);

export async function runCommand([minutes, ...names]: readonly string[]): Promise<number> {
  const all = randomSuites();
  const unknown = names.find((name) => !all.some(({ file }) => file.includes(name)));
  if (!(Number(minutes) > 0) || unknown !== undefined) {
    const problem =
      unknown === undefined
        ? "MINUTES must be a positive number, such as 0.5."
        : `No suite has "${unknown}" in its path. The suites are:\n  ${all.map(({ file }) => file).join("\n  ")}`;
    process.stderr.write(`Usage: pnpm test:search MINUTES [NAME]...\n${problem}\n`);
    return 2;
  }
  const suites = all.filter(({ file }) => names.length === 0 || names.some((name) => file.includes(name)));
  const endMs = Date.now() + Number(minutes) * 60_000;
  const tally: Tally = { failed: 0, passed: new Map(suites.map(({ file }) => [file, 0])) };
  while (Date.now() < endMs) await runRound(suites, randomInt(1_000, 2 ** 31), endMs, tally);
  for (const [file, count] of tally.passed) print(`${String(count).padStart(7)} ${file}`);
  print(`${[...tally.passed.values()].reduce((sum, count) => sum + count)} passed, ${tally.failed} failed`);
  if (tally.failed > 0) return 1;
  const missed = suites.filter(({ file }) => tally.passed.get(file) === 0).length;
  if (missed > 0) print(`${missed} of the suites ran no test. Allow more time, or name fewer suites.`);
  return missed > 0 ? 2 : 0;
}

/** A test that is running when the time is up may finish. */
async function runRound(
  suites: readonly RandomSuite[],
  seed: number,
  endMs: number,
  tally: Tally,
): Promise<void> {
  print(`Running ${suites.length} suites from seed ${seed}.`);
  process.env.QUORATE_TEST_SEED = String(seed);
  const vitest = await createVitest("test", { root, watch: false, reporters: [reporterOf(seed, tally)] });
  vitest.provide("searchEndMs", endMs);
  try {
    const specifications = (await vitest.globTestSpecifications()).flatMap(({ project, moduleId }) => {
      const suite = suites.find(({ file }) => join(root, file) === join(moduleId));
      const filter = suite?.hasProperties ? {} : { testTagsFilter: [randomTag] };
      return suite === undefined ? [] : [project.createSpecification(moduleId, filter)];
    });
    await vitest.runTestSpecifications(specifications);
  } finally {
    await vitest.close();
  }
}

function reporterOf(seed: number, tally: Tally): Reporter {
  const save = (file: string, title: string, errors: Errors): void => {
    if (errors.length === 0) return;
    tally.failed += 1;
    const messages = errors.map(messageOf).join("\n");
    const replay = `Replay the file: QUORATE_TEST_SEED=${seed} node_modules/.bin/vitest run ${file}`;
    const path = join(failuresFolder, `${seed}-${tally.failed}.txt`);
    mkdirSync(join(root, failuresFolder), { recursive: true });
    writeFileSync(join(root, path), `${file}: ${title}\n${messages}\n${replay}\n`);
    print(`FAILED ${file}: ${title}: ${messages.split("\n")[0]}\n  saved in ${path}`);
  };
  return {
    onTestCaseResult(test) {
      const file = test.module.relativeModuleId;
      const { state, errors = [] } = test.result();
      if (state === "passed") tally.passed.set(file, (tally.passed.get(file) ?? 0) + 1);
      else save(file, test.fullName, errors);
    },
    onTestModuleEnd(module) {
      for (const suite of [module, ...module.children.allSuites()]) {
        save(module.relativeModuleId, "outside a test", suite.errors());
      }
    },
    onTestRunEnd: (_, errors) => save("test", "an unhandled error", errors),
  };
}

/** fast-check gives the counterexample in its own error, and the reason in the cause. */
function messageOf({ message = "", cause }: Errors[number]): string {
  const reason = cause ? messageOf(cause) : "";
  return message.includes(reason) ? message : `${message}\nCaused by: ${reason}`;
}
