/** Runs the commands that take or print values in this process, against a real node. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { Readable } from "node:stream";
import type { Cluster, Value } from "@quorate/client";
import type { ClientCluster } from "@quorate/client/internal";
import { join } from "@quorate/node";
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import type { Run } from "../../packages/cli/src/commandSpec.ts";
import * as connection from "../../packages/cli/src/commands/connection.ts";
import { runDelete, runGet, runList, runPut, runTxn } from "../../packages/cli/src/commands/kv.ts";
import type { ParsedOptions } from "../../packages/cli/src/optionTable.ts";
import { commandGroup } from "../harness/cliCommands.ts";

const inexact = /Write it as a string/;

const runGroup = commandGroup("group");
const runLease = commandGroup("lease");
const runQueue = commandGroup("queue");
const runSession = commandGroup("session");

let cluster: Awaited<ReturnType<typeof join>>;

beforeAll(async () => {
  cluster = await join({ id: "a", memory: true, listen: "ws://127.0.0.1:0", isolation: "inline" });
});

afterAll(() => cluster.close());

beforeEach(() => {
  const write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  return () => write.mockRestore();
});

/** Returns the standard output of a command. */
async function run(
  command: Run,
  positionals: readonly string[],
  options: ParsedOptions = {},
  input: Uint8Array | string = "",
): Promise<Buffer> {
  using _stdin = vi
    .spyOn(process, "stdin", "get")
    .mockReturnValue(Readable.from([Buffer.from(input)]) as never);
  using write = vi.spyOn(process.stdout, "write").mockImplementation((_, done: unknown) => {
    if (typeof done === "function") done();
    return true;
  });
  await command(positionals, { ...options, endpoints: cluster.node.address, timeout: "1m" });
  return Buffer.concat(write.mock.calls.map(([chunk]) => Buffer.from(chunk)));
}

/** Returns the standard error of a command. */
async function notesOf(command: () => Promise<unknown>): Promise<string> {
  const write = vi.mocked(process.stderr.write).mockClear();
  await command();
  return write.mock.calls.join("");
}

async function stored(key: string): Promise<string | undefined> {
  const entry = await cluster.kv.get(key);
  return entry && `${entry.format} ${Buffer.from(entry.bytes).toString("latin1")}`;
}

describe("quorate put", () => {
  it.each<[Value, string, string]>([
    [true, "false", "json false"],
    [1, "5\n", "json 5"],
    [1, '"five"', 'json "five"'],
    [1, "\ufeff[5]\r\n", "json [5]"],
    ["", "\ufeff[5]\r\n", "text \xef\xbb\xbf[5]\r\n"],
    [{}, '{ "2": 1.10, "1": 1e3 }\n', 'json {"1":1000,"2":1.1}'],
    ["1.9", "1.10", "text 1.10"],
    [Uint8Array.of(1), "false", "bytes false"],
  ])("keeps the format of %j for the input %j", async (before, input, after) => {
    await cluster.kv.put("kept", before);
    await run(runPut, ["kept", "-"], {}, input);
    expect(await stored("kept")).toBe(after);
    const { revision } = await cluster.kv.put("kept", before);
    await run(runPut, ["kept", input], { "if-revision": String(revision) });
    expect(await stored("kept")).toBe(after);
  });

  it.each<[Value, Uint8Array | string, RegExp]>([
    [true, "off", /not valid JSON.*format json.*--format/],
    ["text", Uint8Array.of(0xff), /not valid UTF-8.*format text.*--format/],
    ["text", "", /Standard input is empty.*--format/],
    [1, "9007199254740993", inexact],
    [1, "9007199254740993.0", inexact],
    [1, "1e999", inexact],
  ])("does not replace %j with %j", async (before, input, message) => {
    const { revision } = await cluster.kv.put("refused", before);
    await expect(run(runPut, ["refused", "-"], {}, input)).rejects.toThrow(message);
    expect((await cluster.kv.get("refused"))?.modRevision).toBe(revision);
  });

  it.each([
    ["1", "json", "the JSON number 1"],
    ["false", "json", "a JSON boolean"],
    ["null", "json", "JSON null"],
    ['"a"', "json", "a JSON string"],
    ["[1]", "json", "a JSON array"],
    ['{"a":1}', "json", "a JSON object"],
    ...[
      "5\n",
      "1.10",
      "-0",
      "1e999",
      "9007199254740993",
      '{"a": 1}',
      '{"a":1,"a":2}',
      "{a:1}",
      "\ufeff[]",
    ].map((value) => [
      value,
      "text",
      "text, because it would not read back the same as JSON. To store JSON, add --format json",
    ]),
    ...["hello", "01234", "1.2.3", ""].map((value) => [value, "text"]),
  ])("stores a new %j as %s, and reads it back unchanged", async (value = "", format, type) => {
    const key = `new/${value}`;
    const notes = await notesOf(() => run(runPut, [key, value]));
    expect(notes).toBe(type === undefined ? "" : `quorate: Stored the value as ${type}.\n`);
    expect((await cluster.kv.get(key))?.format).toBe(format);
    expect(String(await run(runGet, [key]))).toBe(value);
  });

  it("names the type that a key keeps, but not one that --format has chosen", async () => {
    expect(await notesOf(() => run(runPut, ["named", "1"], { format: "json" }))).toBe("");
    expect(await notesOf(() => run(runPut, ["named", "1.10"]))).toMatch("the JSON number 1.1.");
    await cluster.kv.put("named", "a");
    expect(await notesOf(() => run(runPut, ["named", "1"]))).toMatch("as text");
    expect(await notesOf(() => run(runPut, ["named/new", "-"], {}, Uint8Array.of(0xff)))).toMatch("as bytes");
  });

  it("changes the format on request", async () => {
    for (const format of ["json", "text", "bytes"]) {
      await run(runPut, ["chosen", "5"], { format });
      expect(await stored("chosen")).toBe(`${format} 5`);
    }
    await expect(run(runPut, ["chosen", "5"], { format: "yaml" })).rejects.toThrow("bytes, text, json");
  });

  it.each<[Value]>([
    [{ a: [1e21, -0] }],
    [null],
    ["false"],
    ["\ufeffline\n"],
    [""],
    [Uint8Array.of()],
    [Uint8Array.of(0x35)],
    [Uint8Array.of(0xff, 0, 10)],
  ])("keeps %j if the output of get is its input", async (value) => {
    await cluster.kv.put("piped", value);
    const before = await stored("piped");
    await run(runPut, ["piped", "-"], {}, await run(runGet, ["piped"]));
    expect(await stored("piped")).toBe(before);
  });

  it("updates a key, which keeps its session and deadline, unless --ttl is never", async () => {
    const { kv } = cluster;
    for (const options of [{}, { format: "json" }, { ttl: "never" }, { ttl: "never", format: "json" }]) {
      await kv.put("attached", 1, { attached: true });
      await run(runPut, ["attached", "2"], options);
      const session = "ttl" in options ? null : expect.any(Number);
      expect(await kv.get("attached")).toMatchObject({ value: 2, session });
    }
  });

  it("reports a conflict before a value that does not fit", async () => {
    const { revision } = await cluster.kv.put("conflict", 1);
    for (const options of [{ "if-revision": String(revision + 1) }, { "if-absent": true } as const]) {
      await expect(run(runPut, ["conflict", "x"], options)).rejects.toMatchObject({ code: "CONFLICT" });
    }
  });

  it("uses the format of a write that comes between its read and its write", async () => {
    await cluster.kv.put("race", "text");
    const { kv } = cluster;
    const { get } = kv;
    using _get = vi.spyOn(kv, "get").mockImplementationOnce(async (key) => {
      const entry = await get(key);
      await kv.put(key, true);
      return entry;
    });
    using _connection = vi
      .spyOn(connection, "withFencedCluster")
      .mockImplementation((_, use) => use(cluster as Cluster as ClientCluster));
    await run(runPut, ["race", "false"]);
    expect(await stored("race")).toBe("json false");
  });
});

it("deep JSON is stored as text, or refused with its cause", async () => {
  const deep = "[".repeat(20_000) + "]".repeat(20_000);
  await run(runPut, ["deep", "-"], {}, deep);
  expect(await cluster.kv.get("deep")).toMatchObject({ value: deep, format: "text" });
  for (const refused of [
    () => run(runPut, ["deep", "-"], { format: "json" }, deep),
    () => run(runQueue, ["send", "deep", "-"], {}, deep),
    () => run(runTxn, ["-"], {}, `{"then":[{"put":"deep","value":${deep}}]}`),
  ]) {
    await expect(refused()).rejects.toThrow("nested more than 1000 levels deep");
  }
});

it("quorate txn refuses a file above its limit", async () => {
  const folder = mkdtempSync(path.join(tmpdir(), "quorate-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = path.join(folder, "txn.json");
  writeFileSync(file, "{}".padEnd(8 * 2 ** 20 + 1));
  await expect(run(runTxn, [file])).rejects.toThrow("in the file exceeds the limit of 8388608 bytes");
});

it("quorate list shows the type of each value", async () => {
  const values = [false, "false", Buffer.from("false"), 5, "5"];
  await Promise.all(values.map((value, at) => cluster.kv.put(`typed/${at}`, value)));
  await run(runPut, ["typed/5", '{\n  "a": 1.10\n}\n'], { format: "json" });
  const printed = String(await run(runList, ["typed/"])).match(/(?<=\t).*/g);
  expect(printed).toEqual(["false", '"false"', 'b"false"', "5", '"5"', '{"a":1.1}']);
});

it("quorate queue changes no body, and tells bytes from text", async () => {
  await expect(run(runQueue, ["send", "q", "9007199254740993"])).rejects.toThrow("9007199254740993");
  await expect(run(runQueue, ["send", "q", "{id:1}"])).rejects.toThrow("not valid JSON");
  await expect(run(runQueue, ["send", "q", "-"])).rejects.toThrow("BODY is empty");
  await run(runQueue, ["send", "q", '"YQ=="']);
  await cluster.queue("q").send(Buffer.from("a"));
  expect(String(await run(runQueue, ["peek", "q"]))).toMatch(/ "YQ=="\n.* b"a"\n$/);
  expect(String(await run(runQueue, ["peek", "q"], { json: true }))).toMatch(
    /"body":"YQ==".*"format":"bytes"/,
  );
});

it.each<[Uint8Array | string, unknown, RegExp]>([
  ["hello", "hello", /^$/],
  ["1", 1, /the JSON number 1/],
  ['{"id": 1}\n', { id: 1 }, /a JSON object/],
  [Uint8Array.of(34, 0xff, 34), Buffer.of(34, 0xff, 34), /as bytes/],
])("quorate queue sends %j as %j", async (input, body, note) => {
  expect(await notesOf(() => run(runQueue, ["send", "typed", "-"], {}, input))).toMatch(note);
  const message = await cluster.queue("typed").receive();
  await message.ack();
  expect(message.body).toEqual(body);
});

it("quorate lease prints binary data as base64", async () => {
  await using _lease = await cluster.lease.acquire("binary", { data: Buffer.from("a") });
  for (const action of ["show", "list"]) {
    const printed = JSON.parse(String(await run(runLease, [action, "binary"], { json: true })));
    expect(printed).toMatchObject({ data: "YQ==", format: "bytes" });
  }
});

it("quorate list prints every key, and delete prints their number", async () => {
  await Promise.all(Array.from({ length: 1_001 }, (_, at) => cluster.kv.put(`many/${at}`, at)));
  expect(String(await run(runList, ["many/"])).match(/\n/g)).toHaveLength(1_001);
  expect(String(await run(runDelete, ["many/0"]))).toBe("1\n");
  for (const count of ["1000\n", "0\n"]) {
    expect(String(await run(runDelete, [], { prefix: "many/" }))).toBe(count);
  }
});

it("a command says if it did less than it seems to", async () => {
  await cluster.queue("noted").send(1, { deduplicationId: "d" });
  await using _lease = await cluster.lease.acquire("noted");
  await using _member = await cluster.group("noted").join();
  const one = { limit: "1", json: true } as const;
  const cases: [Run, string[], ParsedOptions, RegExp][] = [
    [runQueue, ["list"], one, /More may exist/],
    [runQueue, ["peek", "noted"], one, /More may exist/],
    [runLease, ["list"], one, /More may exist/],
    [runGroup, ["list"], one, /More may exist/],
    [runSession, ["list"], one, /More may exist/],
    [runQueue, ["send", "noted", "2"], { "deduplication-id": "d" }, /dropped/],
  ];
  await expect(run(runList, ["jobs/*"])).rejects.toThrow("not a wildcard");
  await expect(run(runDelete, [], { prefix: "jobs/*" })).rejects.toThrow("not a wildcard");
  for (const [command, positionals, options, notice] of cases) {
    expect(await notesOf(() => run(command, positionals, options))).toMatch(notice);
  }
});

it("quorate delete --all spares the records of recipes", async () => {
  await Promise.all([cluster.kv.put("a", 1), cluster.kv.put("z", 1), cluster.barrier("kept").set()]);
  await run(runDelete, [], { all: true });
  const { entries } = await cluster.kv.list({ prefix: "" });
  expect(entries.filter(({ key }) => !key.startsWith("quorate/"))).toEqual([]);
  expect(await cluster.barrier("kept").isSet()).toBe(true);
});

it("reads a transaction and a message with a byte order mark, and names another encoding", async () => {
  const txn = '\ufeff{ "then": [{ "put": "marked", "value": "é" }] }\r\n';
  await run(runTxn, [], {}, txn);
  expect((await cluster.kv.get("marked"))?.value).toBe("é");
  await expect(run(runTxn, [], {}, Buffer.from(txn, "utf16le"))).rejects.toThrow("is not UTF-8 text");
  await run(runQueue, ["send", "marked", "-"], {}, '\ufeff{ "a": 1 }\r\n');
  expect(await cluster.queue("marked").peek("ready")).toMatchObject([{ body: { a: 1 } }]);
});
