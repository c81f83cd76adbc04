import { AssertionError } from "node:assert";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { postgres } from "@quorate/sim";
import { checkService, type ServiceOptions } from "@quorate/sim/property";
import { expect, it, onTestFinished } from "vitest";
import { expectWarnings } from "../../harness/warnings.ts";

const db = postgres();

const billing: ServiceOptions<number[]> = {
  nodes: 1,
  timeline: false,
  state: () => [],
  replica: ({ cluster, state, remote }) =>
    cluster.election("billing").lead(async (lease) => {
      const ledger = remote({
        has: (id: number) => state.includes(id),
        charge: (id: number) => void state.push(id),
      });
      for (let id = 0; ; id += 1) {
        const isPaid = await ledger.has(id);
        lease.check();
        if (!isPaid) await ledger.charge(id);
        await sleep(1_000);
      }
    }),
  always: { "nobody is charged twice": (charges) => new Set(charges).size === charges.length },
};

it("tells the story of the smallest failure, writes its timeline, and replays it", async () => {
  const dir = mkdtempSync(join(tmpdir(), "quorate-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const timeline = join(dir, "run.html");
  const { code, message, replay } = await checkService({ ...billing, faults: ["pause"], timeline }).catch(
    (error) => error,
  );
  const source = readFileSync(import.meta.filename, "utf8").split("\n");
  const line = source.findIndex((text) => text.includes("await ledger.charge")) + 1;
  expect(code).toBe("INVARIANT_VIOLATED");
  expect(message).toMatch(/^"nobody is charged twice" fails with 1 fault \(seed 1, run \d+\)/);
  expect(message).toMatch(
    /holds "billing".*has\(0\) returns false.*PAUSED.*holds "billing".*charge\(0\) .*resumes/s,
  );
  expect(message).toMatch(
    new RegExp(`charge\\(0\\), .* s after its lease ended +checkService.gate.test.ts:${line}\n`),
  );
  expect(message.split("\n").length).toBeLessThan(20);
  expect(readFileSync(timeline, "utf8")).toContain("after its lease ended");
  await expect(checkService({ ...billing, replay })).rejects.toThrow(message.split("\n\n")[1]);
  await expect(checkService({ ...billing, replay, replica() {} })).rejects.toThrow("no longer reaches");
});

it("aims at code that only an earlier fault reaches", async () => {
  const check = checkService({
    nodes: 1,
    replicas: 1,
    timeline: false,
    state: () => ({ starts: 0, isRepairing: false, isBroken: false }),
    async replica({ cluster, state }) {
      state.isBroken ||= state.isRepairing;
      state.isRepairing = ++state.starts > 1;
      await (state.isRepairing ? cluster.kv.delete("k") : cluster.kv.get("k"));
      state.isRepairing = false;
    },
    faults: ["crash"],
    always: { "a repair is never interrupted": ({ isBroken }) => !isBroken },
  });
  await expect(check).rejects.toThrow(/fails with 2 faults.*CRASHES after delete/s);
});

it.each([
  ["a minute after the start", "02:59", {}],
  ["while a condition waits for it", "02:58:30", { ran: (charges: number[]) => charges.length > 0 }],
])("reaches a job that is due %s", async (_, time, eventually) => {
  const replica: (typeof billing)["replica"] = ({ cluster, remote, state }) =>
    cluster.schedule("s", "0 3 * * *", (run) => remote(() => state.push(run.scheduledMs))());
  await expect(
    checkService({ ...billing, replica, eventually, startsAt: new Date(`2031-05-05T${time}Z`) }),
  ).rejects.toThrow("fails with 1 fault");
});

it("runs the timers of the state and of the hooks in virtual time", async () => {
  expectWarnings(/^QUORATE_SKIPPED_CALL_SITES/);
  await checkService({
    ...billing,
    runs: 1,
    always: {},
    setup: (state) => sleep(60_000).then(() => setInterval(() => state.push(-1), 1_000)),
    sometimes: { "the interval fires": (state) => state.filter((id) => id < 0).length > 60 },
  });
});

/** Each replica judges the expiry of a lease by its own clock. */
const ownLease: ServiceOptions<{ owner: string; untilMs: number; renewedMs: number; isStolen: boolean }> = {
  timeline: false,
  state: () => ({ owner: "", untilMs: 0, renewedMs: 0, isStolen: false }),
  replica({ name, remote, state }) {
    const renew = remote((nowMs: number) => {
      if (state.owner !== name && state.untilMs > nowMs) return;
      state.isStolen ||= state.owner !== name && Date.now() - state.renewedMs < 5_000;
      Object.assign(state, { owner: name, untilMs: nowMs + 60_000, renewedMs: Date.now() });
    });
    setInterval(() => renew(Date.now()).catch(() => {}), 3_000);
  },
  always: { "the lease is not stolen": ({ isStolen }) => !isStolen },
};

it.each([
  ["clockAhead", /CLOCK JUMPS .* AHEAD/],
  ["clockBehind", /CLOCK JUMPS .* BACK/],
] as const)("finds a bug that needs %s, and replays it without a cluster", async (kind, text) => {
  const { message, replay } = await checkService({ ...ownLease, faults: [kind] }).catch((error) => error);
  expect(message).toMatch(text);
  expect(replay).toContain("/noCluster/");
  await expect(checkService({ ...ownLease, replay })).rejects.toThrow(message.split("\n\n")[1]);
});

it("corrects the clocks before the load ends", () =>
  checkService({
    runs: 5,
    faults: ["clockAhead", "clockBehind"],
    state: () => new Map<string, number>(),
    replica: ({ name, state }) => setInterval(() => state.set(name, Date.now()), 500),
    endLoad: (state) =>
      expect([...state.values()].filter((ms) => Math.abs(Date.now() - ms) > 501)).toEqual([]),
    sometimes: { "a clock is ahead": (state) => Math.max(...state.values()) > Date.now() + 1_000 },
  }));

it("injects no fault of the cluster if nothing calls it", () =>
  expect(checkService({ ...ownLease, faults: ["partition", "leaderCrash", "clusterCrash"] })).rejects.toThrow(
    "no call that these faults can affect",
  ));

it("starts the cluster if only the recovery from a fault calls it", async () => {
  const service: ServiceOptions<{ isReported: boolean }> = {
    timeline: false,
    state: () => ({ isReported: false }),
    replica: ({ cluster, remote, state }) =>
      remote(() => {})().catch(async () => {
        await cluster.kv.put("failed", true, { timeoutMs: 100 });
        state.isReported = true;
      }),
    always: { "nothing is reported": ({ isReported }) => !isReported },
  };
  const { replay } = await checkService(service).catch((error) => error);
  await expect(checkService({ ...service, replay })).rejects.toThrow(/with 1 fault.*kv.put/s);
});

it("repeats a fault at one line", async () => {
  const check = checkService({
    replicas: 1,
    timeline: false,
    runs: 30,
    faults: ["lostRequest"],
    state: () => ({ results: "" }),
    replica({ remote, state }) {
      const call = remote(() => "+");
      const add = (result: string) => Object.assign(state, { results: state.results + result });
      setInterval(() => call().then(add, () => add("-")), 100);
    },
    always: { "failures are far apart": ({ results }) => !/(-\+{0,2}){3}/.test(results) },
  });
  await expect(check).rejects.toThrow("fails with 3 faults");
});

let leaked = 0;

it.each<[string, Partial<typeof billing>, RegExp]>([
  [
    "a sometimes condition never holds",
    { sometimes: { idle: () => false, busy: (all) => all.length > 1 } },
    /^"idle" never held in 2 runs/,
  ],
  [
    "an async sometimes condition never holds",
    { sometimes: { idle: () => Promise.resolve(false), busy: async () => true } },
    /^"idle" never held/,
  ],
  [
    "an async eventually condition is false",
    { eventually: { done: async () => false }, withinMs: 1_000 },
    /^"done" fails without any fault/,
  ],
  [
    "an always condition is async",
    { always: { late: (async () => true) as never } },
    /"late" returned a promise/,
  ],
  [
    "an always condition does not await a query",
    { always: { late: () => db.query("SELECT") !== undefined } },
    /"late" has made an asynchronous call.*use eventually/,
  ],
  [
    "a sometimes condition does not await a query",
    { sometimes: { late: () => db.query("SELECT") === undefined } },
    /^"late" never held/,
  ],
  ["the replicas cannot start", { replica: () => Promise.reject(new Error("No config.")) }, /No config/],
  [
    "a job has a typo",
    {
      replica: ({ cluster }) =>
        cluster
          .lock("l")
          .run(() => (cluster as unknown as { kw: { get(): void } }).kw.get())
          .catch(() => {}),
    },
    /reading 'get'/,
  ],
  [
    "one seed gives two runs",
    { replica: ({ cluster }) => cluster.kv.put("k", ++leaked) },
    /first difference is:\s+.*kv.put\("k", \d\).*checkService.gate.test.ts:\d+/,
  ],
  ["the replicas do nothing", { replica() {} }, /No call of a replica succeeded/],
  [
    "a job is never due",
    { replica: ({ cluster }) => cluster.schedule("s", "0 3 * * *", () => {}) },
    /callback of schedule\(\) at checkService.gate.test.ts:\d+ never ran/,
  ],
  [
    "a job always throws",
    { replica: ({ cluster }) => cluster.election("e").lead(() => Promise.reject(new Error("No table."))) },
    /always threw.*No table/s,
  ],
  [
    "a job wraps a failed assertion",
    {
      replica: () => Promise.reject(new Error("Wrapped.", { cause: new AssertionError({ message: "" }) })),
    },
    /^Wrapped/,
  ],
  [
    "a condition returns an array",
    { sometimes: { found: (() => []) as never } },
    /"found" returned an array/,
  ],
  [
    "no fault can occur",
    { replica: ({ cluster }) => cluster.kv.get("k"), faults: ["lostRequest"] },
    /no call that these faults can affect/,
  ],
  ["the signal aborts", { signal: AbortSignal.abort() }, /aborted after 0 of 2 runs/],
])("rejects if %s", async (_, options, message) => {
  await expect(
    checkService({ ...billing, always: {}, runs: 2, durationMs: 2_000, ...options }),
  ).rejects.toThrow(message);
});
