/** A service and an etcd client share a key. */
import type { Value } from "@quorate/client";
import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { Fleet, idleFleet } from "../harness/simulated/fleet.ts";
import { onStage } from "../harness/simulated/stage.ts";
import { callNode, servicesOf } from "./virtual.ts";

const deep = "[".repeat(1_001) + "]".repeat(1_001);
/** The value of the service, what the etcd client writes, and what the service then reads if it is not bytes. */
const cases: readonly [Value | undefined, string | Buffer, unknown?][] = [
  [true, "false", false],
  [true, "false\n", false],
  [{ a: 1 }, '{"a": 2}', { a: 2 }],
  [null, '"\\u00e9"', "é"],
  ["text", "5", "5"],
  ["text", "", ""],
  [true, "False"],
  [true, ""],
  [true, "\ufefftrue"],
  [1, "12345678901234567891"],
  [[], deep],
  ["text", Buffer.of(0xff)],
  [Buffer.of(1), "false"],
  [undefined, "false"],
];

it.each([1, 2])(
  "a put keeps the key's format if the bytes fit it, at cluster version %d",
  (supportedVersion) =>
    onStage({ ...idleFleet, seed: 1 }, async (world, stage) => {
      const fleet = new Fleet(world, stage);
      await fleet.start("123", { supportedVersion });
      const { kv } = world.connect("app");
      for (const [at, [before, written, after = Buffer.from(written)]] of cases.entries()) {
        const key = `put/${at}`;
        const inTxn = `txn/${at}`;
        if (before !== undefined) await Promise.all([kv.put(key, before), kv.put(inTxn, before)]);
        await fleet.settled();
        const value = Buffer.from(written);
        await callNode(world, "n2", "Put", { key, value });
        await callNode(world, "n2", "Txn", { success: [{ request_put: { key: inTxn, value } }] });
        for (const each of [key, inTxn]) {
          expect(await kv.get(each)).toMatchObject({ value: after, bytes: value });
        }
      }
      expect(fleet.node("n1").host.store.version).toBe(supportedVersion);
    }),
);

it("a node that has not yet applied the creation of the key keeps its format too", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const { kv } = world.connect("app");
    await kv.put("flag", true);
    const { backend } = servicesOf(world, "n1")!;
    const stale = Object.create(backend.store, { pairs: { value: { record: () => undefined } } });
    Object.defineProperty(backend, "store", { value: stale });
    await callNode(world, "n1", "Put", { key: "flag", value: Buffer.from("false") });
    expect((await kv.get("flag"))?.value).toBe(false);
  }));

it("a condition sees the value that a read returns, however the JSON is spelled", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const { kv } = world.connect("app");
    await kv.put("k", 0);
    for (const [written, value, other] of [
      ["false\n", false, true],
      ['"caf\\u00e9"', "café", "cafe"],
      ['"true"', "true", true],
    ] as const) {
      await callNode(world, "n1", "Put", { key: "k", value: Buffer.from(written) });
      const conditions = [{ value }, { value, is: "!=" }, { value: other }] as const;
      const results = await Promise.all(conditions.map((each) => kv.txn({ if: [{ key: "k", ...each }] })));
      expect(results.map(({ succeeded }) => succeeded)).toEqual([true, false, false]);
    }
  }));
