/** Checks the unchanged services in `entries`, in a project that has their packages and the tarballs. */
import { cpSync } from "node:fs";
import { beforeAll, beforeEach, describe, expect, it } from "vitest";
import { startPostgresql } from "../../harness/real/databaseServers.ts";
import { missingRequirement, postgresqlIsMissing } from "../../harness/real/requirements.ts";
import { emptyProject, env, install, run, tarball } from "../../packaging/project.ts";

/** The calls that make up each bug, as its story must show them. */
const stories: readonly (readonly [string, RegExp])[] = [
  ["outbox-relay", /SELECT id FROM outbox.*POST broker[^\n]*("row":\d)[^\n]*mjs:20.*POST broker[^\n]*\1/s],
  ["webhook-credit", /(INSERT INTO credits VALUES \(\d+,)[^\n]*mjs:15.*\1/s],
  ["shutdown-buffer", /(\w) {2}answers POST \/events[^\n]* with 202.*\1 {2}exits with code 0/s],
  [
    "token-refresh",
    /^(?=.*kv\.update\("credential")(?=.*invalid_grant[^\n]*mjs:11.*kv\.put\("credential"[^\n]*mjs:16)/s,
  ],
  ["stale-allocator", /(invoices \{"number":\d+\}).*holds "invoices".*\1/s],
  ["setnx-expire", /SETNX[^\n]*returns 1.*SETNX[^\n]*returns 0/s],
  ["wallet-read-committed", /(update "?wallets"? set "?balance"? = \d+ )[^\n]*mjs:19.*\1/s],
  [
    "lease-clock-skew",
    /^(?=.*CLOCK).* (\w) {2}UPDATE lease[^\n]*returns \{.* (?!\1)\w {2}UPDATE lease[^\n]*returns \{/s,
  ],
];
const missing: Readonly<Record<string, string | undefined>> = {
  "setnx-expire": missingRequirement(["redis-server"], false),
  "wallet-read-committed": postgresqlIsMissing,
};
const project = emptyProject();

beforeAll(async () => {
  const filter = (path: string): boolean => !path.endsWith("node_modules");
  cpSync(new URL("entries", import.meta.url), project, { recursive: true, filter });
  const own = [await tarball("quorate"), await tarball("quorate-sim")];
  await install(project, [...own, "fast-check@4.11.0", "@electric-sql/pglite@0.5.16"]);
  if (postgresqlIsMissing !== undefined) return;
  const server = await startPostgresql();
  env.POSTGRES_URL = server.url;
  return () => server[Symbol.asyncDispose]();
}, 600_000);

describe.for(stories)("%s", { timeout: 600_000 }, ([name, story]) => {
  const search = (...given: string[]) => run(process.execPath, ["search.js", name, ...given], project);
  beforeEach(({ skip }) => skip(missing[name] !== undefined, missing[name]));

  it("fails with a story that shows the bug", async () => {
    expect(await search("buggy")).toMatch(story);
  });

  it("passes without the bug", async () => {
    expect(await search("correct")).toContain("Passed 100 runs");
  });
});
