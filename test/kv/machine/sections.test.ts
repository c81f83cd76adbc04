/** Tests that run on every row of the table of sections, so that a new section is covered or fails here. */
import { toBytes } from "@quorate/base/pure";
import {
  applyEntry,
  hashState,
  restoreContent,
  type StoreState,
  sections,
  UnsupportedVersionError,
  viewOf,
  writeContent,
} from "@quorate/kv/machine";
import { type Command, encodeProposal, messageStates, type Origin } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { fullStore } from "./harness/fullStore.ts";
import { acquireCommand } from "./harness/leaseFixture.ts";
import { anonymous, remove } from "./harness/log.ts";
import { nextVersion } from "./harness/nextVersion.ts";

const { state: full } = fullStore();
const malformed = "The content of the snapshot is malformed";

function restore(frames: Iterable<Uint8Array>): StoreState {
  const restoration = restoreContent(nextVersion);
  for (const frame of frames) restoration.add(frame);
  return restoration.finish();
}

function recordsOf(name: string, state: StoreState = full): object[] {
  return [...(sections[name]?.list(viewOf(state)) ?? [])] as object[];
}

/** Returns the content of the full store, with the records of one section replaced. */
function forged(name: string, change: (records: object[]) => object[]): Uint8Array[] {
  const section = sections[name]!;
  const records = change(recordsOf(name));
  const writable: Record<string, typeof section> = sections;
  writable[name] = { ...section, stored: () => records };
  try {
    return [...writeContent(viewOf(full))];
  } finally {
    writable[name] = section;
  }
}

/** Uses and then frees everything in the store, which takes each count past its invariant. */
function empty(state: StoreState): void {
  let index = 100;
  const run = (command: Command, origin: Origin = anonymous): void => {
    index += 1;
    applyEntry(state, { index, term: 1, kind: "command", data: encodeProposal({ origin, command }) });
  };
  const names = state.leases.keysArray();
  run({ kind: "skipGracePeriod" });
  for (const session of state.sessions.keysArray()) {
    for (const [at, name] of names.entries()) {
      run(acquireCommand([name], "h"), { kind: "session", session, sequence: at + 1, ackedBelow: 1 });
    }
  }
  for (const name of names) run({ kind: "breakLease", name, force: true, afterMs: 0 });
  for (const session of state.sessions.keysArray()) run({ kind: "forceCloseSession", session });
  for (const name of names) run({ kind: "breakLease", name, force: true, afterMs: 0 });
  for (const name of state.queues.byName.keysArray()) {
    for (const each of ["heldBack", ...messageStates] as const) {
      run({ kind: "purgeMessages", name, state: each, from: 0, to: 0 });
    }
    run({ kind: "pauseQueue", name, isPaused: false });
  }
  for (const { key } of [...state.pairs.records()]) run(remove(key));
  expect([state.bytes, state.leaseBytes, state.responseBytes]).toEqual([0, 0, 0]);
}

it("gives each section its own tag", () => {
  const tags = Object.values(sections).map(({ tag }) => tag);
  expect(new Set([0, ...tags]).size).toBe(tags.length + 1);
});

describe.each(Object.entries(sections))("the section %s", (name, { tag, record }) => {
  it("has records in the full store, and restores them", () => {
    const encoded = (state: StoreState) => recordsOf(name, state).map((item) => toBytes(record, item));
    expect(encoded(full)).not.toEqual([]);
    expect(encoded(restore(writeContent(viewOf(full), 1)))).toEqual(encoded(full));
  });

  it("with any corrupted byte is rejected, or restores a state that keeps its invariants", () => {
    const frames = [...writeContent(viewOf(full))];
    const at = frames.findLastIndex((frame) => frame[0] === tag);
    const frame = frames[at]!;
    for (let offset = 0; offset < frame.length; offset += 1) {
      for (const flip of [0x01, 0x02, 0x07, 0x80]) {
        let state: StoreState;
        try {
          state = restore(frames.with(at, frame.with(offset, frame[offset]! ^ flip)));
        } catch (error) {
          if (!(error instanceof UnsupportedVersionError)) {
            expect((error as Error).message).toContain(malformed);
          }
          continue;
        }
        // The hash covers every record, except those of application-defined machines.
        if (!name.startsWith("machine")) expect(hashState(state)).not.toBe(hashState(full));
        empty(state);
      }
    }
  });
});

describe("a snapshot", () => {
  it("restores the counts and indexes that it does not contain", () => {
    const derived = (state: StoreState) => {
      const { bytes, digest, leaseBytes, responseBytes, accounts, pastGrants, machines } = viewOf(state);
      const indexes = [
        state.aliases.toArray(),
        state.idleLeases.toArray(),
        state.keyTimers.running.toArray(),
      ];
      return [
        bytes,
        digest,
        leaseBytes,
        responseBytes,
        accounts,
        pastGrants,
        // The result of a command without a session belongs only to its proposer.
        [...machines].map(([name, { commands, ...machine }]) => [
          name,
          machine,
          commands.map(({ result, ...command }) => command),
        ]),
        indexes,
        hashState(state),
      ];
    };
    expect(derived(restore(writeContent(viewOf(full))))).toEqual(derived(full));
  });

  it("is rejected if it has another header, or if its sections are out of order", () => {
    const frames = [...writeContent(viewOf(full))];
    expect(() => restore(frames.with(0, frames[0]!.with(3, 1)))).toThrow("the header is invalid");
    expect(() => restore(frames.with(2, frames[3]!).with(3, frames[2]!))).toThrow("out of order");
  });

  const twice = (records: object[]) => records.flatMap((one) => [one, one]);
  const set = (change: object) => (records: object[]) => records.map((one) => ({ ...one, ...change }));
  /** Keeps only one acquisition, so that the others cannot be the reason for a rejection. */
  const setOne = (change: object) => (records: object[]) => set(change)(records.slice(0, 1));
  const forgeries: [string, string, (records: object[]) => object[]][] = [
    ["store", "revision must be", set({ revision: Number.MAX_SAFE_INTEGER })],
    ["sessions", "session appears twice", twice],
    ["sessions", "alias appears twice", (all) => [...all, { ...all.at(-1), id: 99 }]],
    ["responses", "unknown session", set({ session: 99 })],
    ["pairs", "ascending order", twice],
    ["pairs", "unknown session", set({ session: 99 })],
    ["pairs", "alias of its session", set({ alias: 6n })],
    ["keyTimers", "unknown key", set({ key: "none" })],
    ["messages", "message appears twice", twice],
    ["messages", "future revision", set({ dueRevision: 9_999 })],
    ["messages", "delivery does not fit", set({ state: "ready" })],
    ["messages", "timer does not fit", set({ timer: undefined })],
    ["history", "descending order", (all) => all.toReversed()],
    ["history", "out of range", set({ revision: 99 })],
    ["leases", "lease appears twice", twice],
    ["acquisitions", "acquisition appears twice", twice],
    ["acquisitions", "unknown session", setOne({ session: 99 })],
    ["acquisitions", "unknown lease", setOne({ names: ["none"] })],
    ["acquisitions", "owner of its session", setOne({ owner: 99 })],
    ["acquisitions", "names a lease twice", setOne({ names: ["x", "x"], capacity: 0, term: 0 })],
    ["acquisitions", "shared acquisition", setOne({ lockDelayMs: 1 })],
    ["acquisitions", "no response", setOne({ sequence: 99 })],
    ["acquisitions", "room", set({ capacity: 0 })],
    ["acquisitions", "terms of grants", setOne({ term: 99 })],
    ["acquisitions", "terms of grants", (all) => all.toReversed()],
  ];
  it.each(forgeries)("is rejected if its %s are forged: %s", (name, problem, change) => {
    expect(() => restore(forged(name, change))).toThrow(problem);
  });
});
