/** Checks the entry file of a service with HTTP and PostgreSQL under each test runner, from the tarballs. */
import { writeFileSync } from "node:fs";
import { beforeAll, describe, expect, it } from "vitest";
import { emptyProject, install, run, runtime, tarball } from "./project.ts";

const service = `import assert from "node:assert";
import { readFile } from "node:fs/promises";
import Fastify from "fastify";
import pg from "pg";
import { join, QuorateError } from "quorate";
import "quorate/fencing";

interface Refund {
  Params: { id: string };
}
assert(new QuorateError("CLOSED", "") instanceof Error);
assert.equal(new Date().getUTCFullYear(), 2030);
await readFile(import.meta.filename);
const cluster = await join({ env: process.env });
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL }).on("error", () => {});
const app = Fastify({ logger: true });
const done = new Set<string>();
app.post<Refund>("/refunds/:id", async ({ params: { id } }) => {
  if (done.has(id)) return {};
  done.add(id);
  const value = await cluster.kv.increment(id);
  if (process.env.IS_FIXED && value > 1) return {};
  await pool.query("INSERT INTO refunds VALUES ($1)", [id]);
  return (await fetch("http://mail/" + Math.random())).json();
});
process.once("SIGTERM", () => app.close().then(() => process.kill(process.pid)));
await app.listen({ host: "0.0.0.0", port: Number(process.env.PORT) });
`;
const placeOf = (text: string): string =>
  `service.mts:${service.split("\n").findIndex((line) => line.includes(text)) + 1}`;

const cases = `
const db = postgres();
const check = (entry, env) => checkService({
  entry,
  env: { DATABASE_URL: "postgres://app@db/shop", ...env },
  runs: 5,
  durationMs: 5_000,
  state: () => ({ mails: 0 }),
  hosts: { db, mail: () => Response.json({ mails: 1 }) },
  setup: () => db.query("CREATE TABLE refunds (id text)"),
  async load({ fetch, signal, state }) {
    for (let count = 0; !signal.aborted; count += 1) {
      const response = fetch("/refunds/" + (count >> 2), { method: "POST" });
      state.mails += (await response.then((each) => each.json()).catch(() => ({}))).mails ?? 0;
      await new Promise((resolve) => setTimeout(resolve, 500));
    }
  },
  eventually: { once: async () => (await db.query("SELECT FROM refunds GROUP BY id HAVING count(*) > 1")).rows.length === 0 },
  sometimes: { mailed: ({ mails }) => mails > 0 },
});
const story = /"once" fails[^]*increment.*${placeOf("increment")}[^]*INSERT.*${placeOf("INSERT")}/;
test("finds the bug in the source", () => assert.rejects(check("service.mts"), story));
test("finds the bug in the compiled file", () => assert.rejects(check("dist/service.mjs"), story));
test("passes the fixed service", () => check("service.mts", { IS_FIXED: "1" }));
`;

const imports = `import assert from "node:assert";
import { postgres } from "@quorate/sim";
import { checkService } from "@quorate/sim/property";`;

const runners = [
  {
    file: "vitest.test.mjs",
    command: ["node_modules/vitest/vitest.mjs", "run", "--testTimeout=300000"],
    header: `import { test } from "vitest";${imports}`,
  },
  {
    file: "jest.test.js",
    command: ["node_modules/jest/bin/jest.js", "--testTimeout=300000"],
    header: imports.replace(/import (.*) from (.*);/g, "const $1 = require($2);"),
  },
  {
    file: "node.test.mjs",
    command: ["--test", "--test-reporter=tap"],
    header: `import { test } from "node:test";${imports}`,
  },
];
const project = emptyProject();

beforeAll(async () => {
  const own = [await tarball("quorate"), await tarball("quorate-sim")];
  const tools = ["fast-check@4.11.0", "jest@30.5.2", "typescript@5.9.3", "vitest@4.1.12"];
  await install(project, [...own, ...tools, "@electric-sql/pglite@0.5.16", "fastify@5.12.10", "pg@8.23.1"]);
  writeFileSync(`${project}/service.mts`, service);
  const flags = "--noCheck --sourceMap --module nodenext --outDir dist".split(" ");
  await run("node_modules/.bin/tsc", ["service.mts", ...flags], project);
}, 600_000);

describe.for(runners)("$file", ({ command, file, header }) => {
  it.for(["node20", "node24"])("passes on %s", async (version, { skip }) => {
    writeFileSync(`${project}/${file}`, header + cases);
    const output = await run(runtime(version, skip), [...command, file], project);
    expect(output).toMatch(/3 passed|# pass 3/);
    expect(output).not.toMatch(
      /incoming request|did not exit|failed to exit|prevents .* from exiting|JEST-01/,
    );
  });
});
