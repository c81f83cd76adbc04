/** A bare client for a plain server and for `redis()`, and the servers that the tests compare. */
import { existsSync } from "node:fs";
import { connect, type NetConnectOpts, type Socket } from "node:net";
import { delimiter } from "node:path";
import { type Redis, redis, type VirtualWorld } from "@quorate/sim";
import { beforeEach, describe, vi } from "vitest";
import { Decoder, encode, replyOf, type Value, type Words } from "../../../packages/sim/src/redis/resp.ts";
import { isInstalled, runtimes } from "../../harness/real/requirements.ts";
import { inWorld } from "../service/inWorld.ts";

/** `.ci/install` has these names. Debian's `redis-server` is version 7. */
const servers = ["redis-server", "redis8", "valkey"];

/** Defines the tests once for each server, which is then first on the PATH. */
export function describeServers(define: () => void): void {
  describe.for(servers)("on %s", (name) => {
    beforeEach(({ skip }) => {
      const folder = `${runtimes}/${name}/bin`;
      skip(!existsSync(folder) && !isInstalled(name), `needs ${name}, which .ci/install ${name} installs`);
      vi.stubEnv("PATH", `${folder}${delimiter}${process.env.PATH}`);
      return () => vi.unstubAllEnvs();
    });
    define();
  });
}

export class Client {
  readonly socket: Socket;
  readonly #inbox: Value[] = [];
  #onData = (): void => {};

  constructor(address: NetConnectOpts = { host: "cache", port: 6379 }) {
    const decoder = new Decoder();
    this.socket = connect(address).on("data", (bytes: Buffer) => {
      this.#inbox.push(...decoder.push(bytes));
      this.#onData();
    });
  }

  /** A string is split at its spaces. */
  send(...commands: readonly (Words | string)[]): this {
    const all = commands.map((each) => encode(typeof each === "string" ? each.split(" ") : each));
    this.socket.write(all.join(""), "latin1");
    return this;
  }

  async next(): Promise<Value> {
    while (this.#inbox.length === 0) await new Promise<void>((resolve) => (this.#onData = resolve));
    return this.#inbox.shift() as Value;
  }

  async ask(command: Words | string): Promise<unknown> {
    return replyOf(await this.send(command).next());
  }

  /** Returns all that arrives before the reply to a PING. */
  async drain(): Promise<Value[]> {
    const values: Value[] = [];
    this.send("PING drained");
    for (let next = await this.next(); !next.raw.includes("drained"); next = await this.next()) {
      values.push(next);
    }
    return values;
  }
}

export function withRedis<T>(
  script: (cache: Redis, world: VirtualWorld) => Promise<T>,
  seed?: number,
): Promise<T> {
  const cache = redis();
  return inWorld((world) => {
    world.host("cache", cache);
    return script(cache, world);
  }, seed);
}
