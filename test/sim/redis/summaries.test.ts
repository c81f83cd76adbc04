import { expect, it } from "vitest";
import { encode, type Words } from "../../../packages/sim/src/redis/resp.ts";
import { CommandReader } from "../../../packages/sim/src/redis/summaries.ts";
import { hashOf } from "../../../packages/sim/src/redis/translator.ts";
import { formatResult } from "../../../packages/sim/src/story/story.ts";

function createReader() {
  const reader = new CommandReader(new Map());
  return {
    send: (...commands: readonly (Words | string)[]) =>
      reader.request(
        Buffer.from(
          commands.map((each) => encode(typeof each === "string" ? each.split(" ") : each)).join(""),
        ),
      ),
    reply: (text: string) => {
      const response = reader.response(Buffer.from(text.replaceAll("\n", "\r\n")));
      if (response === undefined) return undefined;
      const { result, ...rest } = response;
      return { ...rest, text: formatResult(result) };
    },
  };
}

it("hides the handshake, and gives the keys of one line one shape", () => {
  const { reply, send } = createReader();
  expect([send("AUTH secret", "INFO"), reply("+OK\n"), reply("+OK\n")]).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
  expect(send("set user:17:name Ada")).toEqual({
    name: "SET",
    shape: "SET user:*:name",
    table: "user:17:name",
    text: "SET user:17:name Ada",
  });
  expect(reply("+OK\n")).toEqual({ text: 'returns "OK"', isFailure: false, isWrite: true });
});

it("tells a value that looks like the reply of a transaction, and aims at one command of a pipeline", () => {
  const { reply, send } = createReader();
  send("GET status");
  expect(reply("$6\nQUEUED\n")?.text).toBe('returns "QUEUED"');
  expect(send("GET a", "INCR b")?.shape).toBe(send("INCR b")?.shape);
});

it("does not blame a command for the error of a handshake that leaves with it", () => {
  const { reply, send } = createReader();
  send("CLIENT SETINFO lib-name x", "GET a");
  expect([reply("-ERR unknown subcommand\n"), reply("_\n")?.text]).toEqual([undefined, "returns null"]);
});

it("tells all replies of a transaction, and its error", () => {
  const { reply, send } = createReader();
  expect(send("MULTI", "INCR a", "EXEC")).toMatchObject({ name: "INCR", text: "MULTI; INCR a; EXEC" });
  expect([reply("+OK\n"), reply("+QUEUED\n"), reply("*1\n:1\n")].map((each) => each?.text)).toEqual([
    undefined,
    undefined,
    'returns "OK", [1]',
  ]);
  send("EXEC");
  expect(reply("*1\n-WRONGTYPE a\n")).toEqual({ text: "throws WRONGTYPE a", isFailure: true });
});

it.for([
  ["--[[\n  Takes a job.\n]] return 1", 'EVAL "Takes a job" key 7'],
  ["if redis.call('get', KEYS[1]) then -- It is there.\n redis.pcall(\"del\") end", "EVAL (GET, DEL) key 7"],
] as const)("names the script %j, also when it is called by its hash", ([script, text]) => {
  const { send } = createReader();
  expect(send(["EVAL", script, "2", "key", "other", "7"])?.text).toBe(text);
  expect(send(["EVALSHA", hashOf(script), "2", "key", "other", "7"])?.text).toBe(text);
});

it("takes neither a message nor the reply to a blocking command for that of a later request", () => {
  const { reply, send } = createReader();
  const message = "*3\n+message\n+a\n+b\n";
  send("LRANGE a 0 -1");
  expect(reply(message)?.text).toBe('returns ["message", "a", "b"]');
  send("BLPOP a 1");
  send("SUBSCRIBE a");
  expect([reply("*-1\n"), reply(message)]).toEqual([undefined, undefined]);
  expect(reply("*3\n+subscribe\n+a\n:1\n")?.text).toBe('returns ["subscribe", "a", 1]');
});
