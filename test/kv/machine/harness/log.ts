/** Applies commands to one store, assigning indexes and terms as Raft would. */

import {
  type AppliedEntry,
  applyEntry,
  type Change,
  createStore,
  type History,
  pairOf,
  type RangeRead,
  type RangeResult,
  readRangeInSteps,
  recordAfter,
  restoreContent,
  type StoreState,
  viewOf,
  writeContent,
} from "@quorate/kv/machine";
import {
  type Command,
  type CommandResult,
  type Condition,
  encodeProposal,
  type Origin,
  type StoredKeyValue,
} from "@quorate/protocol";

export interface Log {
  readonly state: StoreState;
  readonly entries: AppliedEntry[];
  term: number;
  append(data: Uint8Array, kind?: string): CommandResult;
  run(command: Command): CommandResult;
  runIn(
    origin: { session: number; sequence: number; ackedBelow: number; after?: number },
    command: Command,
  ): CommandResult;
  openSession(ttlMs?: number): number;
}

export function createLog(supportedVersion?: number): Log {
  const state = createStore(supportedVersion);
  const entries: AppliedEntry[] = [];
  const log: Log = {
    state,
    entries,
    term: 1,
    append(data, kind = "command") {
      const entry = { index: entries.length + 1, term: log.term, kind, data };
      entries.push(entry);
      return applyEntry(state, entry);
    },
    run: (command) => log.append(encodeProposal({ origin: anonymous, command })),
    runIn: (origin, command) =>
      log.append(encodeProposal({ origin: { kind: "session", ...origin }, command })),
    openSession(ttlMs = 5_000) {
      const result = log.run({ kind: "openSession", ttlMs });
      if (result.kind !== "sessionOpened") throw new Error(`No session was opened: ${result.kind}`);
      return result.session;
    },
  };
  return log;
}

/** Rebuilds the state from the entries, as a restart does. */
export function replay(entries: readonly AppliedEntry[]): StoreState {
  const state = createStore();
  for (const entry of entries) applyEntry(state, entry);
  return state;
}

export const anonymous: Origin = { kind: "anonymous" };
export const always: Condition = { kind: "none" };
export const ifAbsent: Condition = { kind: "absent" };

export function ifRevision(revision: number): Condition {
  return { kind: "revision", revision };
}

export function put(key: string, value: string | Uint8Array, condition: Condition = always): Command {
  const bytes = typeof value === "string" ? new TextEncoder().encode(value) : value;
  return { kind: "put", key, value: bytes, format: typeof value === "string" ? "text" : "bytes", condition };
}

export function remove(key: string, condition: Condition = always): Command {
  return { kind: "delete", key, condition };
}

/** Returns the state after a round trip through a snapshot. */
export function restoredCopy(state: StoreState): StoreState {
  const restoration = restoreContent();
  for (const chunk of writeContent(viewOf(state))) restoration.add(chunk);
  return restoration.finish();
}

/** Runs a read to its end. By default, it lists all keys. */
export function read(state: StoreState, query: Partial<RangeRead>, betweenSteps = () => {}): RangeResult {
  const steps = readRangeInSteps(state, {
    range: { from: "", to: "" },
    limit: 10_000,
    reverse: false,
    keysOnly: false,
    ...query,
  });
  for (let step = steps.next(); ; step = steps.next()) {
    if (step.done) return step.value;
    betweenSteps();
  }
}

interface Revision {
  readonly revision: number;
  readonly changes: readonly (Pick<Change, "key" | "before"> & { after: StoredKeyValue | undefined })[];
}

/** Yields the revisions after `previous`, oldest first, with each new value as a watch sees it. */
export function* recordsAfter(history: History, previous: number): Generator<Revision> {
  for (let record = recordAfter(history, previous); record; record = recordAfter(history, record.revision)) {
    const changes = record.parts
      .flat()
      .map(({ key, before, after }) => ({ key, before, after: after && pairOf(after) }));
    yield { revision: record.revision, changes };
  }
}
