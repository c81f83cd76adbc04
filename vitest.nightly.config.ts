/** Long-running tests (`pnpm nightly`). They run one file at a time and need an idle machine. */
import { defineConfig } from "vitest/config";

export default defineConfig({
  resolve: { conditions: ["quorate-source"] },
  ssr: { resolve: { conditions: ["quorate-source", "node", "import", "module", "default"] } },
  test: {
    include: ["test/nightly/**/*.test.ts"],
    pool: "forks",
    fileParallelism: false,
    testTimeout: 3_600_000,
    hookTimeout: 60_000,
  },
});
