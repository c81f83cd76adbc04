/**
 * Tests import the sources (condition `development`) and run in parallel. Process tests use the built CLI. They run
 * last, one file at a time, because they are sensitive to timing.
 */
import { defineConfig } from "vitest/config";

const sources = {
  resolve: { conditions: ["development"] },
  ssr: { resolve: { conditions: ["development", "node", "import", "module", "default"] } },
};
const timeouts = { testTimeout: 60_000, hookTimeout: 60_000 };

export default defineConfig({
  test: {
    // One worker per core. Vitest's default leaves one core idle.
    maxWorkers: "100%",
    projects: [
      {
        ...sources,
        test: {
          name: "code",
          include: ["test/**/*.test.ts"],
          exclude: ["**/node_modules/**", "test/nightly/**", "test/process/**", "test/system/**"],
          pool: "forks",
          sequence: { groupOrder: 0 },
          ...timeouts,
        },
      },
      {
        ...sources,
        test: {
          name: "processes",
          include: ["test/process/**/*.test.ts"],
          pool: "forks",
          fileParallelism: false,
          sequence: { groupOrder: 1 },
          testTimeout: 180_000,
          hookTimeout: 60_000,
        },
      },
    ],
  },
});
