/** What a check that passes says, and how the search divides its faults. */

import { createServer } from "node:http";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { propertiesOf } from "@quorate/base";
import { checkService, type ServiceOptions } from "@quorate/sim/property";
import { describe, expect, it, vi } from "vitest";
import { brief, project } from "./project.ts";

/** Returns the result of a check, and the messages of its warnings by their codes. */
async function check<State>(options: ServiceOptions<State>) {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  try {
    const report = await checkService({ timeline: false, durationMs: 3_000, ...options });
    const warnings = warn.mock.calls.map(([message, given]) => [propertiesOf(given).code, message]);
    return { ...report, warnings: Object.fromEntries(warnings) };
  } finally {
    warn.mockRestore();
  }
}

describe("uncaught errors", () => {
  const poll = `setInterval(() => store.read(Math.random()), 500);`;
  const crashing = (code: string): ServiceOptions<undefined> => ({
    entry: project({ "a.cjs": `const store = require("store");\n${code}` }),
    modules: ({ remote }) => ({ store: remote({ read() {} }) }),
    faults: ["lostRequest"],
    runs: 4,
  });

  it("are in the result and in a warning, with a replay that fails only with the option", async () => {
    const options = crashing(poll);
    const { uncaughtErrors, warnings } = await check(options);
    const message = "ECONNRESET: The connection was lost.";
    expect(uncaughtErrors).toEqual([
      { message, place: "a.cjs:2", count: expect.any(Number), replay: expect.any(String) },
    ]);
    const replay = String(uncaughtErrors[0]?.replay);
    expect(replay.match(/lostRequest/g)).toHaveLength(1);
    expect(warnings.QUORATE_UNCAUGHT_ERROR).toMatch(/at a\.cjs:2: ECONNRESET.*replay: "/s);
    expect((await check({ ...options, replay })).uncaughtErrors).toMatchObject([{ message, count: 1 }]);
    await expect(check({ ...options, replay, failOnUncaughtError: true })).rejects.toMatchObject({
      code: "INVARIANT_VIOLATED",
      message: expect.stringMatching(/died of ECONNRESET.* at a\.cjs:2.*with 1 fault.*REQUEST LOST/s),
    });
  });

  it("have a replay that leads past the earlier errors", async () => {
    const options = crashing(
      `if (new Date().getSeconds() === 0 && process.env.HOSTNAME === "a") throw new Error("Early");\n${poll}`,
    );
    const { replay = "" } = (await check(options)).uncaughtErrors.at(-1) ?? {};
    await expect(check({ ...options, replay, failOnUncaughtError: true })).rejects.toThrow(
      /^\w died of ECONNRESET/,
    );
  });

  it.each([
    ["exits with a failure", "setTimeout(process.exit, 100, 1)", 1],
    ["exits at once", "process.exit()", 1],
    ["kills the process", "process.kill(process.pid)", 1],
    ["only sets the exit code", "{ process.exitCode = 3; }", 0],
  ])("count only if they end the process: a listener %s", async (_title, body, count) => {
    const { uncaughtErrors } = await check(
      crashing(`process.on("uncaughtException", () => ${body}); ${poll}`),
    );
    expect(uncaughtErrors).toHaveLength(count);
    expect(process.exitCode).toBeUndefined();
  });

  it("are not blamed for an exit after SIGTERM", async () => {
    const code = `process.on("unhandledRejection", () => {}).on("SIGTERM", () => process.exit(143));
      setInterval(() => Promise.reject(store.read()), 500);`;
    expect(await check({ ...crashing(code), faults: ["deploy"] })).toMatchObject({ uncaughtErrors: [] });
  });

  it("are one if they differ only in numbers, and name the last use of a socket that has no listener", async () => {
    const { uncaughtErrors } = await check({
      ...brief,
      maxFaults: 1,
      runs: 3,
      faults: ["outage"],
      hosts: { api: () => new Response() },
      replica({ name }) {
        if (name === "a") connect(80, "api").write("GET / HTTP/1.1\r\nHost: api\r\n\r\n");
        else setTimeout(() => Promise.reject(new Error(`Order ${Date.now()} is late`)), 500);
      },
    });
    const place = expect.stringMatching(/^report\.gate\.test\.ts:\d+$/);
    expect(uncaughtErrors.filter(({ message }) => /Order/.test(message))).toMatchObject([{ place }]);
    expect(uncaughtErrors).toContainEqual(
      expect.objectContaining({
        message: expect.stringMatching(/^ECONN.*"error" event of Socket without a listener/),
        place,
      }),
    );
  });
});

describe("call sites", () => {
  /** Runs `count` steps at start-up, and then charges an order twice if a response is lost. */
  const shop = (count: number): ServiceOptions<number[]> => ({
    replicas: 1,
    state: () => [],
    async replica({ remote, state }) {
      const steps = Object.fromEntries(Array.from({ length: count }, (_, at) => [`step${at}`, () => {}]));
      for (const step of Object.values(remote(steps))) await step();
      const charge = remote((id: number) => void state.push(id));
      for (let id = Date.now(); ; id += 1) await charge(id).catch(() => charge(id));
    },
  });

  it("that run once do not use up the search", () =>
    expect(
      check({ ...shop(150), runs: 20, always: { once: (ids) => ids.at(-1) !== (ids.at(-2) ?? 0) } }),
    ).rejects.toThrow('"once" fails with 1 fault'));

  it("without a fault are listed, with a warning only if they are many", async () => {
    const options = { faults: ["lostResponse"], maxFaults: 1, runs: 6 } as const;
    const many = await check({ ...shop(20), ...options });
    expect(many.callSites).toBe(21);
    expect(many.callSitesWithoutFault).toHaveLength(21 - 1 - 3);
    expect(many.callSitesWithoutFault[0]).toMatch(/^step\d+\(\) at report\.gate\.test\.ts:\d+$/);
    expect(many.warnings.QUORATE_SKIPPED_CALL_SITES).toMatch(/^17 of 21 call sites got no fault in 6 runs/);
    expect(await check({ ...shop(2), ...options })).toMatchObject({
      callSitesWithoutFault: [],
      warnings: {},
    });
  });
});

it("counts the faults by kind, and warns of a listed kind that never occurred", async () => {
  const options: ServiceOptions<undefined> = { replica: ({ remote }) => remote(() => 1)(), runs: 2 };
  const { faults, faultsByKind, warnings } = await check({ ...options, faults: ["pause", "leaderCrash"] });
  expect(faultsByKind).toEqual({ pause: faults });
  expect(warnings.QUORATE_SKIPPED_FAULTS).toMatch(/never occurred in 2 runs: leaderCrash\./);
  expect((await check(options)).warnings).not.toHaveProperty("QUORATE_SKIPPED_FAULTS");
});

it.each([
  [1, ["QUORATE_SERIAL_REQUESTS"]],
  [2, []],
])("warns if no requests overlap (%i loops)", async (length, codes) => {
  const { warnings } = await check({
    faults: ["pause"],
    runs: 5,
    replica: () => createServer((_, response) => response.end()).listen(3_000),
    load: ({ fetch, signal }) =>
      Promise.all(
        Array.from({ length }, async () => {
          for (; !signal.aborted; await sleep(1_000)) await fetch("/").catch(() => {});
        }),
      ),
  });
  expect(Object.keys(warnings).filter((code) => /SERIAL/.test(code))).toEqual(codes);
});

describe("a replica that fails to start", () => {
  const starting = (isReady: (name: string) => boolean): ServiceOptions<undefined> => ({
    ...brief,
    entry: project({ "a.cjs": `if (!require("gate")()) throw new Error("Locked");` }),
    modules: ({ name }) => ({ gate: () => isReady(name) }),
  });

  it("may wait for the migration of another", async () => {
    const { uncaughtErrors } = await check(starting((name) => name === "a" || new Date().getSeconds() >= 8));
    expect(uncaughtErrors).toMatchObject([{ message: "Error: Locked", place: "a.cjs:1" }]);
  });

  it("fails the check if it never starts, however short the run is", () =>
    expect(check(starting((name) => name !== "b"))).rejects.toThrow(/^Locked.*b cannot start/s));
});

describe("a service whose calls fail without a fault", () => {
  const options = (files: Record<string, string>): ServiceOptions<undefined> => ({
    ...brief,
    entry: project(files),
    modules: ({ remote }) => ({ store: remote({ eval: () => Promise.reject(new Error("No Lua")) }) }),
    sometimes: { works: () => false },
  });
  const retry = `setInterval(() => require("store").eval().catch(() => {}), 100);`;

  it("is told the error, and not to add load", () =>
    expect(check(options({ "a.cjs": retry }))).rejects.toThrow(
      /^(?!.*Add load).*needs no fault: \w eval\(\) throws Error: No Lua at a\.cjs:1/s,
    ));
});
