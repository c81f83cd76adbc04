/** Searches a service with a database under each test runner, from the tarballs. */
import { writeFileSync } from "node:fs";
import { beforeAll, describe, expect, it } from "vitest";
import { startPostgresql } from "../harness/real/databaseServers.ts";
import { postgresqlIsMissing } from "../harness/real/requirements.ts";
import { emptyProject, install, run, runtime, tarball } from "./project.ts";

const project = emptyProject();

const service = `import pg from "pg";
const pool = new pg.Pool({ connectionString: "postgres://shop:secret@db/shop" });
setInterval(() => pool.query("INSERT INTO t VALUES (gen_random_uuid(), CURRENT_TIMESTAMP) RETURNING *"), 3000);`;

const search = (url: string): string => `
const { postgres } = require("@quorate/sim");
const { checkService } = require("@quorate/sim/property");
const { isDeepStrictEqual } = require("node:util");
const db = postgres(${url});
test("the search passes", () => checkService({
  entry: "service.mjs",
  runs: 3,
  hosts: { db },
  setup: () => db.query("CREATE TABLE t (id uuid, at timestamptz)"),
  eventually: {
    "the date is virtual": async () => {
      const { rows } = await db.query("SELECT DISTINCT date_trunc('day', at) AS day FROM t");
      return isDeepStrictEqual(rows, [{ day: new Date("2030-01-01") }]);
    },
  },
}));`;

const runners = [
  ["vitest", "", ["node_modules/vitest/vitest.mjs", "run", "--globals", "--testTimeout=120000"]],
  ["jest", "", ["node_modules/jest/bin/jest.js", "--testTimeout=120000"]],
  ["node:test", 'const { test } = require("node:test");', ["--test", "--test-reporter=tap"]],
] as const;

beforeAll(async () => {
  const own = [await tarball("quorate"), await tarball("quorate-sim")];
  await install(project, [...own, "fast-check@4.11.0", "jest@30.5.2", "vitest@4.1.12", "pg@8.23.1"]);
  writeFileSync(`${project}/service.mjs`, service);
}, 600_000);

it("says how to install PGlite", async () => {
  const script = `const test = (_, fn) => fn();${search("")}`;
  await expect(run(process.execPath, ["-e", script], project)).rejects.toThrow(
    "npm install --save-dev @electric-sql/pglite",
  );
});

describe.for(["node20", "node24"])("on %s", (version) => {
  beforeAll(() => install(project, ["@electric-sql/pglite@0.5.16"]), 600_000);

  describe.for(runners)("%s", ([, header, command]) => {
    it.for(["PGlite", "a server"])("passes with %s, and exits", async (engine, { onTestFinished, skip }) => {
      skip(engine !== "PGlite" && postgresqlIsMissing !== undefined, postgresqlIsMissing);
      const server = engine === "PGlite" ? undefined : await startPostgresql();
      onTestFinished(async () => server?.[Symbol.asyncDispose]());
      writeFileSync(`${project}/db.test.cjs`, header + search(server ? JSON.stringify(server.url) : ""));
      const output = await run(runtime(version, skip), [...command, "db.test.cjs"], project);
      expect(output).toMatch(/1 passed|# pass 1/);
      expect(output).not.toMatch(/did not exit|failed to exit|prevents .* from exiting|JEST-01/);
    });
  });
});
