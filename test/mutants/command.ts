/**
 * Prints the test and the seed that kill each mutant. Exits with 1 if a mutant survives, and 2 on invalid
 * arguments.
 *
 *   npx --yes pnpm@12 mutants [NAME] [--minimize | --search]
 *
 *   NAME         selects the mutants whose id or name contains this text
 *   --minimize   prints the smallest schedule that reproduces the bug
 *   --search     runs only the seeds
 */
import { writeFileSync } from "node:fs";
import { writeSchedule } from "@quorate/sim";
import { sizeOf } from "../../packages/sim-cluster/src/schedule/schedule.ts";
import { mutants } from "./catalogue.ts";
import { runKillingTests, survivalReason } from "./killingTests.ts";
import type { Mutant } from "./mutant.ts";
import { searchAll } from "./searchPool.ts";
import { shrink } from "./shrink.ts";

const known = /^--(minimize|search)$/;

export async function runCommand(args: readonly string[]): Promise<number> {
  const filter = args.filter((word) => !word.startsWith("--")).join(" ");
  const unexpected = args.find((word) => word.startsWith("--") && !known.test(word));
  const chosen = mutants.filter(({ id, name }) => `${id} ${name}`.includes(filter));
  if (unexpected !== undefined || chosen.length === 0) {
    const what =
      unexpected === undefined ? `No mutant has "${filter}" in its name` : `Unknown option ${unexpected}`;
    process.stderr.write(`${what}. The mutants are:\n${mutants.map(({ name }) => `  ${name}`).join("\n")}\n`);
    return 2;
  }
  if (args.includes("--minimize")) return printSmallest(chosen);
  const survivors = (args.includes("--search") ? 0 : await runTests(chosen)) + (await search(chosen));
  process.stdout.write(`${chosen.length} mutants, ${survivors} survived\n`);
  return survivors === 0 ? 0 : 1;
}

/** Returns the number of survivors. */
async function runTests(chosen: readonly Mutant[]): Promise<number> {
  const outcomes = await runKillingTests(chosen);
  for (const outcome of outcomes) {
    const reason = survivalReason(outcome);
    process.stdout.write(
      `${outcome.mutant.id}: ${reason ? `SURVIVES: ${reason}` : `test: ${outcome.title}`}\n`,
    );
  }
  return outcomes.filter(survivalReason).length;
}

/** Returns the number of survivors. */
async function search(chosen: readonly Mutant[]): Promise<number> {
  const isSearchable = ({ search }: Mutant): boolean => search.kind !== "none";
  let survivors = 0;
  await searchAll(chosen.filter(isSearchable), ({ id }, { seed, description }) => {
    process.stdout.write(`${id}: ${description}\n`);
    if (seed === undefined) survivors += 1;
  });
  return survivors;
}

async function printSmallest(chosen: readonly Mutant[]): Promise<number> {
  let failures = 0;
  for (const mutant of chosen) {
    const shrunk = await shrink(mutant);
    if (shrunk === undefined) {
      const why = mutant.search.kind === "none" ? mutant.search.because : "no simulation kills the mutant";
      process.stdout.write(`${mutant.name}: no schedule: ${why}\n`);
      failures += 1;
      continue;
    }
    const { schedule, violation, runs, from } = shrunk;
    const file = `quorate-mutant-${mutant.id}.json`;
    writeFileSync(file, writeSchedule(schedule));
    process.stdout.write(
      `${mutant.name}: from ${sizeOf(from)} events to ${sizeOf(schedule)} in ${runs} runs, in ${file}\n` +
        `  ${violation.invariant} at ${violation.atMs} ms: ${violation.message}\n`,
    );
    for (const { atMs, fault } of schedule.faults) {
      process.stdout.write(`  ${atMs} ${JSON.stringify(fault)}\n`);
    }
    for (const { atMs, operation } of schedule.operations ?? []) {
      process.stdout.write(`  ${atMs} ${JSON.stringify(operation)}\n`);
    }
  }
  return failures === 0 ? 0 : 1;
}
