import {
  applyEntry,
  hashState,
  restoreContent,
  type StoreState,
  UnsupportedVersionError,
  viewOf,
  writeContent,
} from "@quorate/kv/machine";
import { versionOfProposal } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { createLog, type Log, put } from "./harness/log.ts";
import { nextVersion, useNextVersion } from "./harness/nextVersion.ts";

function raise(log: Log, version: number, leaderTerm: number = log.term): void {
  log.run({ kind: "raiseVersion", leaderTerm, version });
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

describe("a command of a later version than the state's", () => {
  it("is malformed and has no effect until the version is raised", () => {
    const log = createLog(nextVersion);
    log.run(put("k", "v"));
    const digest = hashState(log.state);
    expect(log.run({ kind: "skipGracePeriod" })).toEqual({
      kind: "malformed",
      reason: "The command is malformed: its opcode is unknown.",
    });
    expect(hashState(log.state)).toBe(digest);
    raise(log, 2);
    expect(log.run({ kind: "skipGracePeriod" })).toEqual({ kind: "gracePeriod", forMs: 0 });
  });

  it("does not consume its sequence number", () => {
    const log = createLog(nextVersion);
    const session = log.openSession();
    const origin = { session, sequence: 1, ackedBelow: 1 };
    expect(log.runIn(origin, { kind: "skipGracePeriod" }).kind).toBe("malformed");
    raise(log, 2);
    expect(log.runIn(origin, { kind: "skipGracePeriod" }).kind).toBe("gracePeriod");
  });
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
      `has state machine version ${nextVersion + 1}, but this release supports only up to ${nextVersion}`,
    );
    expect(hashState(log.state)).toBe(digest);
    log.term = 2;
    expect(() => raise(log, nextVersion + 1, 1)).not.toThrow();
    log.state.version = nextVersion + 1;
    expect(() => restoredFrom(log.state)).toThrow(UnsupportedVersionError);
  });
});

describe("the version of an encoded command", () => {
  it("follows from its opcode, and is infinite for an unknown opcode", () => {
    expect(versionOfProposal(Uint8Array.of(1, 0, 0))).toBe(1);
    expect(versionOfProposal(Uint8Array.of(1, 21, 0, 2))).toBe(1);
    expect(versionOfProposal(Uint8Array.of(1, 22, 0, 2, 2))).toBe(1);
    expect(versionOfProposal(Uint8Array.of(1, 23, 0))).toBe(2);
    expect(versionOfProposal(Uint8Array.of(1, 24, 0))).toBe(1);
    expect(versionOfProposal(Uint8Array.of(1, 255, 0))).toBe(Number.POSITIVE_INFINITY);
    // An invalid header is malformed in every version.
    expect(versionOfProposal(Uint8Array.of(9, 24, 0))).toBe(1);
    expect(versionOfProposal(new Uint8Array(0))).toBe(1);
    const log = createLog(nextVersion);
    const entry = { index: 1, term: 1, kind: "command", data: Uint8Array.of(1, 255, 0) };
    expect(applyEntry(log.state, entry).kind).toBe("malformed");
  });
});
