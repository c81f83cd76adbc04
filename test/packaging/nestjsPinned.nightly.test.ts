/** A default NestJS 11 project with the tarballs. `nestjs.nightly.test.ts` covers other versions. */
import { beforeAll, expect, it } from "vitest";
import { expectFailover, expectTestsToPass, nestProject } from "./nestProject.ts";
import { run } from "./project.ts";

/** What `nest new` lists, without the linter, the formatter and the tools for end-to-end tests. */
const packages = [
  "@nestjs/cli@11.0.24",
  "@nestjs/common@11.2.14",
  "@nestjs/core@11.2.14",
  "@nestjs/platform-express@11.2.14",
  "@nestjs/schematics@11.1.0",
  "@nestjs/testing@11.2.14",
  "@types/express@5.0.6",
  "@types/jest@30.0.0",
  "@types/node@24.19.5",
  "fast-check@4.11.0",
  "jest@30.5.2",
  "reflect-metadata@0.2.2",
  "rxjs@7.8.2",
  "ts-jest@29.4.15",
  "typescript@5.9.3",
  "@nestjs/terminus@11.1.1",
];
let project: string;

beforeAll(async () => {
  project = await nestProject(process.execPath, { packages, isPinned: true });
}, 600_000);

it("passes the guide's Jest tests with unchanged settings", () =>
  expectTestsToPass(process.execPath, project));

it("completes each occurrence once on three replicas through a kill -9", () =>
  expectFailover(process.execPath, project));

it.for(["dist/main.js", "src/main.ts"])("passes checkService with the entry file %s", async (entry) => {
  const script = `require("@quorate/sim/property").checkService({
    entry: "${entry}",
    runs: 20,
    startsAt: new Date("2030-01-01T04:59:55Z"),
    state: () => ({ healthy: 0 }),
    async load({ fetch, signal, state }) {
      while (!signal.aborted) {
        const responses = await Promise.allSettled([fetch("/health"), fetch("/health")]);
        if (responses.some(({ value }) => value?.ok)) state.healthy += 1;
        await new Promise((resolve) => setTimeout(resolve, 1_000));
      }
    },
    eventually: { "the sweeper runs": async (_, { kv }) => (await kv.get("sweeper/last")).value > Date.now() - 6_000 },
    sometimes: {
      "the service is healthy": ({ healthy }) => healthy > 0,
      "the report is sent": async (_, { kv }) => (await kv.get("reports/last")) !== undefined,
    },
  }).then(({ runs }) => console.log(runs + " runs"));`;
  expect(await run(process.execPath, ["-e", script], project)).toBe("20 runs\n");
});
