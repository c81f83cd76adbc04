/** Concurrent queries of a machine, which share a time limit. Work is counted, never timed. */
import { Script } from "node:vm";
import { silentLogger } from "@quorate/base";
import { defineMachine } from "@quorate/client";
import { createMachineHost, defaultServerLimits } from "@quorate/kv";
import { loadMachines } from "@quorate/node/internal";
import type { RequestBody } from "@quorate/protocol";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { virtualClock } from "../../harness/virtualClock.ts";
import { expectWarnings } from "../../harness/warnings.ts";
import { ClientWire, connect, serverOf } from "../harness/clientWire.ts";
import { FakeRaftNode } from "../harness/fakeRaftNode.ts";

const timeoutMs = 200;

async function serve() {
  const calls: unknown[] = [];
  /** The real time, as the node sees it. */
  const real = { ms: 0 };
  const machine = defineMachine({
    name: "m",
    timeoutMs,
    initial: () => ({ list: Array<number>(600).fill(0) }),
    apply: () => {},
    queries: {
      size: ({ list }) => list.length,
      echo({ list }, input: string | number) {
        calls.push(input);
        if (input === "throw") throw new Error("mine");
        if (input === "write") list.pop();
        // The scan ends the run on the read-only view, so the change reaches the state.
        if (String(input).startsWith("scan") && [...list].length > 0) list.pop();
        if (input === "slow") real.ms += 1;
        while (String(input).endsWith("hang"));
        return typeof input === "number" ? "x".repeat(input) : `${input}${list.length}`;
      },
    },
  });
  const clock = virtualClock();
  const host = createMachineHost(undefined, await loadMachines([machine], silentLogger, clock));
  const server = serverOf(new FakeRaftNode(host.machine), host, clock, {});
  await host.runs.get("m")?.caughtUp();
  const now = vi.spyOn(performance, "now").mockImplementation(() => real.ms);
  const limits = vi.spyOn(Script.prototype, "runInContext");
  onTestFinished(() => {
    now.mockRestore();
    limits.mockRestore();
    return server.close("the test is over");
  });
  const wire = connect(server, new ClientWire());
  return {
    calls,
    clock,
    server,
    wire,
    limitsMs: () => limits.mock.calls.map(([, options]) => options?.timeout),
    /** Returns the results, errors and codes in the order of the requests. */
    async ask(...requests: RequestBody[]): Promise<string[]> {
      wire.request(...requests);
      await clock.pass(10);
      const responses = wire.responses.splice(0).sort((a, b) => a.id - b.id);
      return responses.map(({ body }) => {
        if (body.kind === "failed") return body.failure.code;
        const isResult = body.kind === "executed" && body.result.kind === "machineResult";
        return isResult ? Buffer.from(body.result.data).toString() : body.kind;
      });
    },
  };
}

const base = { kind: "queryMachine", name: "m", version: 1, consistency: "linearizable" } as const;
const size = { ...base, query: "size", data: new Uint8Array() };
const echo = (input: string | number) => ({
  ...base,
  query: "echo",
  data: Buffer.from(JSON.stringify(input)),
});
const changesState = expect.stringContaining("cannot change the state");

describe("concurrent queries", () => {
  it.each(["linearizable", "local"] as const)(
    "share one time limit for each name, if %s",
    async (consistency) => {
      const { ask, limitsMs, calls } = await serve();
      const inputs = Array.from({ length: 32 }, (_, n) => `${n}:`);
      const requests = inputs
        .flatMap((input) => [echo(input), size])
        .map((each) => ({ ...each, consistency }));
      expect(await ask(...requests)).toEqual(inputs.flatMap((input) => [`"${input}600"`, "600"]));
      expect(limitsMs()).toHaveLength(2);
      expect(calls).toEqual(inputs.flatMap((input) => [input, input]));
    },
  );

  it("do not share the answer to another version or machine", async () => {
    const { ask } = await serve();
    const answers = await ask(size, { ...size, version: 2 }, { ...size, name: "other" }, size);
    expect(answers).toEqual(["600", "UNAVAILABLE", "UNAVAILABLE", "600"]);
  });

  it("each get the full time limit", async () => {
    const { ask, limitsMs } = await serve();
    expect(await ask(...["a", "slow", "b", "c"].map(echo))).toHaveLength(4);
    expect(limitsMs()).toEqual([timeoutMs + 1, timeoutMs + 1]);
  });

  it("fail one by one", async () => {
    const { ask } = await serve();
    const answers = await ask(...["a", "throw", "b", "write", "c"].map(echo));
    expect(answers).toEqual(['"a600"', "mine", '"b600"', changesState, '"c600"']);
  });

  it("blame only the call that runs out of time, and repeat none", async () => {
    const { ask, calls } = await serve();
    const answers = await ask(...["a", "hang", "b"].map(echo));
    expect(answers).toEqual(['"a600"', `Script execution timed out after ${timeoutMs}ms`, "OVERLOADED"]);
    expect(calls).toEqual(["a", "a", "hang"]);
  });

  it.each(["scan", "scan and hang"])("never see the change of a call that does a %s", async (input) => {
    expectWarnings(/changed the state/);
    const { ask } = await serve();
    const [before, changing, after] = await ask(...["a", input, "b"].map(echo));
    expect([before, changing]).toEqual(['"a600"', changesState]);
    expect(after).toMatch(/^("b600"|UNAVAILABLE|OVERLOADED)$/);
    expect(await ask(size)).toEqual(["600"]);
  });

  it("stop running while the client does not read its responses", async () => {
    const { wire, clock, calls, server } = await serve();
    const reading = vi.spyOn(wire, "send").mockImplementation((frame) => {
      wire.bufferedBytes += frame.length;
      ClientWire.prototype.send.call(wire, frame);
    });
    wire.request(...Array(64).fill(echo(500_000)));
    await clock.pass(50);
    expect(wire.responses.length).toBeLessThan(32);
    expect(calls).toHaveLength(2 * wire.responses.length);
    expect(server.unsent.bytes).toBe(wire.bufferedBytes);
    reading.mockRestore();
    wire.bufferedBytes = 0;
    await clock.pass(50);
    expect(wire.codes()).toEqual(Array(64).fill("executed"));
  });

  it("do not run after they have timed out", async () => {
    const { wire, clock, calls, ask } = await serve();
    wire.bufferedBytes = defaultServerLimits.busyBytes;
    wire.requestWithin(10, echo("late"));
    await clock.pass(300);
    wire.bufferedBytes = 0;
    await clock.pass(20);
    expect(await ask(echo("a"))).toEqual(["TIMED_OUT", '"a600"']);
    expect(calls).toEqual(["a", "a"]);
  });
});
