/**
 * Tests that need root or Debian packages such as strace and nftables (`pnpm test:system`). A test is skipped
 * with a reason if a requirement is missing.
 */
import { defineConfig } from "vitest/config";

export default defineConfig({
  resolve: { conditions: ["quorate-source"] },
  // Omit "import": it would also apply to `require`, and pg would load the wrong builds of its dependencies.
  ssr: { resolve: { conditions: ["quorate-source", "node", "module", "default"] } },
  test: {
    include: ["test/system/**/*.test.ts"],
    pool: "forks",
    fileParallelism: false,
    testTimeout: 180_000,
    hookTimeout: 60_000,
  },
});
