import { hashState } from "@quorate/kv/machine";
import { maxKeyBytes, type OpOf, type Transaction } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { createLog, type Log, put, read, restoredCopy } from "./harness/log.ts";

const alias = -(2n ** 63n) + 1n;

function putting(key: string, options: Partial<OpOf<"put">>): Transaction {
  const op = { kind: "put", key, value: Uint8Array.of(), format: "bytes", ...options } as const;
  return { kind: "transaction", compares: [], onSuccess: [op], onFailure: [] };
}

function withKey(): Log {
  const log = createLog();
  log.run({ kind: "openAliasedSession", alias, ttlMs: 9e12 });
  log.run(putting("k", { alias, value: Uint8Array.of(7) }));
  return log;
}

describe("an aliased session", () => {
  it("has its alias to itself until it ends, and keeps it in the history and in snapshots", () => {
    const log = withKey();
    const open = { kind: "openAliasedSession", alias, ttlMs: 5_000 } as const;
    expect(log.run(open)).toMatchObject({ reason: "aliasExists" });
    expect(hashState(restoredCopy(log.state))).toBe(hashState(log.state));
    expect(log.run({ kind: "closeAliasedSession", alias })).toEqual({ kind: "done", revision: 2 });
    expect(log.run({ kind: "closeAliasedSession", alias })).toMatchObject({ reason: "aliasNotFound" });
    expect(read(restoredCopy(log.state), { revision: 1 }).pairs).toMatchObject([{ session: 1, alias }]);
    expect(log.run(open).kind).toBe("sessionOpened");
  });

  it("is compared with all 64 bits, and must exist only if its branch runs", () => {
    const log = withKey();
    const run = (wanted: bigint) =>
      log.run({
        ...putting("x", { alias: 5n }),
        compares: [{ kind: "alias", key: "k", operator: "=", alias: wanted }],
      });
    expect(run(alias + 1n)).toMatchObject({ succeeded: false });
    expect(run(alias)).toEqual({ kind: "rejected", reason: "aliasNotFound", bound: 1 });
  });

  it("keeps a key only if a put asks for it", () => {
    const log = withKey();
    log.run(putting("k", { keepSession: true, keepValue: true }));
    expect(log.state.pairs.get("k")).toMatchObject({ alias, version: 2, value: Uint8Array.of(7) });
    expect(log.run(putting("k", { previous: true }))).toMatchObject({ results: [{ previous: { alias } }] });
    expect(log.state.sessions.get(1)?.keys.size).toBe(0);
    expect(log.run(putting("none", { keepSession: true }))).toMatchObject({ reason: "keyNotFound" });
  });

  it("has the attachment limit of any session, and cannot send commands", () => {
    const log = withKey();
    const keys = Array.from({ length: 964 }, (_, n) => String(n).padEnd(maxKeyBytes, "k"));
    expect(keys.findIndex((key) => log.run(putting(key, { alias })).kind === "refused")).toBe(963);
    expect(log.runIn({ session: 1, sequence: 1, ackedBelow: 1 }, put("d", "v")).kind).toBe("sessionEnded");
  });
});
