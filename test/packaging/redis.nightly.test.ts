/** `checkService` must find bugs of services that use Redis, and pass the versions that fix them. */
import { cpSync } from "node:fs";
import { beforeAll, beforeEach, describe, expect, it } from "vitest";
import { missingRequirement } from "../harness/real/requirements.ts";
import { root } from "../tidy/repoFiles.ts";
import { emptyProject, install, run, tarball } from "./project.ts";

const project = emptyProject({ type: "module" });
const missing = missingRequirement(["redis-server"], false);
const timeout = 900_000;
const seeds = ["1", "2", "3"];

const staleTicket = /"no ticket is given twice" fails.*(PAUSED|DELAYED).*SET tickets \d+/s;

/** Each has the name of a service, for Redlock with the TTL in ms, and its story. */
const bugs = [
  ["bullmq", /"every accepted user has a mail" fails.*BZPOPMIN bull:mail:marker 5 throws ECONNRESET/s],
  ["redlock 5000", staleTicket],
  ["redlock 30000", staleTicket],
  ["redlock 60000", staleTicket],
  ["rateLimit", /"a new user is welcome" fails.*OUTAGE of cache.*NOSCRIPT/s],
  ["limiter", /"the limit ends" fails.*INCR attempts:ada/s],
  ["cache", /"each new price is served" fails.*DEL price:(\d+).*SET price:\1 1 EX 3600/s],
] as const;

beforeEach(({ skip }) => skip(missing !== undefined, missing));
beforeAll(async () => {
  if (missing !== undefined) return;
  const own = [await tarball("quorate"), await tarball("quorate-sim")];
  const clients = ["ioredis@5.11.1", "redis@6.4.0", "redlock@5.0.0-beta.2", "pg@8.23.1"];
  const queues = ["bullmq-old@npm:bullmq@6.1.2", "bullmq-fixed@npm:bullmq@6.3.3"];
  const limiters = [
    "rate-limit-redis-old@npm:rate-limit-redis@3.0.1",
    "rate-limit-redis-fixed@npm:rate-limit-redis@6.0.1",
  ];
  const tools = ["fast-check@4.11.0", "@electric-sql/pglite@0.5.16"];
  // The two limiters ask for different versions of express-rate-limit, which the service does not use.
  await install(project, ["--legacy-peer-deps", ...own, ...clients, ...queues, ...limiters, ...tools]);
  cpSync(new URL("redis", import.meta.url), project, { recursive: true });
}, timeout);

describe.for(bugs)("%s", { timeout }, ([title, story]) => {
  const [name = "", ...ttlMs] = title.split(" ");
  const check = (twin: string, seed: string) =>
    run(process.execPath, ["check.js", name, twin, seed, ...ttlMs], project);

  it.for(seeds)("fails with the seed %s", (seed) => expect(check("buggy", seed)).rejects.toThrow(story));

  it.for(seeds)("passes without the bug, with the seed %s", async (seed) => {
    expect(await check("fixed", seed)).toMatch(/passed (50|100) runs/);
  });
});

describe("the signup example", { timeout }, () => {
  const check = (...flags: string[]) => run(process.execPath, ["examples/signup/check.js", ...flags], root);

  it.for(seeds)("loses a job with the seed %s", (seed) =>
    expect(check("--seed", seed)).rejects.toThrow(
      /"every user has a mail" fails with 1 fault.*INSERT INTO users/s,
    ),
  );

  it.for(seeds)("passes with an outbox, with the seed %s", async (seed) => {
    expect(await check("--outbox", "--seed", seed)).toContain("got a mail in 100 runs");
  });
});
