import assert from "node:assert/strict";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { checkService, type ServiceOptions } from "@quorate/sim/property";
import { expect, it } from "vitest";
import { expectWarnings } from "../../harness/warnings.ts";

/** Charges an order for each request. Its load does not retry. */
const shop: ServiceOptions<string[]> = {
  runs: 10,
  durationMs: 2_000,
  timeline: false,
  state: () => [],
  replica: () =>
    createServer(async ({ url }, response) => {
      const { status } = await fetch(`http://bank.example/charges${url}`, { method: "POST" });
      response.writeHead(status).end();
    }).listen(8080),
  hosts: (charges) => ({ "bank.example": ({ url }) => Response.json(charges.push(url)) }),
  async load({ fetch, signal }) {
    for (let order = 0; ; order += 1) {
      await fetch(`/${order}`).catch(() => {});
      await sleep(1_000, undefined, { signal });
    }
  },
  always: { "no order is charged twice": (charges) => new Set(charges).size === charges.length },
};

it("passes a correct service, and lets a condition ask it", async () => {
  expectWarnings(/UNCAUGHT_ERROR: Replicas died .* fetch failed/, /SERIAL_REQUESTS/);
  const eventually = { "the shop answers": async () => (await fetch("http://localhost:8080/last")).ok };
  expect((await checkService({ ...shop, eventually })).faults).toBeGreaterThan(9);
});

it("aims faults at requests, and shows them at the line of the service", () =>
  expect(
    checkService({
      ...shop,
      async load({ fetch }) {
        while (!(await fetch("/1").catch(() => {}))) await sleep(1_000);
      },
    }),
  ).rejects.toThrow(/with 1 fault(.* {2}POST bank.example\/charges\/1[^\n]* load.test.ts:16){2}/s));

it.each<[RegExp, ServiceOptions<string[]>]>([
  [/connected to the unknown host bank.example:80 at load.test.ts:16\. Add "bank.example"/, { hosts: {} }],
  [/must be named like "db"/, { hosts: { "http://bank.example": Response.error } }],
  [/must be a function from Request to Response/, { hosts: { db: {} as never } }],
  [/A fetch\(\) of load.* was rejected.*catch the error/, { load: ({ fetch }) => fetch("/1") }],
  [
    /no replica listens on port 3000, only on 8080/,
    { load: () => fetch("http://localhost:3000/").catch(() => {}) },
  ],
  [
    /The condition returned undefined/,
    { withinMs: 6_000, eventually: { asserts: () => assert.ok(true) as never } },
  ],
  [/"asserts" never held/, { runs: 1, sometimes: { asserts: () => assert.fail() } }],
  [/load has not ended/, { load: () => new Promise(() => {}) }],
  [/In the load/, { load: () => assert.fail("In the load.") }],
  [/No request of the load succeeded/, { replica: () => fetch("http://bank.example/"), always: {} }],
  [
    /Every replica died again and again/,
    { replica: () => setTimeout(() => process.exit(1), 500), durationMs: 6_000 },
  ],
])("fails with %s", (message, options) =>
  expect(checkService({ ...shop, ...options })).rejects.toThrow(message),
);

it("reports what a fault has left in a fake for the later runs", async () => {
  const locks = new Set<string>();
  const check = checkService({
    runs: 10,
    durationMs: 500,
    replicas: 1,
    faults: ["crash"],
    async replica({ remote }) {
      if (await remote(locks).has("job")) return;
      await remote(locks).add("job");
      await remote(locks).delete("job");
    },
  });
  await expect(check).rejects.toThrow("gave two different runs");
});
