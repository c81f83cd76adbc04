import { ByteReader, type Field, flag, optional, positive, since, struct, toBytes } from "@quorate/base/pure";
import { createMachineHost } from "@quorate/kv";
import {
  comparableDigest,
  hashState,
  restoreContent,
  type StoreState,
  UnsupportedVersionError,
  viewOf,
  writeContent,
} from "@quorate/kv/machine";
import { encodeBatch, encodeProposal } from "@quorate/protocol";
import { asIndex, asTerm } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { storeResponse } from "../../../packages/kv/src/machine/exactlyOnce.ts";
import { anonymous, createLog, type Log, put } from "./harness/log.ts";
import { nextVersion, useNextVersion } from "./harness/nextVersion.ts";

function raise(log: Log, version: number, leaderTerm: number = log.term): void {
  log.run({ kind: "raiseVersion", leaderTerm, version, release: `${version}.0.0` });
}

function restoredFrom(state: StoreState): StoreState {
  const restoration = restoreContent(nextVersion);
  for (const piece of writeContent(viewOf(state), 20)) restoration.add(piece);
  return restoration.finish();
}

function tagsOf(state: StoreState): readonly (number | undefined)[] {
  return [...writeContent(viewOf(state))].slice(1).map((frame) => frame[0]);
}

useNextVersion();

describe("an entry that cannot be decoded", () => {
  const valid = encodeProposal({ origin: anonymous, command: put("k", "v") });
  const flagsAt = 5;

  it.each<[string, Uint8Array]>([
    ["an unknown opcode", valid.with(1, 255)],
    ["an unknown field", valid.with(flagsAt, 64)],
    ["trailing bytes", Uint8Array.of(...valid, 0)],
    ["no bytes", new Uint8Array(0)],
    ["a truncated batch", encodeBatch([valid, valid]).subarray(0, -1)],
    ["a nested batch", encodeBatch([encodeBatch([valid]), valid])],
  ])("because of %s is never proposed, and stops a node that must apply it", (_, data) => {
    const { machine, store } = createMachineHost();
    expect(machine.validate?.(valid)).toBeUndefined();
    expect(machine.validate?.(data)).toMatch(/malformed/);
    expect(machine.validate?.(encodeBatch([valid, data]))).toMatch(/malformed/);
    const before = hashState(store);
    expect(() => machine.apply({ index: asIndex(7), term: asTerm(1), kind: "command", data })).toThrow(
      expect.objectContaining({
        code: "UNSUPPORTED_VERSION",
        message: expect.stringContaining("committed entry 7"),
      }),
    );
    expect(hashState(store)).toBe(before);
  });
});

it("proposes no command of a version that the cluster has not reached", () => {
  const { machine, store } = createMachineHost(nextVersion);
  const data = encodeProposal({ origin: anonymous, command: { kind: "skipGracePeriod" } });
  expect(machine.validate?.(data)).toMatch(/needs cluster version 2/);
  store.version = nextVersion;
  expect(machine.validate?.(data)).toBeUndefined();
});

it("has the same digest and hash however a stored refusal is worded", () => {
  const [first, second] = ["No.", "A later release explains the limit."].map((reason) => {
    const log = createLog();
    storeResponse(log.state, log.state.sessions.get(log.openSession())!, 1, { kind: "refused", reason });
    return [comparableDigest(log.state), hashState(log.state)];
  });
  expect(first).toEqual(second);
});

describe("the version", () => {
  it("is raised only in the proposing leader's term, and never lowered", () => {
    const log = createLog(nextVersion);
    log.term = 2;
    raise(log, 2, 1);
    expect(log.state.version).toBe(1);
    raise(log, 2);
    expect(log.state.version).toBe(2);
    raise(log, 1);
    expect(log.state.version).toBe(2);
  });

  it("is part of the hash and, above 1, the first snapshot section", () => {
    const log = createLog(nextVersion);
    log.run(put("k", "v"));
    expect(tagsOf(log.state)).not.toContain(14);
    const before = hashState(log.state);
    raise(log, 2);
    expect(hashState(log.state)).not.toBe(before);
    expect(tagsOf(log.state)[0]).toBe(14);
    const restored = restoredFrom(log.state);
    expect(restored.version).toBe(2);
    expect(hashState(restored)).toBe(hashState(log.state));
  });

  it("throws and changes nothing if it is unsupported, in the log or in a snapshot", () => {
    const log = createLog(nextVersion);
    log.run(put("k", "v"));
    const digest = hashState(log.state);
    expect(() => raise(log, nextVersion + 1)).toThrow(UnsupportedVersionError);
    expect(() => raise(log, nextVersion + 1)).toThrow(
      "has cluster version 3, but this release supports only up to 2. The data is intact. Use Quorate 3.0.0 or later.",
    );
    expect(hashState(log.state)).toBe(digest);
    log.term = 2;
    expect(() => raise(log, nextVersion + 1, 1)).not.toThrow();
    Object.assign(log.state, { version: nextVersion + 1, release: "3.0.0" });
    expect(() => restoredFrom(log.state)).toThrow("Use Quorate 3.0.0");
  });
});

describe("a field that a later version adds", () => {
  const released = struct({ key: positive, ttlMs: optional(positive) });
  const extended = struct({ added: since(2, flag), key: positive, ttlMs: optional(positive) });
  const versionOf = (field: Pick<Field<unknown>, "read">, bytes: Uint8Array): number => {
    const reader = new ByteReader(bytes);
    field.read(reader, "value");
    return reader.version;
  };

  it("changes nothing while it is omitted, wherever it is declared", () => {
    const value = { key: 1, ttlMs: 2 };
    expect(toBytes(extended, value)).toEqual(toBytes(released, value));
    expect(versionOf(extended, toBytes(released, value))).toBe(1);
    expect(toBytes(struct({ added: since(2, flag) }), {})).toEqual(toBytes(struct({}), {}));
  });

  it("needs that version if it is present, and is unknown to the earlier release", () => {
    const bytes = toBytes(extended, { key: 1, added: true });
    expect([versionOf(extended, bytes), versionOf(released, bytes)]).toEqual([2, Infinity]);
  });
});
