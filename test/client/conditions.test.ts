import { join, type NodeCluster } from "@quorate/node";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

let cluster: NodeCluster;
beforeAll(async () => {
  cluster = await join({ id: "a", isolation: "inline" });
});
afterAll(() => cluster.close());

const invalid = (text: string) => ({ code: "INVALID_ARGUMENT", message: expect.stringContaining(text) });

describe.each([
  ["a cluster", () => cluster],
  ["a namespace", () => cluster.namespace("app/")],
])("%s", (_, scope) => {
  const writes = ["ifRevision", "ifAbsent", "fence"];
  const put = { put: "k", value: 1 };
  const commit = (op: object) => scope().kv.txn({ then: [op as never] });

  it.each<[string, string[], (options: object) => Promise<unknown>]>([
    ["put", writes, (options) => scope().kv.put("k", 1, options)],
    ["delete", writes, (options) => scope().kv.delete("k", options)],
    ["putSequential", writes, (options) => scope().kv.putSequential("k", 1, options)],
    ["increment", [...writes, "by"], (options) => scope().kv.increment("k", options)],
    ["update", writes, (options) => scope().kv.update("k", () => 1, options)],
    ["deleteRange", writes, (options) => scope().kv.deleteRange({ prefix: "k" }, options)],
    ["txn", writes, (options) => scope().kv.txn({ then: [put] }, options)],
    ["an operation", writes, (options) => commit({ ...put, ...options })],
    ["an increment", ["by"], (options) => commit({ increment: "k", ...options })],
    ["send", ["deduplicationId", "orderingKey"], (options) => scope().queue("q").send(1, options)],
    ["purge", ["id"], (options) => scope().queue("q").purge("dead", options)],
    ["redrive", ["id"], (options) => scope().queue("q").redrive(options)],
  ])("rejects a condition of %s that is undefined or null", async (_call, names, call) => {
    for (const name of names) {
      await expect(call({ [name]: undefined })).rejects.toMatchObject(invalid(name));
      await expect(call({ [name]: null })).rejects.toMatchObject(invalid(name));
    }
  });

  it.each<[unknown, string]>([
    [{ if: undefined, then: [put] }, "`if` of a transaction must be an array"],
    [{ if: { key: "k", version: 0 }, then: [put] }, "`if` of a transaction must be an array"],
    [{ then: put }, "`then` of a transaction must be an array"],
    [{ then: [], else: [put] }, "requires `if`"],
    [{ fence: { name: "l", term: 1 }, then: [put] }, "second argument of kv.txn()"],
    [{ compare: [], then: [put] }, "Unknown option compare"],
    [{ if: [], put: "k", value: 1 }, "Unknown option put"],
  ])("rejects the transaction %j, also if it is nested", async (transaction, message) => {
    await expect(scope().kv.txn(transaction as never)).rejects.toMatchObject(invalid(message));
    await expect(commit(transaction as never)).rejects.toMatchObject(invalid(message));
  });

  it("runs one branch of an else-if chain", async () => {
    const { kv } = scope();
    const reserve = (seat: string) => ({ if: [{ key: seat, version: 0 }], then: [{ put: seat, value: "" }] });
    for (const count of [1, 2, 2]) {
      await kv.txn({ ...reserve("seats/1"), else: [reserve("seats/2")] });
      expect(await kv.count({ prefix: "seats/" })).toBe(count);
    }
  });

  it("refuses conditions that it would not read", async () => {
    const { kv } = scope();
    expect(() => Reflect.apply(kv.txn, kv, [])).toThrow("requires a transaction");
    await expect(kv.put("k", 1, Promise.resolve({ ifAbsent: true }) as never)).rejects.toMatchObject(
      invalid("Await"),
    );
  });

  it("accepts an undefined ifRevision only beside ifAbsent: true", async () => {
    const create = (ifAbsent: boolean) =>
      scope().kv.put("new", 1, { ifRevision: undefined, ifAbsent } as never);
    await expect(create(false)).rejects.toMatchObject(invalid("ifRevision is undefined"));
    await create(true);
    await expect(create(true)).rejects.toMatchObject({ code: "CONFLICT" });
  });

  it.each([undefined, null])("rejects %s in a comparison or a range", async (missing) => {
    const compares = [
      missing,
      { holds: missing },
      { holds: { name: "l", term: missing } },
      { key: missing, version: 0 },
      { key: "k", modRevision: missing },
      { key: "k", version: 0, modRevision: missing },
      { key: "k", value: undefined },
    ];
    for (const compare of compares) {
      await expect(scope().kv.txn({ if: [compare as never] })).rejects.toMatchObject(invalid(""));
    }
    for (const nested of [missing, new Array(1), ...compares.map((compare) => [compare])]) {
      await expect(commit({ if: nested, then: [put] })).rejects.toMatchObject(invalid(""));
    }
    for (const keys of [
      missing,
      { prefix: missing },
      { from: "a", to: missing },
      { from: missing, to: "z" },
    ]) {
      await expect(scope().kv.deleteRange(keys as never)).rejects.toMatchObject(invalid(""));
      await expect(commit({ delete: keys })).rejects.toMatchObject(invalid(""));
    }
  });
});

it("says what to pass instead, even if the condition is inherited", async () => {
  const options = Object.create({ ifRevision: undefined });
  await expect(cluster.kv.put("k", 1, options)).rejects.toThrow(/modRevision, or use ifAbsent: true/);
});

it.each([undefined, null, -1])("rejects a membership change whose ifIndex is %s", async (ifIndex) => {
  await expect(cluster.members.setTargetVoters(1, { ifIndex } as never)).rejects.toMatchObject(
    invalid("ifIndex"),
  );
});

it("accepts undefined for other options", async () => {
  await cluster.kv.put("other", 1, { signal: undefined, timeoutMs: undefined, ttlMs: undefined });
  await cluster.group("g").join({ id: undefined } as never);
  expect(await cluster.kv.get("other", { revision: undefined } as never)).toMatchObject({ value: 1 });
});
