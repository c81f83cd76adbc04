/**
 * A suffix in the name of a test file decides when it runs. See "Build and test" in CONTRIBUTING.md.
 *
 * Tests import the sources (condition `quorate-source`). Tests of real processes use the built CLI.
 */
import { availableParallelism } from "node:os";
import { defineConfig } from "vitest/config";
import { fullTag, hasFixedSeeds, isNightly, randomTag } from "./test/harness/settings.ts";

const named = (suffix: string): string => `test/**/*.${suffix}.test.ts`;
const installed = "**/node_modules/**";

/** Loading the packages again for each file would take longer than these tests. */
const quick = { isolate: false, maxWorkers: "100%" };
/** A test of real processes needs more than one core. */
const shared = { maxWorkers: Math.max(2, Math.floor(availableParallelism() / 2)) };
const alone = { maxWorkers: 1 };

/** The projects run in this order. */
const projects = [
  { name: "check", include: [named("check")], ...quick },
  {
    name: "fast",
    include: ["test/**/*.test.ts"],
    exclude: [installed, named("{check,gate,full,nightly}")],
    ...quick,
  },
  ...["gate", "full"].flatMap((name) => [
    { name, include: [named(name)], exclude: [installed, named(`alone.${name}`)], ...shared },
    { name: `${name} alone`, include: [named(`alone.${name}`)], ...alone },
  ]),
  // These would add hours to a run of one folder.
  ...(isNightly ? [{ name: "nightly", include: [named("nightly")], testTimeout: 3_600_000, ...alone }] : []),
];

export default defineConfig({
  resolve: { conditions: ["quorate-source"] },
  // Omit "import": it would also apply to `require`, and pg would load the wrong builds of its dependencies.
  ssr: { resolve: { conditions: ["quorate-source", "node", "module", "default"] } },
  test: {
    pool: "forks",
    // The default reporter prints a line for each file and each slow test, which hides a warning.
    reporters: ["dot"],
    setupFiles: ["test/harness/propertySeed.ts", "test/search/skipWhenLate.ts"],
    testTimeout: 180_000,
    hookTimeout: 60_000,
    // The failure of a new seed is shrunk within its test.
    tags: [{ name: randomTag, timeout: hasFixedSeeds ? 180_000 : 1_800_000 }, { name: fullTag }],
    projects: projects.map((project, groupOrder) => ({
      extends: true,
      test: { ...project, sequence: { groupOrder } },
    })),
  },
});
