/** Ranges that exceed the size of a response. */
import type { Message } from "@quorate/etcd/internal";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { callNode, servicesOf } from "./virtual.ts";

const all = { key: "a", range_end: "z" };

/** Stores the keys "a" to "p", with 500 KB each. A response then holds at most 12 of them. */
function withLargeValues(test: (world: VirtualWorld) => Promise<void>): Promise<unknown> {
  return virtualCluster({ nodes: 1 }, async (world) => {
    for (const key of "abcdefghijklmnop") {
      await callNode(world, "n1", "Put", { key, value: new Uint8Array(500_000) });
    }
    Object.defineProperty(servicesOf(world, "n1")?.backend.limits ?? {}, "maxUnsentBytes", {
      value: 12_500_000,
    });
    await test(world);
  });
}

function summaryOf({ kvs = [], more, count }: Message<"RangeResponse"> = {}): string {
  return `${kvs.map(({ key }) => key).join("")}${more ? "+" : ""} of ${count}`;
}

it("a range with a limit returns a short page, and a range without a limit is never cut", () =>
  withLargeValues(async (world) => {
    const read = async (request: Message<"RangeRequest">) => {
      const { responses, error } = await callNode(world, "n1", "Range", { ...all, limit: 99, ...request });
      return error?.message ?? summaryOf(responses[0]);
    };
    expect(await read({})).toBe("abcdefghijkl+ of 16");
    expect(await read({ key: "l\0" })).toBe("mnop of 4");
    expect(await read({ range_end: "l" })).toBe("abcdefghijk of 11");
    expect(await read({ limit: 3 })).toBe("abc+ of 16");
    expect(await read({ sort_order: "DESCEND" })).toBe("ponmlkjihgfe+ of 16");
    expect(await read({ sort_order: "DESCEND", sort_target: "MOD" })).toBe("ponmlkjihgfe+ of 16");
    expect(await read({ keys_only: true })).toBe("abcdefghijklmnop of 16");
    expect(await read({ limit: 0, range_end: "l" })).toBe("abcdefghijk of 11");
    expect(await read({ limit: 0 })).toContain("Set a limit");

    const deleted = await callNode(world, "n1", "DeleteRange", { key: "b" });
    const revision = (deleted.responses[0]?.header?.revision ?? 0) - 1;
    expect(await read({ revision })).toBe("abcdefghijkl+ of 16");
    expect(await read({ min_mod_revision: revision - 12 })).toBe("defghijklmno+ of 15");
  }));

it("a transaction returns a short page only if it writes nothing", () =>
  withLargeValues(async (world) => {
    const txn = (...success: Message<"RequestOp">[]) => callNode(world, "n1", "Txn", { success });
    const request_range = { ...all, limit: 99_999 };
    const { responses } = await txn({ request_range }, { request_txn: { success: [{ request_range }] } });
    const [outer, nested] = responses[0]?.responses ?? [];
    expect(summaryOf(outer?.response_range)).toBe("ab+ of 16");
    expect(summaryOf(nested?.response_txn?.responses?.[0]?.response_range)).toBe("a+ of 16");
    expect((await txn({ request_range: all })).error?.code).toBe(8);
    expect((await txn({ request_range }, { request_delete_range: { key: "p" } })).error?.code).toBe(8);
  }));
