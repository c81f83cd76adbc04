/** Connections that go silent. The times of TCP were measured with real sockets on Linux. */

import { once } from "node:events";
import { Agent, get } from "node:http";
import net from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { errorCode, propertiesOf } from "@quorate/base";
import { checkService, type ServiceOptions, serviceFaultKinds } from "@quorate/sim/property";
import { describe, expect, it } from "vitest";
import { expectWarnings } from "../../harness/warnings.ts";
import { inLongWorld } from "./inWorld.ts";

describe("after the machine of its server has lost power", () => {
  /** Returns the error that `client` resolves with, and the seconds since the crash. */
  const outcome = (client: () => Promise<unknown>): Promise<string> =>
    inLongWorld(async (world) => {
      let result = "waits";
      world.process("server", () => net.createServer((socket) => socket.resume()).listen(80));
      await sleep(100);
      world.process("a", async () => {
        const { cause, code = errorCode(cause) } = propertiesOf(await client());
        result = `${code} after ${Math.round((world.nowMs - crashMs) / 1_000)} s`;
      });
      await sleep(100);
      const crashMs = world.nowMs;
      world.crash("server", { silent: true });
      // Without a node and clients, a long wait costs nothing.
      world.crash("n1");
      await sleep(8_000_000);
      return result;
    });
  const errorOf = async (emitter: NodeJS.EventEmitter) => (await once(emitter, "error"))[0];
  const open = (options: object = {}) => net.connect({ host: "server", port: 80, ...options });
  const keepAlive = { keepAlive: true, keepAliveInitialDelay: 5_000 };
  const writeLater = (socket: net.Socket) => sleep(1_000).then(() => errorOf(socket.end("data")));

  it.each<[string, string, () => Promise<unknown>]>([
    ["an idle socket", "waits", () => errorOf(open())],
    ["setKeepAlive(true, 3000)", "ETIMEDOUT after 13 s", () => errorOf(open().setKeepAlive(true, 3_000))],
    ["setKeepAlive(true)", "ETIMEDOUT after 7210 s", () => errorOf(open().setKeepAlive(true))],
    ["the option keepAlive", "ETIMEDOUT after 15 s", () => errorOf(open(keepAlive))],
    ["a writer", "ETIMEDOUT after 926 s", () => writeLater(open())],
    ["a writer with keep-alive", "ETIMEDOUT after 926 s", () => writeLater(open(keepAlive))],
    ["the global agent", "ETIMEDOUT after 11 s", () => errorOf(get("http://server"))],
    ["a plain agent", "waits", () => errorOf(get("http://server", { agent: new Agent() }))],
    ["fetch", "ETIMEDOUT after 70 s", () => fetch("http://server").catch((error) => error)],
  ])("%s: %s", async (_, expected, client) => expect(await outcome(client)).toBe(expected));
});

it("a server notices a lost client only with keep-alive, and the test gets a reset after 60 s", () =>
  inLongWorld(async (world) => {
    const events: string[] = [];
    const listen = (port: number, options: net.ServerOpts) =>
      net
        .createServer(options, (socket) => {
          socket.resume().on("error", ({ message }) => events.push(`${port} ${message}`));
          socket.on("close", () => events.push(`${port} closes`));
        })
        .listen(port);
    world.process("server", () => [
      listen(1, {}),
      listen(2, { keepAlive: true, keepAliveInitialDelay: 1_000 }),
    ]);
    await sleep(100);
    world.process("a", () => [
      net.connect(1, "server"),
      net.connect(2, "server"),
      net.createServer().listen(80),
    ]);
    await sleep(100);
    const answer = fetch("http://a").catch(
      ({ cause }) => `${cause.code} at ${Math.round(world.nowMs / 1_000)} s`,
    );
    await sleep(100);
    world.crash("a", { silent: true });
    expect(await answer).toMatch(/ECONNRESET at 6[01] s/);
    expect(events).toEqual(["2 read ETIMEDOUT", "2 closes"]);
  }));

describe("checkService", () => {
  type Polls = Record<string, number>;
  const check = (timeoutMs: number | undefined, options: Partial<ServiceOptions<Polls>> = {}) =>
    checkService<Polls>({
      runs: 20,
      replicas: 2,
      durationMs: 6_000,
      timeline: false,
      state: () => ({}),
      hosts: (polls) => ({
        jobs: ({ url }) => {
          polls[url.slice(-1)] = Date.now();
          return new Response();
        },
      }),
      async replica({ name }) {
        for (; ; await sleep(3_000)) {
          const signal = timeoutMs === undefined ? null : AbortSignal.timeout(timeoutMs);
          await fetch(`http://jobs/${name}`, { signal }).catch(() => {});
        }
      },
      eventually: { "all poll": ({ a = 0, b = 0 }) => Date.now() - Math.min(a, b) < 4_000 },
      ...options,
    });

  it("finds a missing timeout in the last fifth of the runs, names the call, and replays it", async () => {
    const { message, replay } = await check(undefined).catch((error) => error);
    expect(message).toMatch(/^"all poll" fails with 1 fault \(seed 1, run (17|18|19|20)\)/);
    expect(message).toMatch(/CONNECTION GOES SILENT before GET jobs/);
    expect(message).toMatch(/has waited 1\d\d\S* s for GET jobs\/\w +silence.gate.test.ts:\d+/);
    expect(message).toMatch(/AbortSignal.timeout.*serviceFaultKinds.filter/s);
    await expect(check(undefined, { replay })).rejects.toThrow("has waited");
  });

  it("passes with a timeout", async () => {
    expect((await check(5_000, { faults: ["silentConnection", "lostHost"] })).faults).toBeGreaterThan(20);
  });

  it("passes without the kind", async () => {
    expectWarnings(/^QUORATE_SKIPPED_FAULTS/);
    await check(undefined, { faults: serviceFaultKinds.filter((kind) => kind !== "silentConnection") });
  });

  it("finds a listener that never notices its silent connection", async () => {
    const replica: ServiceOptions<Polls>["replica"] = ({ name, state }) => {
      const connect = (): void =>
        void get("http://events", { agent: new Agent() }, (response) =>
          response.on("data", () => (state[name] = Date.now())).on("error", () => {}),
        )
          .on("error", () => {})
          .on("close", connect);
      connect();
    };
    async function* ticks() {
      for (; ; await sleep(1_000)) yield Buffer.from("tick");
    }
    const hosts = { events: () => new Response(ticks()) };
    const { message } = await check(undefined, {
      hosts,
      replica,
      replay: "1/6000/noCluster/silentConnection:1:a:2500",
    }).catch((error) => error);
    expect(message).toMatch(
      /a +has not noticed that its connection is silent, after GET events\/.*heartbeat/s,
    );
  });
});
