/**
 * Prints the test and the seed that kill each mutant. Exits with 1 if a mutant survives, and 2 on invalid
 * arguments.
 *
 *   npx --yes pnpm@12 mutants [NAME] [--shard=I/N] [--minimize | --search | --refresh]
 *
 *   NAME         selects the mutants whose id or name contains this text
 *   --shard=I/N  selects every Nth mutant, starting with the Ith
 *   --minimize   prints the smallest schedule that reproduces the bug
 *   --search     searches the first 200 seeds on all cores
 *   --refresh    searches, and updates the seed and title caches
 */
import { writeFileSync } from "node:fs";
import { writeSchedule } from "@quorate/sim";
import { sizeOf } from "../../packages/sim/src/schedule/schedule.ts";
import { mutants } from "./catalogue.ts";
import { killBySeed, survivalReason } from "./killed.ts";
import { cacheTitles, runKillingTests } from "./killingTests.ts";
import type { Mutant } from "./mutant.ts";
import { searchedSeeds } from "./search.ts";
import { searchAll } from "./searchPool.ts";
import { readSeedCache, type SeedCache, writeSeedCache } from "./seedCache.ts";
import { shrink } from "./shrink.ts";

const known = /^--(minimize|search|refresh|shard=\d+\/\d+)$/;

export async function runCommand(args: readonly string[]): Promise<number> {
  const filter = args.filter((word) => !word.startsWith("--")).join(" ");
  const unexpected = args.find((word) => word.startsWith("--") && !known.test(word));
  const [, shard = 1, shards = 1] = /--shard=(\d+)\/(\d+)/.exec(args.join(" "))?.map(Number) ?? [];
  const chosen = mutants.filter(
    ({ id, name }, at) => at % shards === shard - 1 && `${id} ${name}`.includes(filter),
  );
  if (unexpected !== undefined || chosen.length === 0) {
    const what =
      unexpected === undefined ? `No mutant has "${filter}" in its name` : `Unknown option ${unexpected}`;
    process.stderr.write(`${what}. The mutants are:\n${mutants.map(({ name }) => `  ${name}`).join("\n")}\n`);
    return 2;
  }
  if (args.includes("--refresh") || args.includes("--search"))
    return search(chosen, args.includes("--refresh"));
  if (args.includes("--minimize")) return printSmallest(chosen);
  return printTable(chosen);
}

async function printTable(chosen: readonly Mutant[]): Promise<number> {
  const cache = readSeedCache();
  let survivors = 0;
  process.stdout.write("| mutant | test | cached seeds |\n|---|---|---|\n");
  for (const outcome of await runKillingTests(chosen)) {
    const { mutant } = outcome;
    const survives = survivalReason(outcome);
    const { by } = await killBySeed(mutant, cache);
    const isStale = by === undefined && cache[mutant.id] !== undefined;
    if (survives !== undefined || isStale) survivors += 1;
    const seeds = isStale ? "**stale: run with --refresh**" : (by ?? "none cached");
    process.stdout.write(
      `| ${mutant.name} | ${survives === undefined ? outcome.title : `**${survives}**`} | ${seeds} |\n`,
    );
  }
  process.stdout.write(`${chosen.length} mutants, ${survivors} survived\n`);
  return survivors === 0 ? 0 : 1;
}

async function search(chosen: readonly Mutant[], updatesCache: boolean): Promise<number> {
  const found = new Map<string, SeedCache[string]>();
  let survivors = 0;
  const searchable = chosen.filter(({ search }) => search.kind === "seeds");
  await searchAll(searchable, searchedSeeds, (mutant, searched) => {
    const { tried, unexpected } = searched;
    const seeds = searched.found.map(({ seed, invariant }) => `${seed} (${invariant})`).join(", ");
    if (seeds === "") survivors += 1;
    const also = unexpected === undefined ? "" : `; unexpected: ${unexpected}`;
    process.stdout.write(`${mutant.name}: ${seeds === "" ? "SURVIVES" : seeds}; of ${tried} seeds${also}\n`);
    found.set(mutant.id, searched.found);
  });
  if (updatesCache) {
    updateCache(found);
    cacheTitles(await runKillingTests(chosen));
  }
  process.stdout.write(`${searchable.length} mutants searched, ${survivors} survived\n`);
  return survivors === 0 ? 0 : 1;
}

/** Updates the cached seeds of the searched mutants, and keeps those of the others. */
function updateCache(found: ReadonlyMap<string, SeedCache[string]>): void {
  const before = readSeedCache();
  const isSearched = (id: string): boolean =>
    mutants.some((mutant) => mutant.id === id && mutant.search.kind === "seeds");
  const cache = Object.fromEntries(
    mutants
      .map(({ id }) => [id, found.get(id) ?? before[id] ?? []] as const)
      .filter(([id, seeds]) => seeds.length > 0 && isSearched(id)),
  );
  writeSeedCache(cache);
}

async function printSmallest(chosen: readonly Mutant[]): Promise<number> {
  let failures = 0;
  for (const mutant of chosen) {
    const shrunk = await shrink(mutant, readSeedCache());
    if (shrunk === undefined) {
      const why = mutant.search.kind === "none" ? mutant.search.because : "no seed kills the mutant";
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
    for (const { atMs, fault } of schedule.faults)
      process.stdout.write(`  ${atMs} ${JSON.stringify(fault)}\n`);
    for (const { atMs, operation } of schedule.operations ?? []) {
      process.stdout.write(`  ${atMs} ${JSON.stringify(operation)}\n`);
    }
  }
  return failures === 0 ? 0 : 1;
}
