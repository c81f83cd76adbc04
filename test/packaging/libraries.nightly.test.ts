/** `checkService` must find public bugs of npm packages, and pass the versions that fix them. */
import { cpSync } from "node:fs";
import { beforeAll, beforeEach, describe, expect, it } from "vitest";
import { startPostgresql } from "../harness/real/databaseServers.ts";
import { postgresqlIsMissing } from "../harness/real/requirements.ts";
import { emptyProject, install, run, runtime, tarball } from "./project.ts";

const project = emptyProject({ type: "module" });
const limitMs = 900_000;

const pairs = [
  { name: "graphile-worker", old: "0.16.6", fixed: "0.17.3", bug: /died of 23505: duplicate key/ },
  { name: "pg-boss", old: "10.3.2", fixed: "10.4.2", bug: /"the queue drains" fails.*throws 23505/s },
  { name: "sequelize", old: "6.6.5", fixed: "6.37.8", bug: /"no transaction is aborted" fails.*25P02/s },
];

let url: string;

beforeEach(({ skip }) => skip(postgresqlIsMissing !== undefined, postgresqlIsMissing));
beforeAll(async () => {
  if (postgresqlIsMissing !== undefined) return;
  const versions = pairs.flatMap(({ fixed, name, old }) => [
    `${name}-old@npm:${name}@${old}`,
    `${name}-fixed@npm:${name}@${fixed}`,
  ]);
  const own = [await tarball("quorate"), await tarball("quorate-sim")];
  await install(project, [...own, ...versions, "bcrypt@6.0.0", "fast-check@4.11.0", "pg@8.23.1"]);
  cpSync(new URL("libraries", import.meta.url), project, { recursive: true });
  const server = await startPostgresql();
  url = server.url;
  return () => server[Symbol.asyncDispose]();
}, limitMs);

describe.for(pairs)("$name", ({ bug, name }) => {
  const check = (node: string, version: string): Promise<string> =>
    run(node, ["check.js", name, `${name}-${version}`, url], project);

  it("fails in its old version", { timeout: limitMs }, ({ skip }) =>
    expect(check(runtime("node24", skip), "old")).rejects.toThrow(bug),
  );

  it("passes in its fixed version", { timeout: limitMs }, async ({ skip }) => {
    expect(await check(runtime("node24", skip), "fixed")).toContain("passed 50 runs");
  });
});

it("passes a service that hashes with bcrypt", { timeout: limitMs }, async () => {
  expect(await run(process.execPath, ["check.js", "bcrypt", "bcrypt", url], project)).toContain(
    "passed 50 runs",
  );
});
