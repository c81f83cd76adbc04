import {
  applyEntry,
  createSession,
  createStore,
  hashState,
  listPairs,
  revision,
  sessions,
} from "@quorate/kv/machine";
import type { Proposal } from "@quorate/protocol";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { recordOf } from "../../../packages/kv/src/machine/mvcc/pairRecord.ts";
import { hasFixedSeeds } from "../../harness/settings.ts";
import { histories } from "./harness/histories.ts";
import { replay } from "./harness/log.ts";
import { StoreModel } from "./harness/storeModel.ts";

const everything = { from: "", to: "" };
const wholePage = { limit: 100, reverse: false, keysOnly: false };

describe("the state machine", () => {
  it("matches the reference model in results, pairs and sessions", () => {
    const kinds = new Set<string>();
    fc.assert(
      fc.property(histories, ({ proposals, entries }) => {
        const state = createStore();
        const model = new StoreModel();
        for (const [at, entry] of entries.entries()) {
          const result = applyEntry(state, entry);
          kinds.add(result.kind);
          expect(result).toEqual(model.apply(entry, proposals[at] as Proposal));
        }
        expect(revision(state)).toBe(model.revision);
        expect([...sessions(state).keys()]).toEqual([...model.sessions.keys()]);
        expect(listPairs(state, everything, wholePage).pairs).toEqual(model.list(model.revision, everything));
      }),
      { numRuns: 1_000 },
    );
    if (!hasFixedSeeds) return;
    const all = ["put", "deleted", "conflict", "sessionOpened", "sessionClosed", "nothing", "transacted"];
    expect([...kinds]).toEqual(
      expect.arrayContaining([...all, "sessionEnded", "alreadyAcknowledged", "outOfOrder"]),
    );
  });

  it("has a hash that is reproducible and detects missing entries", () => {
    let detected = 0;
    fc.assert(
      fc.property(histories, fc.nat(), ({ entries }, missing) => {
        const whole = hashState(replay(entries));
        expect(hashState(replay(entries.map((entry) => ({ ...entry, data: entry.data.slice() }))))).toBe(
          whole,
        );
        if (hashState(replay(entries.filter((_, at) => at !== missing % entries.length))) !== whole) {
          detected += 1;
        }
      }),
      { numRuns: 300 },
    );
    if (!hasFixedSeeds) return;
    expect(detected).toBeGreaterThan(30);
  });

  it("includes every pair and session field in its hash", () => {
    const build = (change: (state: ReturnType<typeof createStore>) => void) => {
      const state = createStore();
      state.revision = 5;
      const pair = { createRevision: 1, modRevision: 2, version: 2, format: "text" } as const;
      state.pairs.set(recordOf({ ...pair, key: "k", value: Uint8Array.of(1, 2) }));
      state.sessions.set(3, {
        ...createSession(5_000, 0),
        responses: new Map([[1, { kind: "put", revision: 2 }]]),
      });
      change(state);
      return hashState(state);
    };
    const pair = {
      key: "k",
      value: Uint8Array.of(1, 2),
      format: "text",
      createRevision: 1,
      modRevision: 2,
      version: 2,
    };
    const changes: ((state: ReturnType<typeof createStore>) => void)[] = [
      () => {},
      (state) => {
        state.revision = 6;
      },
      ...[
        { value: Uint8Array.of(1, 3) },
        { value: Uint8Array.of(1) },
        { format: "json" },
        { createRevision: 2 },
        { modRevision: 1 },
        { version: 1 },
        { version: 2 ** 32 + 2 },
        { session: 3 },
      ].map((part) => (state: ReturnType<typeof createStore>) => {
        state.pairs.set(recordOf({ ...pair, ...part } as never));
      }),
      (state) => {
        state.pairs.delete("k");
      },
      (state) => {
        state.sessions.clear();
      },
      ...[
        { ttlMs: 5_001 },
        { ackedBelow: 2 },
        { responses: new Map() },
        { responses: new Map([[2, { kind: "put", revision: 2 }]]) },
        { responses: new Map([[1, { kind: "put", revision: 3 }]]) },
        { responses: new Map([[1, { kind: "conflict", modRevision: 2 }]]) },
        { renewals: 1 },
        { idleMs: 2_000 },
        { version: 2 },
      ].map((part) => (state: ReturnType<typeof createStore>) => {
        state.sessions.set(3, { ...state.sessions.get(3), ...part } as never);
      }),
    ];
    expect(new Set(changes.map(build)).size).toBe(changes.length);
  });
});
