/** Sends the same random commands and scripts to `redis()` and to a plain server, and compares all replies. */
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import type { NetConnectOpts } from "node:net";
import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import fc from "fast-check";
import { expect, onTestFinished } from "vitest";
import type { Value } from "../../../packages/sim/src/redis/resp.ts";
import { itWithSeeds } from "../../harness/seeds.ts";
import { Client, describeServers, withRedis } from "./harness.ts";
import { randomSteps, type Step } from "./randomCommands.ts";

async function startPlainServer(): Promise<NetConnectOpts> {
  const folder = mkdtempSync(`${tmpdir()}/plain-redis-`);
  const path = `${folder}/socket`;
  const server = spawn("redis-server", ["--port", "0", "--unixsocket", path, "--save", ""]);
  onTestFinished(async () => {
    server.kill("SIGKILL");
    await once(server, "exit");
    rmSync(folder, { recursive: true });
  });
  await new Promise((resolve) =>
    server.stdout.on("data", (text) => /ready to accept/i.test(text) && resolve(0)),
  );
  return { path };
}

/** These have replies in no particular order. */
const unordered = /^(KEYS|S?SCAN|SMEMBERS|SINTER|SUNION|SDIFF|SPOP|SRANDMEMBER)$/;

/** Plays steps against one server, and describes each reply without what must differ between two servers. */
class Player {
  readonly lines: string[] = [];
  readonly #startMs = Date.now();
  readonly #client: Client;
  /** The commands of the open transaction. */
  #queued: Shape[] = [];

  constructor(client: Client) {
    this.#client = client;
  }

  async play(step: Step): Promise<void> {
    if (step.kind === "command") return this.#send(step.words);
    if (step.kind === "expiry") {
      for (const words of [["DISCARD"], ["MULTI"], ["PEXPIRE", step.key, "20"], step.then, ["EXEC"]])
        await this.#send(words);
      return sleep(30);
    }
    const { byHash, commands, method, resp } = step;
    const values = commands.flat();
    // Some of the arguments are Lua numbers.
    const argumentAt = (at: number): string =>
      /^[1-9]\d{0,6}$/.test(`${values[at]}`) && at % 2 ? `ARGV[${at + 1}] + 0` : `ARGV[${at + 1}]`;
    let count = 0;
    const calls = commands.map((words) => `{ redis.${method}(${words.map(() => argumentAt(count++))}) }`);
    const script = `redis.setresp(${resp})\nreturn {\n${calls.join(",\n")} }`;
    const hash = createHash("sha1").update(script).digest("hex");
    const shape = commands.map(([verb = ""]) => [verb]);
    await this.#send(["SCRIPT", "EXISTS", hash]);
    if (byHash) await this.#send(["SCRIPT", "LOAD", script]);
    await this.#send(byHash ? ["EVALSHA", hash, "0", ...values] : ["EVAL", script, "0", ...values], shape);
  }

  /** Returns the messages of a subscriber. */
  async messages(subscriber: Client): Promise<string> {
    return (await subscriber.drain()).map((each) => this.#describe(each, "")).join(" ");
  }

  async #send(words: readonly string[], shape: Shape = String(words[0])): Promise<void> {
    const given = words.map((word) =>
      word
        .replace(/^now\+(\d+)$/, (_, s) => String(Math.floor(this.#startMs / 1_000) + Number(s)))
        .replace(/^nowMs\+(\d+)$/, (_, ms) => String(this.#startMs + Number(ms))),
    );
    const reply = await this.#client.send(given).next();
    if (shape === "MULTI" && reply.text === "OK") this.#queued = [];
    if (reply.text === "QUEUED") this.#queued.push(shape);
    this.lines.push(
      `${JSON.stringify(words)}: ${this.#describe(reply, shape === "EXEC" ? this.#queued : shape)}`,
    );
  }

  #describe({ items, raw, text, type }: Value, shape: Shape): string {
    const verb = typeof shape === "string" ? shape : "";
    if (items.length > 0) {
      const all = items.map((item, at) =>
        this.#describe(item, typeof shape === "string" ? shape : (shape[at] ?? "")),
      );
      return `${type}[${unordered.test(verb) ? all.sort() : verb === "TIME" ? all[0] : all}]`;
    }
    const number = Number(text);
    if (/TTL$|TIME$/.test(verb) && number > 0) {
      const ms =
        (verb.startsWith("P") ? number : 1_000 * number) - (verb.endsWith("TIME") ? this.#startMs : 0);
      return `${type}${Math.round(ms / 100_000)} × 100 s`;
    }
    const isRecent =
      /^\d{13}-\d+$/.test(text) && Math.abs(Number.parseInt(text, 10) - this.#startMs) < 50_000;
    return isRecent ? "an id from the clock" : JSON.stringify(raw);
  }
}

/** The command that has caused a reply, or those that have caused its elements. */
type Shape = string | readonly Shape[];

/** A plain server may notice an expiry only when the key is read. */
const touch = "for db = 0, 1 do redis.call('SELECT', db) redis.call('EXISTS', unpack(ARGV)) end";

async function transcript(steps: readonly Step[], resp: number, address?: NetConnectOpts): Promise<string[]> {
  const client = new Client(address);
  const subscriber = new Client(address);
  const observer = new Client(address);
  const player = new Player(client);
  await client.ask(`HELLO ${resp}`);
  await client.ask("CONFIG SET notify-keyspace-events KEx");
  await subscriber.send(`HELLO ${resp}`, "PSUBSCRIBE *", "SUBSCRIBE a").drain();
  for (const step of steps) {
    await player.play(step);
    await observer.ask(["EVAL", touch, "0", "a", "b", "EX", "*", "s", "t", "l", "m"]);
    player.lines.push(await player.messages(subscriber));
  }
  for (const { socket } of [client, subscriber, observer]) socket.destroy();
  return player.lines.filter((line) => line !== "");
}

// No seed runs in the gate, because only the full run installs the servers.
describeServers(() => {
  itWithSeeds("redis() replies as a plain server does", { count: 30, inGate: 0 }, async (seed) => {
    const [steps = []] = fc.sample(fc.noBias(randomSteps), { seed, numRuns: 1 });
    const resp = 2 + (seed % 2);
    const expected = await transcript(steps, resp, await startPlainServer());
    expect(await withRedis(() => transcript(steps, resp))).toEqual(expected);
  });
});
