/**
 * Runs each mutant's test on mutated sources. One Vitest instance has a project per mutant, which avoids
 * starting a process for each.
 */

import { join } from "node:path";
import { createVitest, type Reporter, type TestCase, type TestModule } from "vitest/node";
import { fullTag, randomTag } from "../harness/settings.ts";
import { readCache, updateCache } from "./cache.ts";
import type { Mutant } from "./mutant.ts";
import { fromSources, mutation, root } from "./sources.ts";

const batchSize = 24;
/** The limit for one batch: ten times its duration on an idle machine. */
const maxRunMs = 1_800_000;

export interface TestOutcome {
  readonly mutant: Mutant;
  /** `missing` means that no test has the title, or that the file failed to load. */
  readonly state: "failed" | "passed" | "missing";
  /** The title of the first test that failed. */
  readonly title?: string;
  /** The first line of the failure message. */
  readonly message: string;
  /** True if the mutated file was loaded. A mutant in unused code proves nothing. */
  readonly wasApplied: boolean;
}

/** Runs the cached test of each mutant. If that test does not fail, runs the mutant's file up to its first failure. */
export async function runKillingTests(mutants: readonly Mutant[]): Promise<TestOutcome[]> {
  const outcomes: TestOutcome[] = [];
  for (let at = 0; at < mutants.length; at += batchSize) {
    const batch = mutants.slice(at, at + batchSize);
    const { titles } = readCache();
    const cached = batch.filter(({ id }) => id in titles);
    const killed = (await runTests(cached, titles)).filter(({ state }) => state === "failed");
    const rest = batch.filter((mutant) => !killed.some((outcome) => outcome.mutant === mutant));
    outcomes.push(...killed, ...(await runTests(rest, {})));
    updateCache((cache) => {
      for (const { mutant, title } of outcomes) if (title !== undefined) cache.titles[mutant.id] = title;
    });
  }
  return outcomes;
}

async function runTests(mutants: readonly Mutant[], titles: Record<string, string>): Promise<TestOutcome[]> {
  if (mutants.length === 0) return [];
  const applied = new Set<Mutant>();
  const running = new Set<string>();
  const reporter: Reporter = {
    onTestModuleStart: ({ project }) => void running.add(project.name),
    onTestModuleEnd: ({ project }) => void running.delete(project.name),
  };
  const vitest = await createVitest("test", {
    config: false,
    root,
    watch: false,
    maxWorkers: "100%",
    reporters: [reporter],
    projects: mutants.map((mutant) => ({
      ...fromSources,
      root,
      plugins: [mutation(mutant, () => applied.add(mutant))],
      test: {
        name: mutant.name,
        include: [mutant.killedBy],
        setupFiles: ["test/harness/propertySeed.ts", "test/mutants/stopAtFailure.ts"],
        tags: [{ name: randomTag }, { name: fullTag }],
        pool: "threads",
        testTimeout: 60_000,
      },
    })),
  });
  try {
    const specifications = mutants.map(({ id, name, killedBy }) => {
      const project = vitest.projects.find((each) => each.name === name);
      if (project === undefined) throw new Error(`Vitest made no project for "${name}".`);
      return project.createSpecification(join(root, killedBy), {
        testNamePattern: endsWith(titles[id] ?? ""),
      });
    });
    const { testModules } = await within(vitest.runTestSpecifications(specifications), maxRunMs, () => [
      ...running,
    ]);
    return mutants.map((mutant) => {
      const module = testModules.find(({ project }) => project.name === mutant.name);
      return { mutant, ...outcomeOf(module), wasApplied: applied.has(mutant) };
    });
  } finally {
    await vitest.close();
  }
}

/** An error while the file loads does not count as a kill. */
function outcomeOf(module: TestModule | undefined): Pick<TestOutcome, "state" | "message" | "title"> {
  const [failed] = module?.children.allTests("failed") ?? [];
  if (failed !== undefined) return { state: "failed", message: failureMessage(failed), title: failed.name };
  const [passed] = module?.children.allTests("passed") ?? [];
  return { state: passed === undefined ? "missing" : "passed", message: firstError(module) };
}

function failureMessage(test: TestCase): string {
  return firstLine(test.result().errors?.[0]?.message);
}

function firstError(module: TestModule | undefined): string {
  return firstLine(module?.errors()[0]?.message);
}

function firstLine(message: string | undefined): string {
  return message?.split("\n")[0] ?? "";
}

/** An external timeout, because a mutant can cause an infinite loop that blocks the test's own timer. */
async function within<T>(result: Promise<T>, maxMs: number, running: () => readonly string[]): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(
      () =>
        reject(
          new Error(
            `After ${maxMs} ms the tests of these mutants are still running: ${running().join("; ")}.`,
          ),
        ),
      maxMs,
    );
  });
  try {
    return await Promise.race([result, late]);
  } finally {
    clearTimeout(timer);
  }
}

function endsWith(title: string): RegExp {
  return new RegExp(`${title.replace(/[.*+?^${}()|[\]\\]/g, "\\$&")}$`);
}

/** Explains why the mutant survived its test. Returns undefined if it was killed. */
export function survivalReason({ mutant, state, message, wasApplied }: TestOutcome): string | undefined {
  if (!wasApplied) return `${mutant.killedBy} does not load ${mutant.file}`;
  if (state === "missing") return `${mutant.killedBy} ran no test: ${message}`;
  return state === "passed" ? `${mutant.killedBy} passes with the patch` : undefined;
}
