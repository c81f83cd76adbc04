import { hashState, restoreContent, type StoreState, viewOf, writeContent } from "@quorate/kv/machine";
import { bytesOf, type KeyExpiry, sequenceSuffix, type TransactionOp } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { createLog, type Log, put, remove } from "./harness/log.ts";

const write = (key: string, expiry?: KeyExpiry, value = key) =>
  ({ kind: "put", key, value: bytesOf(value), format: "text", ...(expiry && { expiry }) }) as const;
const txn = (log: Log, ...onSuccess: TransactionOp[]) =>
  log.run({ kind: "transaction", compares: [], onSuccess, onFailure: [] });
const tick = (log: Log, clockMs: number, revision = log.state.revision) =>
  log.run({ kind: "advanceKeyClock", leaderTerm: 1, clockMs, revision });

function keysAt(log: Log, clockMs: number): string[] {
  tick(log, clockMs);
  return [...log.state.pairs.records()].map(({ key }) => key);
}

function restored(view: StoreState): StoreState {
  const restoration = restoreContent();
  for (const chunk of writeContent(view)) restoration.add(chunk);
  return restoration.finish();
}

describe("a key TTL", () => {
  it("counts from the first reading that was taken after the write", () => {
    const log = createLog();
    txn(log, write("a", { ttlMs: 100 }));
    tick(log, 10, 0);
    tick(log, 500);
    expect(keysAt(log, 600)).toEqual(["a"]);
    expect(log.state.revision).toBe(1);
    expect(keysAt(log, 601)).toEqual([]);
    expect(log.state).toMatchObject({ revision: 2, bytes: 0 });
  });

  it("ignores the reading of a deposed leader", () => {
    const log = createLog();
    txn(log, write("a", { ttlMs: 100 }));
    tick(log, 0);
    log.term = 2;
    expect(keysAt(log, 1_000)).toEqual(["a"]);
  });

  it("is replaced by a put, removed by a delete, and kept by an increment", () => {
    const log = createLog();
    const increment = { kind: "increment", key: "n", by: 1, ttlMs: 100 } as const;
    txn(log, ...["a", "b", "c"].map((key) => write(key, { ttlMs: 100 })), increment);
    tick(log, 0);
    log.run(remove("c"));
    txn(log, write("a"), write("b", { ttlMs: 100 }), increment, { kind: "increment", key: "c", by: 1 });
    expect(keysAt(log, 101)).toEqual(["a", "b", "c"]);
    expect(keysAt(log, 202)).toEqual(["a", "c"]);
  });

  it.each([
    [1_100, 1, 76],
    [3, 600_000, 1],
  ])("bounds the work of an entry for %d values of %d bytes", (count, size, left) => {
    const log = createLog();
    for (let at = 0; at < count; at += 1) txn(log, write(`k${at}`, { ttlMs: 1 }, "v".repeat(size)));
    tick(log, 0);
    expect(log.state.keyTimers.running.size).toBe(Math.min(count, 1_024));
    tick(log, 0);
    expect(keysAt(log, 2)).toHaveLength(left);
    expect(keysAt(log, 2)).toEqual([]);
  });

  it("counts towards the quota", () => {
    const log = createLog();
    log.run({ kind: "setLimits", limits: { quotaBytes: 65_536 } });
    txn(log, write("a"), write("large", undefined, "v".repeat(65_300)));
    expect(txn(log, write("b", { ttlMs: 1 })).kind).toBe("quotaExceeded");
    expect(txn(log, write("b")).kind).toBe("transacted");
  });

  it("is part of snapshots and of the state hash", () => {
    const [log, other] = [100, 101].map((ttlMs) => {
      const each = createLog();
      txn(each, write("running", { ttlMs }));
      tick(each, 2 ** 34);
      txn(each, write("pending", { ttlMs: 7 }));
      return each;
    }) as [Log, Log];
    const view = viewOf(log.state);
    const hash = hashState(log.state);
    expect(hashState(other.state)).not.toBe(hash);
    tick(log, 2 ** 35);
    Object.assign(other.state, restored(view));
    expect(hashState(other.state)).toBe(hash);
    tick(other, 2 ** 35);
    expect(hashState(other.state)).toBe(hashState(log.state));
  });
});

it("creates sequence keys in order, and never overwrites a key", () => {
  const log = createLog();
  const next = { ...write("s/"), sequential: true } as const;
  expect(txn(log, next, next)).toMatchObject({
    results: [{ key: "s/0000000000000001-000" }, { key: "s/0000000000000001-001" }],
  });
  expect(txn(log, next, write(`s/${sequenceSuffix(2, 0)}`)).kind).toBe("refused");
  txn(log, write(`s/${sequenceSuffix(3, 0)}`));
  expect(txn(log, next).kind).toBe("refused");
});

it.each(["", "x", "1.5", "1e3", "9007199254740991", "0".repeat(40)])(
  "rejects a transaction that increments %j",
  (value) => {
    const log = createLog();
    log.run(put("n", value));
    expect(txn(log, write("a"), { kind: "increment", key: "n", by: 1 }).kind).toBe("malformed");
    expect(log.state.revision).toBe(1);
  },
);
