/**
 * Tests that need root or Debian packages such as strace and nftables (`pnpm test:system`). A test is skipped
 * with a reason if a requirement is missing.
 */
import { defineConfig } from "vitest/config";

/** Tests that tolerate a busy machine run two files at a time. The others run alone. */
const paired = [
  "test/system/{etcd,packaged}/*.test.ts",
  "test/system/{etcdDifferential,jepsenReport,mariadb,outbox,packages,postgresql,prometheus}.test.ts",
];

export default defineConfig({
  resolve: { conditions: ["quorate-source"] },
  // Omit "import": it would also apply to `require`, and pg would load the wrong builds of its dependencies.
  ssr: { resolve: { conditions: ["quorate-source", "node", "module", "default"] } },
  test: {
    pool: "forks",
    testTimeout: 180_000,
    hookTimeout: 60_000,
    projects: [
      {
        extends: true,
        test: { name: "paired", include: paired, maxWorkers: 2, sequence: { groupOrder: 1 } },
      },
      {
        extends: true,
        test: {
          name: "alone",
          include: ["test/system/**/*.test.ts"],
          exclude: paired,
          maxWorkers: 1,
          sequence: { groupOrder: 2 },
        },
      },
    ],
  },
});
