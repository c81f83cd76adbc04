/**
 * Tests crash recovery with snapshots. The history has two snapshots, a compaction, an installation and a
 * third snapshot. It is cut after every change, and combined with lost unsynced data, lost batches and
 * corrupt snapshots.
 *
 * A voter's snapshot and log must contain everything that it acknowledged. A node that only crashed must
 * always restart as a voter.
 */
import { QuorateError } from "@quorate/base";
import {
  asIndex,
  asTerm,
  type Entry,
  type LogStore,
  type RestoredState,
  reachesRecoveryTarget,
} from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { describe, expect, it } from "vitest";
import type { SnapshotContents } from "../../packages/storage/src/memory.ts";
import { bootstrapRecordOf, entry, nodeA, type PersistFields, persist, textOf } from "./builders.ts";
import {
  countingRandom,
  type DiskWrite,
  type FileChange,
  filesAfter,
  partialWrites,
  recordFiles,
  recordWrites,
  replay,
} from "./recordedDisk.ts";
import { logOf } from "./snapshotDisk.ts";

type Change = DiskWrite | { readonly kind: "file"; readonly change: FileChange };

/** All acknowledged entries, including compacted ones. */
type Log = readonly string[];

interface History {
  readonly changes: readonly Change[];
  readonly acknowledged: readonly { readonly after: number; readonly log: Log }[];
}

class HistoryRecorder {
  readonly changes: Change[] = [];
  readonly acknowledged: { after: number; log: Log }[] = [];
  readonly #batches = new MemoryBatchStore();
  readonly #slots = new MemorySlotFile();
  readonly #files = new MemorySnapshotFiles();
  #log: Log = [];

  async open(): Promise<LogStore> {
    const batches = new MemoryBatchStore(this.#batches.contents());
    const { changes } = this;
    const slots = this.#slots;
    return openLog({
      ...recordWrites({ batches, slots }, (write) => changes.push(write)),
      snapshots: recordFiles(this.#files, (change) => changes.push({ kind: "file", change })),
      nodeId: nodeA,
      random: countingRandom(),
    });
  }

  note(): void {
    this.acknowledged.push({ after: this.changes.length, log: this.#log });
  }

  async write(store: LogStore, fields: PersistFields): Promise<void> {
    await store.write(persist(fields));
    if (fields.truncateFrom !== undefined) this.#log = this.#log.slice(0, fields.truncateFrom - 1);
    this.#log = [...this.#log, ...(fields.entries ?? []).map(textOf)];
    this.note();
  }

  async snapshot(store: LogStore, index: number, term: number): Promise<void> {
    const configuration = {
      index: asIndex(0),
      configuration: bootstrapRecordOf(store.identity).configuration,
    };
    const writer = await store.snapshots.write({ index: asIndex(index), term: asTerm(term) }, configuration);
    await writer.write(Buffer.from(this.#log.slice(0, index).join()));
    await writer.finish();
    this.note();
  }

  async compact(store: LogStore, upTo: number): Promise<void> {
    await store.compact(asIndex(upTo));
    this.note();
  }

  /** Installs a leader's snapshot of entries 1..`index`. The last three entries have term 3. */
  async install(store: LogStore, index: number): Promise<void> {
    const leader = await logOf(0);
    const entries = Array.from({ length: index }, (_, at) => entry(at + 1, at + 3 < index ? 1 : 3));
    await leader.store.write(persist({ term: 3, entries }));
    const configuration = {
      index: asIndex(0),
      configuration: bootstrapRecordOf(store.identity).configuration,
    };
    const lastIncluded = { index: asIndex(index), term: asTerm(3) };
    const writer = await leader.store.snapshots.write(lastIncluded, configuration);
    const content = Buffer.from(entries.map(textOf).join());
    await writer.write(content);
    const header = await writer.finish();
    const receiver = await store.snapshots.receive(header);
    await receiver.write(0, content.subarray(0, 20));
    await receiver.write(20, content.subarray(20));
    await receiver.finish();
    await store.install(header);
    this.#log = entries.map(textOf);
    this.note();
  }
}

/**
 * `end` is the last index before the snapshot at entry 6 is installed: 4 for a shorter log, 7 for a
 * conflicting one.
 */
async function recordHistory(end: 4 | 7): Promise<History> {
  const recorder = new HistoryRecorder();
  const store = await recorder.open();
  await store.initialize(bootstrapRecordOf(store.identity));
  recorder.note();
  await recorder.write(store, { term: 1, entries: [entry(1, 1), entry(2, 1)] });
  await recorder.snapshot(store, 1, 1);
  await recorder.write(store, { term: 1, entries: [entry(3, 1)] });
  await recorder.snapshot(store, 2, 1);
  await recorder.compact(store, 1);
  await recorder.write(store, { term: 2, truncateFrom: 3, entries: entriesTo(end) });
  await recorder.install(store, 6);
  await recorder.write(store, { term: 3, entries: [entry(7, 3), entry(8, 3)] });
  await recorder.snapshot(store, 7, 3);
  await recorder.write(store, { term: 4, truncateFrom: 8, entries: [entry(8, 4)] });
  await store.close();
  return recorder;
}

function entriesTo(end: number): readonly Entry[] {
  return Array.from({ length: end - 2 }, (_, at) => entry(at + 3, 2));
}

const damages = ["none", "newest", "all"] as const;

interface Case {
  readonly history: History;
  readonly cut: number;
  /** Which of the writes in flight reached the disk, as an index into `partialsAt`. */
  readonly partial: number;
  readonly lost: { readonly from: number; readonly to: number };
  readonly keeps: "unsynced" | "synced";
  readonly damage: (typeof damages)[number];
}

interface DiskImage {
  readonly contents: ReturnType<MemoryBatchStore["contents"]>;
  readonly slots: ReturnType<MemorySlotFile["contents"]>;
  readonly files: SnapshotContents;
}

function writesOf(changes: readonly Change[]): readonly DiskWrite[] {
  return changes.filter((change) => change.kind !== "file");
}

function fileChangesOf(changes: readonly Change[]): readonly FileChange[] {
  return changes.flatMap((change) => (change.kind === "file" ? [change.change] : []));
}

function partialsAt({ changes }: History, cut: number): readonly (readonly DiskWrite[])[] {
  return partialWrites(writesOf(changes.slice(cut, cut + 1))[0]);
}

async function diskAfter({ history, cut, partial, lost, keeps, damage }: Case): Promise<DiskImage> {
  const changes = [...history.changes.slice(0, cut), ...partialsAt(history, cut)[partial]!];
  const { batches, slots } = await replay(
    writesOf(changes),
    (batch) => batch >= lost.from && batch < lost.to,
  );
  const files = filesAfter(new Map(), fileChangesOf(changes), keeps);
  return { contents: batches.contents(), slots, files: damaged(files, damage) };
}

function damaged(files: SnapshotContents, damage: Case["damage"]): SnapshotContents {
  const names = [...files.keys()].filter((name) => name.endsWith(".snapshot")).sort();
  const targets = damage === "none" ? [] : damage === "newest" ? names.slice(-1) : names;
  return new Map(
    [...files].map(([name, bytes]) => {
      const copy = Uint8Array.from(bytes);
      if (targets.includes(name)) copy[20] = copy[20]! ^ 1;
      return [name, copy];
    }),
  );
}

type Outcome = "voter" | "recovering" | "metadataLost" | "uninitialized" | "refused";

/** Opens the stores and checks that the outcome is allowed. */
async function openAndCheck(
  one: Case,
  left: DiskImage,
  record: (change: Change) => void = () => {},
): Promise<Outcome> {
  const { history, cut, lost, damage } = one;
  const acknowledged = history.acknowledged.findLast(({ after }) => after <= cut)?.log;
  const inFlight = history.acknowledged.find(({ after }) => after > cut)?.log;
  const onlyCrashed = lost.from === lost.to && damage === "none";
  const stores = { batches: new MemoryBatchStore(left.contents), slots: new MemorySlotFile(left.slots) };
  let store: LogStore;
  try {
    store = await openLog({
      ...recordWrites(stores, record),
      snapshots: recordFiles(new MemorySnapshotFiles(left.files), (change) =>
        record({ kind: "file", change }),
      ),
      nodeId: nodeA,
      random: countingRandom(1000),
    });
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== "DATA_LOST") throw error;
    if (onlyCrashed) throw new Error(`a false refusal: ${error.message}`);
    return "refused";
  }
  const { lifecycle } = store;
  const { kind } = lifecycle;
  if (kind !== "initialized") {
    if (acknowledged !== undefined && onlyCrashed) throw new Error(`a node that only crashed is ${kind}`);
    if (acknowledged !== undefined && kind === "uninitialized") throw new Error("a member stays a member");
    await store.close();
    return kind;
  }
  const outcome = await outcomeOf(store, lifecycle.restored, [acknowledged ?? [], inFlight]);
  if (onlyCrashed && outcome === "recovering") throw new Error("a node that only crashed is recovering");
  await store.close();
  return outcome;
}

async function outcomeOf(
  store: LogStore,
  restored: RestoredState,
  allowed: readonly (Log | undefined)[],
): Promise<Outcome> {
  const { lastIncluded, snapshot, lastIndex, termRuns, recoveryTarget } = restored;
  const start = snapshot?.lastIncluded.index ?? 0;
  check(
    start >= lastIncluded.index && start <= lastIndex,
    "the snapshot is within the log or directly before it",
  );
  const content =
    snapshot === undefined ? "" : Buffer.from(await store.snapshots.read(snapshot, 0, 1_000_000)).toString();
  const applied = content === "" ? [] : content.split(",");
  check(applied.length === start, "the snapshot contains all entries up to its index");
  const entries = await store.read(asIndex(start + 1), lastIndex, 1_000_000);
  check(entries.length === lastIndex - start, "the log has no hole");
  const log = [...applied, ...entries.map(textOf)];
  const lastTerm = termRuns.at(-1)?.term ?? lastIncluded.term;
  if (recoveryTarget !== undefined && !reachesRecoveryTarget(recoveryTarget, lastIndex, lastTerm)) {
    const named = allowed.some((state) => state !== undefined && recoveryTarget.lastIndex >= state.length);
    check(named, "the recovery target covers the acknowledged log");
    return "recovering";
  }
  const whole = allowed.some((state) => state?.join() === log.join());
  check(whole, `a voter has everything: ${log.join(", ")}`);
  return "voter";
}

function check(condition: boolean, message: string): void {
  if (!condition) throw new Error(`Check failed: ${message}`);
}

async function checkCase(one: Case, left: DiskImage, record?: (change: Change) => void): Promise<Outcome> {
  try {
    return await openAndCheck(one, left, record);
  } catch (error) {
    const { history, ...rest } = one;
    const place = JSON.stringify(history.changes[one.cut - 1]?.kind);
    throw new Error(`${JSON.stringify(rest)} (${place}): ${error instanceof Error ? error.message : error}`, {
      cause: error,
    });
  }
}

const nothingLost = { from: 0, to: 0 };

function* everyCrash(history: History): Generator<Case> {
  for (let cut = 0; cut <= history.changes.length; cut += 1) {
    for (const partial of partialsAt(history, cut).keys()) {
      for (const keeps of ["unsynced", "synced"] as const) {
        for (const damage of damages) yield { history, cut, partial, lost: nothingLost, keeps, damage };
      }
    }
  }
}

function* everyLoss(history: History): Generator<Case> {
  for (const { after: cut } of history.acknowledged) {
    const count = writesOf(history.changes.slice(0, cut)).filter(({ kind }) => kind === "batch").length;
    for (let from = 0; from < count; from += 1) {
      for (let to = from + 1; to <= count; to += 1) {
        for (const damage of damages) {
          yield { history, cut, partial: 0, lost: { from, to }, keeps: "synced", damage };
        }
      }
    }
  }
}

describe("Crash recovery with snapshots", () => {
  it.each([4, 7] as const)(
    "handles every crash point, lost unsynced data and corrupt snapshots, for a log that ends at %d",
    async (end) => {
      const history = await recordHistory(end);
      const outcomes = new Map<string, number>();
      for (const one of everyCrash(history)) {
        const outcome = `${one.damage} ${await checkCase(one, await diskAfter(one))}`;
        outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
      }
      for (const outcome of [
        "none voter",
        "newest voter",
        "newest recovering",
        "all voter",
        "all recovering",
      ]) {
        expect(outcomes.get(outcome) ?? 0, `no case ended ${outcome}`).toBeGreaterThan(0);
      }
    },
    60_000,
  );

  it("handles the silent loss of any range of batches", async () => {
    const history = await recordHistory(7);
    const outcomes = new Map<Outcome, number>();
    for (const one of everyLoss(history)) {
      const outcome = await checkCase(one, await diskAfter(one));
      outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
    }
    for (const outcome of ["voter", "recovering", "metadataLost"] as const) {
      expect(outcomes.get(outcome) ?? 0, `no case ended ${outcome}`).toBeGreaterThan(0);
    }
  }, 120_000);

  it("handles a crash at every step of recovery", async () => {
    const history = await recordHistory(7);
    for (const one of everyCrash(history)) {
      if (one.damage === "newest") continue;
      const left = await diskAfter(one);
      const changes: Change[] = [];
      await checkCase(one, left, (change) => changes.push(change));
      for (let cut = 1; cut <= changes.length; cut += 1) {
        await checkCase(one, await interruptRecovery(left, changes.slice(0, cut)));
      }
    }
  }, 120_000);
});

async function interruptRecovery(left: DiskImage, changes: readonly Change[]): Promise<DiskImage> {
  const batches = new MemoryBatchStore(left.contents);
  const slots = new MemorySlotFile(left.slots);
  for (const write of writesOf(changes)) {
    if (write.kind === "slot") await slots.write(write.slot, write.content);
    else await batches.write(write.operations);
  }
  const files = filesAfter(left.files, fileChangesOf(changes), "unsynced");
  return { contents: batches.contents(), slots: slots.contents(), files };
}
