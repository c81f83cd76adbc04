import type { Command, TransactionOp } from "@quorate/protocol";
import { expect, it } from "vitest";
import { traitsOf, writeCost } from "../../../packages/kv/src/server/costs/table.ts";
import { createLog, put } from "../machine/harness/log.ts";

it("a small command that rewrites a stored value weighs as much as that value", () => {
  const log = createLog();
  log.run(put("k", new Uint8Array(1_500_000)));
  const op = { kind: "put", key: "k", value: new Uint8Array(), format: "bytes", keepValue: true } as const;
  const command: Command = { kind: "transaction", compares: [], onSuccess: [op], onFailure: [] };
  expect(writeCost(log.state, command, 20).weight).toBeGreaterThan(1_500_000);
});

const empty = { kind: "transaction", compares: [], onSuccess: [], onFailure: [] } as const;

it("a range weighs more than ten times as much if it is compared with a number", () => {
  const log = createLog();
  for (let n = 0; n < 512; n += 1) log.run(put(`k${n}`, "1"));
  const compare = { kind: "value", key: "", to: "", operator: "=", value: Buffer.from("1") } as const;
  const weightOf = (format: "text" | "json") =>
    writeCost(log.state, { ...empty, compares: [{ ...compare, format }] }, 20).weight;
  expect(weightOf("json")).toBeGreaterThan(10 * weightOf("text"));
});

const deletion = { kind: "delete", key: "old" } as const;

it.each<[string, number, TransactionOp[]]>([
  ["a delete", 900, [deletion]],
  [
    "a repeated delete",
    900,
    [deletion, deletion, { ...empty, onSuccess: [deletion], onFailure: [deletion] }],
  ],
  ["a delete that may not run", 1_064, [{ ...empty, onSuccess: [deletion] }]],
])("a put beside %s counts as a growth of %i bytes", (_, growth, ops) => {
  const log = createLog();
  log.run(put("old", new Uint8Array(100)));
  const write = { kind: "put", key: "new", value: new Uint8Array(1_000), format: "bytes" } as const;
  expect(traitsOf("transaction").growth(log.state, { ...empty, onSuccess: [...ops, write] }, 0)).toBe(growth);
});
