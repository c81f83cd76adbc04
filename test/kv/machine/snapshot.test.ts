import {
  applyEntry,
  bumpRevision,
  type ContentRestoration,
  comparableDigest,
  createSession,
  createStore,
  hashState,
  restoreBackup,
  restoreContent,
  type StoreState,
  verifyBackup,
  viewOf,
  writeContent,
} from "@quorate/kv/machine";
import {
  type Command,
  type CommandResult,
  resultBytes,
  type StoredKeyValue,
  sessionWindow,
} from "@quorate/protocol";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
// The package does not export this module.
import { formatMark } from "../../../packages/storage/src/formats.ts";
import { histories } from "./harness/histories.ts";
import { leaseHistories } from "./harness/leaseHistories.ts";
import { createLog, put, remove, replay } from "./harness/log.ts";

function contentOf(state: StoreState, frameBytes?: number): Uint8Array {
  return Buffer.concat([...writeContent(viewOf(state), frameBytes)]);
}

function restoredFrom(content: Uint8Array, pieceBytes: number = content.length): StoreState {
  const restoration = restoreContent();
  for (let at = 0; at < content.length; at += pieceBytes) {
    restoration.add(content.subarray(at, at + pieceBytes));
  }
  return restoration.finish();
}

const aPair: StoredKeyValue = {
  key: "k\u00ff",
  value: Uint8Array.of(0, 255),
  format: "bytes",
  createRevision: 1,
  modRevision: 2 ** 52,
  version: 3,
};

const resultsOfEachKind: readonly CommandResult[] = [
  { kind: "put", revision: 2 ** 53 - 1 },
  { kind: "deleted", revision: 0, existed: false },
  { kind: "conflict", modRevision: 3 },
  { kind: "sessionOpened", session: 4 },
  { kind: "sessionClosed", existed: true },
  { kind: "sessionEnded" },
  { kind: "alreadyAcknowledged" },
  { kind: "outOfOrder" },
  { kind: "responsesFull" },
  { kind: "malformed", reason: "grün 🟢 and a lone \ud800" },
  { kind: "refused", reason: "" },
  { kind: "nothing" },
  {
    kind: "transacted",
    revision: 9,
    succeeded: false,
    results: [
      { kind: "put" },
      { kind: "deleted", count: 2 },
      { kind: "got", pair: undefined },
      { kind: "listed", pairs: [aPair], more: true },
      { kind: "got", pair: aPair },
    ],
  },
  {
    kind: "quotaExceeded",
    neededBytes: 2 ** 40,
    quotaBytes: 65_536,
    largest: [{ kind: "once", queue: "", bytes: 9 }],
  },
  { kind: "tooLarge", reason: "much" },
  { kind: "limitsSet", limits: { historyRevisions: 1, historyBytes: 4_096, quotaBytes: 65_536 } },
  { kind: "leaseGranted", term: 3 },
  { kind: "leaseQueued", ahead: 0 },
  { kind: "leaseUnavailable", at: 1, term: 0, holder: "" },
  { kind: "gracePeriod", forMs: 15_000 },
  { kind: "leaseDone", term: 3 },
  { kind: "leaseNotHeld", term: 0 },
  { kind: "acquireCancelled" },
  { kind: "staleFence", term: 4 },
];

describe("a snapshot of the store", () => {
  it("restores an equivalent state for any frame and chunk size", () => {
    fc.assert(
      fc.property(
        fc.oneof(histories, leaseHistories),
        fc.nat(),
        fc.integer({ min: 1, max: 200 }),
        fc.integer({ min: 1, max: 97 }),
        ({ entries }, cut, frameBytes, pieceBytes) => {
          const at = cut % (entries.length + 1);
          const state = replay(entries.slice(0, at));
          const restored = restoredFrom(contentOf(state, frameBytes), pieceBytes);
          expect(hashState(restored)).toBe(hashState(state));
          for (const entry of entries.slice(at)) {
            expect(applyEntry(restored, entry)).toEqual(applyEntry(state, entry));
          }
          expect(hashState(restored)).toBe(hashState(state));
          expect(restored.idleLeases.toArray()).toEqual(state.idleLeases.toArray());
          const atRest = [...state.leases.values()].filter(({ grants, queue, delayMs }) => {
            return grants.length === 0 && queue.length === 0 && delayMs === 0;
          });
          expect(state.idleLeases.valuesArray().toSorted()).toEqual(atRest.map(({ name }) => name));
          for (const [id, session] of state.sessions.entries()) {
            const { generation, acquisitions, keys } = session;
            expect({ ...restored.sessions.get(id), generation, acquisitions, keys }).toEqual(session);
            expect(restored.sessions.get(id)?.keys.keysArray()).toEqual(keys.keysArray());
            expect(restored.sessions.get(id)?.acquisitions.toArray()).toEqual(acquisitions.toArray());
          }
        },
      ),
      { numRuns: 600 },
    );
  });

  it("preserves every kind of stored response", () => {
    const state = createStore();
    const responses = new Map(resultsOfEachKind.map((answer, at) => [at + 1, answer]));
    state.sessions.set(7, { ...createSession(5_000, 0), responses });
    const restored = restoredFrom(contentOf(state));
    expect(restored.sessions.get(7)?.responses).toEqual(responses);
    const bytes = resultsOfEachKind.reduce((sum, answer) => sum + resultBytes(answer), 0);
    expect(restored.sessions.get(7)?.responseBytes).toBe(bytes);
  });

  it("restores many pairs, including a value of the maximum size", () => {
    const log = createLog();
    log.run(put("0", new Uint8Array(1_048_576).fill(7)));
    for (let n = 0; n < 9_000; n += 1) log.run(put(`key/${n * 7_919}`, `value ${n}`));
    const restored = restoredFrom(contentOf(log.state), 65_536);
    expect(hashState(restored)).toBe(hashState(log.state));
  });

  it("is rejected if it is truncated or has trailing data", () => {
    const log = createLog();
    const session = log.openSession();
    for (let n = 1; n < 6; n += 1) {
      log.runIn({ session, sequence: n, ackedBelow: 1 }, put(`k${n}`, "v".repeat(n)));
    }
    const content = contentOf(log.state, 20);
    for (let length = 0; length < content.length; length += 1) {
      expect(() => restoredFrom(content.subarray(0, length), 13)).toThrow("malformed");
    }
    expect(() => restoredFrom(Buffer.concat([content, Buffer.from([0])]))).toThrow(
      "data follows the end marker",
    );
  });

  it("with any corrupted byte either restores or is rejected as malformed", () => {
    const log = createLog();
    const session = log.openSession();
    for (let n = 1; n < 9; n += 1) {
      log.runIn({ session, sequence: n, ackedBelow: 1 }, put(`k${n}`, "v".repeat(n)));
    }
    const content = contentOf(log.state, 30);
    let refused = 0;
    for (let at = 0; at < content.length; at += 1) {
      for (const flip of [0x01, 0x80, 0xff]) {
        const damaged = Uint8Array.from(content);
        damaged[at] = damaged[at]! ^ flip;
        try {
          restoredFrom(damaged);
        } catch (error) {
          expect((error as Error).message).toContain("The content of the snapshot is malformed");
          refused += 1;
        }
      }
    }
    expect(refused).toBeGreaterThan(content.length);
  });

  it("is written in small chunks", () => {
    const log = createLog();
    for (let n = 0; n < 20_000; n += 1) log.run(put(`key/${n}`, "v".repeat(100)));
    const pieces = [...writeContent(viewOf(log.state))];
    expect(Math.max(...pieces.map((piece) => piece.length))).toBeLessThan(270_000);
    expect(pieces.length).toBeGreaterThan(8);
  });
});

describe("a backup", () => {
  function read(restoration: ContentRestoration, content: Uint8Array): StoreState {
    restoration.add(content);
    return restoration.finish();
  }

  it("restores the same store as a snapshot, except for the history", () => {
    fc.assert(
      fc.property(fc.oneof(histories, leaseHistories), ({ entries }) => {
        const state = replay(entries);
        const restored = read(restoreBackup(formatMark.format), contentOf(state));
        for (const each of [state, restored]) bumpRevision(each, each.revision + 1);
        expect(hashState(restored)).toBe(hashState(state));
      }),
      { numRuns: 30 },
    );
  });

  it("is verified without keeping its values", () => {
    const log = createLog();
    for (const length of [1, 5_000]) log.run(put(`k${length}`, "v".repeat(length)));
    const verified = read(verifyBackup(formatMark.format), contentOf(log.state));
    expect([...verified.pairs.records()].map(({ value }) => value.length)).toEqual([0, 0]);
    expect(comparableDigest(verified)).toEqual(comparableDigest(log.state));
  });

  it("with any corrupted byte gets the same error or digest from a verification as from a restore", () => {
    const log = createLog();
    const session = log.openSession();
    for (const [at, fields] of [{}, { ttlMs: 5_000 }, { attached: true }, {}].entries()) {
      log.runIn({ session, sequence: at + 1, ackedBelow: 1 }, {
        ...put(`k${at % 3}`, "v"),
        ...fields,
      } as Command);
    }
    const content = contentOf(log.state);
    const outcomes = (start: () => ContentRestoration): string[] =>
      [...content].flatMap((byte, at) =>
        [0x01, 0x02].map((flip) => {
          try {
            return String(comparableDigest(read(start(), content.with(at, byte ^ flip))));
          } catch (error) {
            return String(error);
          }
        }),
      );
    const expected = outcomes(restoreContent);
    for (const problem of ["ascending order", "descending order", "unknown key", "unknown session"]) {
      expect(expected.join()).toContain(problem);
    }
    expect(outcomes(() => verifyBackup(formatMark.format))).toEqual(expected);
    expect(outcomes(() => restoreBackup(formatMark.format))).toEqual(expected);
  });
});

describe("a view", () => {
  it("is unaffected by later entries", () => {
    fc.assert(
      fc.property(fc.oneof(histories, leaseHistories), fc.nat(), fc.nat(), ({ entries }, first, second) => {
        const state = createStore();
        const cuts = [first, second].map((cut) => cut % (entries.length + 1)).sort((a, b) => a - b);
        const views: { view: StoreState; digest: string }[] = [];
        for (const [at, entry] of entries.entries()) {
          for (const cut of cuts) {
            if (cut === at) views.push({ view: viewOf(state), digest: hashState(state) });
          }
          applyEntry(state, entry);
        }
        for (const { view, digest } of views) {
          expect(hashState(view)).toBe(digest);
          expect(hashState(restoredFrom(Buffer.concat([...writeContent(view)])))).toBe(digest);
        }
        expect(hashState(state)).toBe(hashState(replay(entries)));
      }),
      { numRuns: 300 },
    );
  });

  it("can be serialized while its keys are deleted from the store", () => {
    const log = createLog();
    const session = log.openSession();
    for (let n = 0; n < 2_000; n += 1) log.run(put(`k${n}`, "v"));
    log.runIn({ session, sequence: 1, ackedBelow: 1 }, put("last", "v"));
    const digest = hashState(log.state);
    const pieces: Uint8Array[] = [];
    for (const piece of writeContent(viewOf(log.state), 200)) {
      pieces.push(piece);
      log.run(remove(`k${2_000 - pieces.length}`));
      log.runIn({ session, sequence: pieces.length + 1, ackedBelow: pieces.length }, put("last", "w"));
    }
    expect(hashState(restoredFrom(Buffer.concat(pieces)))).toBe(digest);
    expect(hashState(log.state)).not.toBe(digest);
  });

  it("copies a session only once, at its next change", () => {
    const log = createLog();
    const session = log.openSession();
    for (let n = 1; n < sessionWindow; n += 1) {
      log.runIn({ session, sequence: n, ackedBelow: 1 }, put("k", "v"));
    }
    const before = log.state.sessions.get(session);
    const view = viewOf(log.state);
    expect(view.sessions.get(session)).toBe(before);
    log.runIn({ session, sequence: sessionWindow, ackedBelow: 1 }, put("k", "v"));
    const copy = log.state.sessions.get(session);
    expect(copy).not.toBe(before);
    expect(view.sessions.get(session)).toBe(before);
    log.runIn({ session, sequence: sessionWindow, ackedBelow: 2 }, put("k", "v"));
    expect(log.state.sessions.get(session)).toBe(copy);
  });
});
