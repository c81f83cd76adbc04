import { invalidArgument, isBytes, showValue } from "@quorate/base";
import { acceptors, oncePerRun, requireRun } from "../nodejs/net/endpoint.ts";
import { follow } from "../nodejs/runtime/context.ts";
import type { Run } from "../nodejs/runtime/run.ts";
import { type CallSite, currentSite } from "../story/callSites.ts";
import { formatCall } from "../story/story.ts";
import { verbOf } from "./commands.ts";
import { Keyspace } from "./keyspace.ts";
import { Decoder, encode, errorIn, type RedisReply, replyOf, type Value, type Words } from "./resp.ts";
import { CommandReader, keyOf } from "./summaries.ts";

const callRemedy = "Pass each word as an argument. To subscribe, connect a client.";

/** A Redis server that a test can use as a host. It is empty at the start of each run. */
export interface Redis {
  /**
   * Sends a command, as in `call("HGET", "user:1", "name")`. It takes no time, and no fault affects it. All calls of a
   * run share one connection. Rejects with the error of the server, or with `INVALID_ARGUMENT` outside a run or for a
   * subscription.
   */
  call<Reply extends RedisReply = RedisReply>(
    command: string,
    ...args: readonly (string | number | Uint8Array)[]
  ): Promise<Reply>;
}

/**
 * Returns a Redis server whose TTLs, clock and blocking commands use virtual time. Each run that uses it starts
 * `redis-server` or `valkey-server` from the PATH, version 7 or later. The run fails with `INVALID_ARGUMENT` if there
 * is none, or if a command cannot be simulated. An outage is a restart, which keeps the data, but loses the scripts and
 * what the service has set with `CONFIG SET`.
 */
export function redis(): Redis;
export function redis(...given: readonly unknown[]): Redis {
  if (given.length > 0) {
    throw invalidArgument("redis() takes no argument, because it starts a server of its own for each run.");
  }
  const keyspaceOf = oncePerRun((run) => new Keyspace(run));
  const askerOf = oncePerRun((run) => connect(keyspaceOf(run), run));
  const handle: Redis = {
    async call<Reply>(command: string, ...args: readonly unknown[]) {
      const words = [command, ...args].map(wordOf);
      const run = requireRun("call()");
      if (/SUBSCRIBE$|^(QUIT|HELLO)$|\s/.test(verbOf(words))) {
        throw invalidArgument(`call() cannot send ${showValue(command)}. ${callRemedy}`);
      }
      run.story.examined?.push({ table: keyOf(words), text: "" });
      const reply = await follow(run, "world", formatCall("call", words), askerOf(run)(words));
      const error = errorIn([reply]);
      if (error !== undefined) throw new Error(String(replyOf(error)));
      return replyOf(reply) as Reply;
    },
  };
  acceptors.set(handle, {
    reader: (run) => new CommandReader(keyspaceOf(run).scriptNames),
    accept: (client, { run }) => keyspaceOf(run).accept(client),
    restart: (run) => keyspaceOf(run).restart(),
  });
  return handle;
}

function wordOf(part: unknown): string {
  if (typeof part === "number") return String(part);
  if (typeof part === "string" || isBytes(part)) return Buffer.from(part).toString("latin1");
  throw invalidArgument(`call() takes strings, numbers and bytes, but got ${showValue(part)}.`);
}

/** Opens the connection of `call()`, which has no latency. */
function connect(keyspace: Keyspace, { world }: Run): (words: Words) => Promise<Value> {
  const calls: { readonly site: CallSite; resolve(reply: Value): void }[] = [];
  const write = (bytes: Buffer): void => {
    const call = calls.shift();
    world.scheduler.schedule(0, undefined, () => call?.resolve(new Decoder().push(bytes)[0] as Value));
  };
  const server = keyspace.accept({
    write,
    end() {},
    reset() {},
    isTest: true,
    lastSite: () => calls[0]?.site,
  });
  return (words) => {
    server.write(Buffer.from(encode(words), "latin1"));
    return new Promise((resolve) => calls.push({ site: currentSite(), resolve }));
  };
}
