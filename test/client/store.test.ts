import { ConflictError } from "@quorate/client";
import type { ClientCluster } from "@quorate/client/internal";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { errorFrom, FakeCluster } from "./fakeCluster.ts";

let nodes: FakeCluster;
let cluster: ClientCluster;

beforeEach(async () => {
  nodes = await FakeCluster.start(1);
  cluster = nodes.connect();
});

afterEach(async () => {
  await cluster.close();
});

describe("values", () => {
  it("are read back in their original format", async () => {
    const bytes = Buffer.of(0, 255, 128);
    const values = { bytes, text: "grüße \u{1f331}", json: { a: [1, null, "x\ud800"] } };
    for (const [key, value] of Object.entries(values)) await cluster.kv.put(key, value);
    expect(await cluster.kv.get("bytes")).toMatchObject({ format: "bytes", value: bytes, bytes });
    expect(await cluster.kv.get("text")).toMatchObject({ format: "text", value: values.text });
    expect(await cluster.kv.get("json")).toMatchObject({ format: "json", value: values.json });
  });

  it("are copied when put() is called", async () => {
    const bytes = Uint8Array.of(1);
    const put = cluster.kv.put("key", bytes);
    bytes[0] = 2;
    await put;
    expect((await cluster.kv.get("key"))?.value).toEqual(Buffer.of(1));
  });

  it("have a create revision, a mod revision and a version", async () => {
    const first = await cluster.kv.put("key", 1);
    const second = await cluster.kv.put("key", 2);
    expect(second.revision).toBe(first.revision + 1);
    expect(await cluster.kv.get("key")).toMatchObject({
      createRevision: first.revision,
      modRevision: second.revision,
      version: 2,
    });
  });
});

describe("deletes", () => {
  it("report whether the key existed", async () => {
    await cluster.kv.put("key", 1);
    expect(await cluster.kv.delete("key")).toBe(true);
    expect(await cluster.kv.delete("key")).toBe(false);
    expect(await cluster.kv.get("key")).toBeUndefined();
  });
});

describe("conditional writes", () => {
  it("report the current revision on a conflict", async () => {
    const { revision } = await cluster.kv.put("key", 1);
    await cluster.kv.put("key", 2, { ifRevision: revision });
    const error = await errorFrom(cluster.kv.put("key", 3, { ifRevision: revision }));
    expect(error).toBeInstanceOf(ConflictError);
    expect(error).toMatchObject({ code: "CONFLICT", outcome: "none", currentRevision: revision + 1 });
    expect(error.message).toContain(`"key" is at revision ${revision + 1}`);
    expect((await cluster.kv.get("key"))?.value).toBe(2);
  });

  it("check whether the key exists", async () => {
    await cluster.kv.put("key", 1, { ifAbsent: true });
    expect(await errorFrom(cluster.kv.put("key", 2, { ifAbsent: true }))).toMatchObject({ code: "CONFLICT" });
    expect(await errorFrom(cluster.kv.delete("gone", { ifRevision: 1 }))).toMatchObject({
      currentRevision: 0,
    });
  });

  it("reject contradictory conditions", async () => {
    const both = { ifRevision: 4, ifAbsent: true };
    expect(await errorFrom(cluster.kv.put("key", 1, both))).toMatchObject({ code: "INVALID_ARGUMENT" });
    expect(await errorFrom(cluster.kv.delete("key", { ifAbsent: true }))).toMatchObject({
      code: "INVALID_ARGUMENT",
    });
    expect(await errorFrom(cluster.kv.put("key", 1, { ifRevision: 0 }))).toMatchObject({
      code: "INVALID_ARGUMENT",
    });
  });
});

describe("lists", () => {
  beforeEach(async () => {
    for (const key of ["a/1", "a/2", "a/3", "a/4", "b/1"]) await cluster.kv.put(key, key);
  });

  it("paginate in ascending and descending byte order", async () => {
    for (const order of ["ascending", "descending"] as const) {
      const keys: string[] = [];
      let cursor: string | undefined;
      do {
        const page = await cluster.kv.list(
          { prefix: "a/" },
          cursor === undefined ? { limit: 3, order } : { limit: 3, order, cursor },
        );
        keys.push(...page.entries.map((entry) => entry.key));
        cursor = page.cursor;
      } while (cursor !== undefined);
      const expected = ["a/1", "a/2", "a/3", "a/4"];
      expect(keys).toEqual(order === "ascending" ? expected : expected.reverse());
    }
  });

  it("accept a key, a prefix, a range or an empty prefix", async () => {
    const keysOf = async (set: Parameters<typeof cluster.kv.list>[0]): Promise<string[]> =>
      (await cluster.kv.list(set)).entries.map((entry) => entry.key);
    expect(await keysOf({ key: "a/2" })).toEqual(["a/2"]);
    expect(await keysOf({ prefix: "b" })).toEqual(["b/1"]);
    expect(await keysOf({ from: "a/2", to: "a/4" })).toEqual(["a/2", "a/3"]);
    expect(await keysOf({ prefix: "" })).toHaveLength(5);
  });

  it("omit values with keysOnly", async () => {
    const { entries } = await cluster.kv.list({ prefix: "b" }, { keysOnly: true });
    expect(entries).toMatchObject([{ key: "b/1", value: undefined, bytes: Buffer.alloc(0) }]);
  });

  it("reject a cursor from a different list", async () => {
    const { cursor } = await cluster.kv.list({ prefix: "a/" }, { limit: 1 });
    expect(cursor).toBeDefined();
    const wrong = [
      cluster.kv.list({ prefix: "b/" }, { cursor: cursor ?? "" }),
      cluster.kv.list({ prefix: "a/" }, { cursor: cursor ?? "", order: "descending" }),
      cluster.kv.list({ prefix: "a/" }, { cursor: "no cursor" }),
    ];
    for (const list of wrong) expect(await errorFrom(list)).toMatchObject({ code: "INVALID_ARGUMENT" });
  });
});

describe("an invalid argument", () => {
  it("is rejected with a clear message before anything is sent", async () => {
    const { kv } = cluster;
    const listed = async (options: object): Promise<unknown> =>
      kv.txn({ then: [{ list: { prefix: "" }, ...options }] });
    const calls: [Promise<unknown>, string, RegExp][] = [
      [kv.put("", 1), "INVALID_ARGUMENT", /key is empty/],
      [kv.put("k\ud800", 1), "INVALID_ARGUMENT", /lone surrogate/],
      [kv.put("k".repeat(4_097), 1), "TOO_LARGE", /too many bytes; at most 4096/],
      [kv.put("k", new Uint8Array(1_572_865)), "TOO_LARGE", /1572865 bytes; at most 1572864/],
      [kv.put("k", "\ud800"), "INVALID_ARGUMENT", /lone surrogate/],
      [kv.put("k", undefined as never), "INVALID_ARGUMENT", /undefined/],
      [kv.put("k", 1n as never), "INVALID_ARGUMENT", /value is a bigint/],
      [kv.get(5 as never), "INVALID_ARGUMENT", /number/],
      [kv.list({ prefix: "" }, { order: "desc" as never }), "INVALID_ARGUMENT", /^order .*"desc"/],
      [
        kv.list({ prefix: "" }, { keysOnly: "no" as never }),
        "INVALID_ARGUMENT",
        /keysOnly must be true or false/,
      ],
      [listed({ order: "desc" as never }), "INVALID_ARGUMENT", /^order .*"desc"/],
      [listed({ keysOnly: 1 as never }), "INVALID_ARGUMENT", /keysOnly must be true or false/],
      [kv.get("k", { consistency: "eventual" as never }), "INVALID_ARGUMENT", /eventual/],
      [kv.get("k", { timeoutMs: 0 }), "INVALID_ARGUMENT", /timeoutMs is 0/],
      [kv.list({ prefix: "a" }, { limit: 0 }), "INVALID_ARGUMENT", /limit.*positive integer/],
      [kv.list({ from: "b", to: "a" }), "INVALID_ARGUMENT", /sorts after `to`/],
      [kv.list({ prefix: "a", from: "b" } as never), "INVALID_ARGUMENT", /cannot be combined/],
      [kv.list({ prefix: "a" }, { order: "random" as never }), "INVALID_ARGUMENT", /random/],
    ];
    for (const [call, code, message] of calls) {
      const error = await errorFrom(call);
      expect(error).toMatchObject({ code, outcome: "none", retryable: false });
      expect(error.message).toMatch(message);
    }
    expect(nodes.node("a").received).toEqual([]);
  });
});
