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
import { consumerSteps, randomSteps, type Step } from "./randomCommands.ts";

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
      for (const words of [["DISCARD"], ["MULTI"], ["PEXPIRE", step.key, "20"], step.then, ["EXEC"]]) {
        await this.#send(words);
      }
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
        .replace(/^nowMs\+(-?\d+)$/, (_, ms) => String(this.#startMs + Number(ms))),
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
      if (verb === "XPENDING" && items[2]?.type === ":") {
        all[2] = `idle for ${Math.round(Number(items[2].text) / 100_000)} × 100 s`;
      }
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

/** Scans each collection to its end, and deletes half of what each page has. */
async function scans(resp: number, address?: NetConnectOpts): Promise<unknown[]> {
  const client = new Client(address);
  const results: unknown[] = [];
  await client.ask(`HELLO ${resp}`);
  const collections = [
    ["SCAN", "SET # 1", "DEL #"],
    ["SSCAN c", "SADD c #", "SREM c #"],
    ["HSCAN c", "HSET c # 1", "HDEL c #"],
    ["ZSCAN c", "ZADD c 1 #", "ZREM c #"],
  ] as const;
  for (const [scan, add, remove] of collections) {
    for (const size of [3, 100, 600]) {
      for (const options of ["", " MATCH n1* COUNT 30", " COUNT 5000", " NOVALUES"]) {
        const adds = Array.from({ length: size }, (_, at) => add.replace("#", `n${at}`));
        await client.send("FLUSHALL", ...adds).drain();
        const found = new Set<string>();
        let pages = 0;
        for (let cursor = "0"; pages === 0 || cursor !== "0"; pages += 1) {
          const { items } = await client.send(`${scan} ${cursor}${options}`).next();
          const words = items[1]?.items.map(({ text }) => text) ?? ["an error"];
          for (const word of words) found.add(word);
          const odd = words.filter((word) => /^n.*[13579]$/.test(word));
          await client.send(...odd.map((name) => remove.replace("#", name))).drain();
          cursor = items[0]?.text ?? "0";
        }
        results.push({ scan, size, options, hasPages: pages > 1, found: [...found].sort() });
      }
    }
  }
  client.socket.destroy();
  return results;
}

/** The seed selects the version of the protocol. */
async function compare(
  seed: number,
  play: (resp: number, address?: NetConnectOpts) => Promise<unknown>,
): Promise<void> {
  const resp = 2 + (seed % 2);
  const expected = await play(resp, await startPlainServer());
  expect(await withRedis(() => play(resp))).toEqual(expected);
}

// No seed runs in the gate, because only the full run installs the servers.
describeServers(() => {
  const kinds = { replies: randomSteps, "lets consumers claim entries": consumerSteps };
  for (const [name, arbitrary] of Object.entries(kinds)) {
    itWithSeeds(`redis() ${name} as a plain server does`, { count: 30, inGate: 0 }, async (seed) => {
      const [steps = []] = fc.sample(fc.noBias(arbitrary), { seed, numRuns: 1 });
      await compare(seed, (resp, address) => transcript(steps, resp, address));
    });
  }

  itWithSeeds("redis() scans in pages where a plain server does", { count: 2, inGate: 0 }, (seed) =>
    compare(seed, scans),
  );
});
