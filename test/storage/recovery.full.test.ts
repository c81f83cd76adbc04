/**
 * Tests crash recovery exhaustively. A short history is cut after every write, and combined with every set of
 * lost batches and every kind of slot corruption.
 *
 * A node must never vote while acknowledged data is missing. A node that only crashed must always restart as
 * a voter.
 */
import { QuorateError } from "@quorate/base";
import {
  type LogStore,
  type MemberId,
  type RestoredState,
  reachesRecoveryTarget,
  type Slot,
} from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { describe, expect, it } from "vitest";
import {
  bootstrapRecordOf,
  entry,
  logOf,
  member,
  nodeA,
  type PersistFields,
  persist,
  textOf,
} from "./builders.ts";
import {
  countingRandom,
  type DiskWrite,
  damageSlot,
  partialWrites,
  recordWrites,
  replay,
  type SlotImage,
  type Stores,
  slotsWrittenBy,
} from "./recordedDisk.ts";

/** The acknowledged state, which recovery must preserve. */
interface Acknowledged {
  readonly incarnation: string;
  readonly bootCount: number;
  readonly sequence: number;
  readonly initialized: boolean;
  readonly promisedTo: MemberId | undefined;
  readonly term: number;
  readonly vote: MemberId | undefined;
  readonly log: readonly string[];
}

/** All writes in order, and the acknowledged state after a given number of writes. */
interface History {
  readonly writes: readonly DiskWrite[];
  readonly acknowledged: readonly { readonly after: number; readonly state: Acknowledged }[];
}

class HistoryRecorder {
  readonly writes: DiskWrite[] = [];
  readonly acknowledged: { after: number; state: Acknowledged }[] = [];
  #log: readonly string[] = [];
  #term = 0;
  #vote: MemberId | undefined;

  async open(): Promise<LogStore> {
    const { batches, slots } = await replay(this.writes);
    const stores = { batches, slots: new MemorySlotFile(slots) };
    const store = await openLog({
      ...recordWrites(stores, (write) => this.writes.push(write)),
      snapshots: new MemorySnapshotFiles(),
      nodeId: nodeA,
      random: countingRandom(),
    });
    if (store.lifecycle.kind === "initialized") {
      const { term, vote, lastIndex } = store.lifecycle.restored;
      [this.#term, this.#vote, this.#log] = [term, vote, await logOf(store, lastIndex)];
    }
    this.note(store);
    return store;
  }

  /** The entries differ from those that an earlier process may have left at the same indexes. */
  async append(store: LogStore, times: number): Promise<void> {
    for (let time = 0; time < times; time += 1) {
      const term = this.#term;
      const vote = this.#vote;
      const log = this.#log;
      const entries = [entry(log.length + 1, term, `boot ${store.bootCount}`)];
      await this.write(store, { term, ...(vote && { vote }), entries });
    }
  }

  async write(store: LogStore, fields: PersistFields): Promise<void> {
    await store.write(persist(fields));
    if (fields.truncateFrom !== undefined) this.#log = this.#log.slice(0, fields.truncateFrom - 1);
    this.#log = [...this.#log, ...(fields.entries ?? []).map(textOf)];
    this.#term = fields.term;
    this.#vote = fields.vote;
    this.note(store);
  }

  note(store: LogStore): void {
    const { lifecycle, identity, bootCount, sequence } = store;
    const promisedTo = lifecycle.kind === "uninitialized" ? lifecycle.promisedTo : undefined;
    const log = this.#log;
    const term = this.#term;
    const vote = this.#vote;
    const initialized = lifecycle.kind === "initialized";
    const state = {
      incarnation: identity.incarnation,
      bootCount,
      sequence,
      initialized,
      promisedTo,
      term,
      vote,
      log,
    };
    this.acknowledged.push({ after: this.writes.length, state });
  }
}

async function recordHistory(): Promise<History> {
  const recorder = new HistoryRecorder();
  let store = await recorder.open();
  await store.promise(member("a", "f"));
  recorder.note(store);
  await store.initialize(bootstrapRecordOf(store.identity));
  recorder.note(store);
  await recorder.write(store, { term: 1, vote: member("a", "f"), entries: [entry(1, 1), entry(2, 1)] });
  await recorder.write(store, { term: 2, truncateFrom: 2, entries: [entry(2, 2), entry(3, 2)] });
  await recorder.write(store, { term: 3, vote: member("b") });
  await recorder.write(store, { term: 3, vote: member("b"), truncateFrom: 3 });
  await store.close();
  store = await recorder.open();
  await recorder.write(store, { term: 4, entries: [entry(3, 4)] });
  await recorder.write(store, { term: 4, vote: member("b"), truncateFrom: 2, entries: [entry(2, 4)] });
  await store.close();
  return recorder;
}

/** Small appends, which use the journal, before and after each kind of write that must not use it. */
async function recordAppends(): Promise<History> {
  const recorder = new HistoryRecorder();
  let store = await recorder.open();
  await store.initialize(bootstrapRecordOf(store.identity));
  recorder.note(store);
  await recorder.write(store, { term: 1, entries: [entry(1, 1)] });
  await recorder.append(store, 3);
  await recorder.write(store, { term: 1, vote: member("b"), entries: [entry(5, 1)] });
  await recorder.append(store, 1);
  await recorder.write(store, { term: 2, vote: member("b"), entries: [entry(7, 1)] });
  await recorder.write(store, { term: 2, vote: member("b"), truncateFrom: 6, entries: [entry(6, 2)] });
  await recorder.append(store, 1);
  await store.close();
  store = await recorder.open();
  await recorder.append(store, 2);
  await store.close();
  return recorder;
}

/** Continues the history of a crash with a restart and two appends. */
async function recordRestart(crash: Case): Promise<History> {
  const recorder = new HistoryRecorder();
  recorder.writes.push(...survivorsOf(crash));
  recorder.acknowledged.push(...crash.history.acknowledged.filter(({ after }) => after <= crash.cut));
  const store = await recorder.open();
  if (store.lifecycle.kind === "initialized") await recorder.append(store, 2);
  await store.close();
  return recorder;
}

interface Case {
  readonly history: History;
  /** How many writes reached the disk. */
  readonly cut: number;
  /** What reached the disk of the writes in flight. */
  readonly partial: readonly DiskWrite[];
  readonly lostBatches: number;
  readonly damagedSlots: readonly Slot[] | "deleted";
}

const superblockFaults: readonly Case["damagedSlots"][] = [[], [0], [1], [0, 1], "deleted"];
const journalFaults: readonly Case["damagedSlots"][] = [[2], [3], [4], [2, 3], [4, 5]];

function survivorsOf({ history, cut, partial }: Case): readonly DiskWrite[] {
  return [...history.writes.slice(0, cut), ...partial];
}

function isAppend(write: DiskWrite | undefined): boolean {
  return slotsWrittenBy(write).length > 1;
}

function batchesIn(writes: readonly DiskWrite[]): number {
  return writes.filter((write) => write.kind === "batch").length;
}

async function diskOf(one: Case): Promise<Stores> {
  const { lostBatches, damagedSlots } = one;
  const { batches, slots } = await replay(survivorsOf(one), (batch) => (lostBatches & (1 << batch)) !== 0);
  const left = damagedSlots === "deleted" ? undefined : damagedSlots.reduce(damageSlot, slots);
  return { batches, slots: new MemorySlotFile(left) };
}

function* everyCrash(history: History, from = 0): Generator<Case> {
  for (let cut = from; cut <= history.writes.length; cut += 1) {
    for (const partial of partialWrites(history.writes[cut])) {
      yield { history, cut, partial, lostBatches: 0, damagedSlots: [] };
    }
  }
}

/** Combines each crash with each of `faults`, and with the loss of each subset of the last `losable` batches. */
function* everyCase(history: History, faults = superblockFaults, losable = Infinity): Generator<Case> {
  for (const crash of everyCrash(history)) {
    const batches = batchesIn(survivorsOf(crash));
    const oldest = 1 << Math.max(0, batches - losable);
    for (let lostBatches = 0; lostBatches < 1 << batches; lostBatches += oldest) {
      for (const damagedSlots of faults) {
        // Without a valid slot, it matters only whether the database is empty.
        const hasNoValidSlot = damagedSlots === "deleted" || damagedSlots.join() === "0,1";
        if (hasNoValidSlot && lostBatches !== 0 && lostBatches !== (1 << batches) - 1) continue;
        yield { ...crash, lostBatches, damagedSlots };
      }
    }
  }
}

/**
 * Returns the state that recovery must preserve. It is the last acknowledged state, with one documented exception: the
 * loss of the last append goes unnoticed if both of its copies are destroyed before the database has it.
 */
function preserved({ history, cut, lostBatches, damagedSlots }: Case): Acknowledged | undefined {
  const at = history.acknowledged.findLastIndex(({ after }) => after <= cut);
  const before = history.acknowledged[at - 1];
  const last = history.acknowledged[at];
  const writes = history.writes.slice(0, last?.after ?? 0);
  const append = writes.at(-1);
  const isDestroyed = isAppend(append) && String(slotsWrittenBy(append)) === String(damagedSlots);
  const hasCheckpoint = cut > writes.length && (lostBatches & (1 << batchesIn(writes))) === 0;
  if (!isDestroyed || hasCheckpoint) return last?.state;
  const { log, sequence } = before!.state;
  return { ...last!.state, sequence, log: last!.state.log.slice(0, log.length) };
}

type Outcome = "voter" | "recovering" | "metadataLost" | "uninitialized" | "anew" | "refused";

/** Opens the stores and checks that the outcome is allowed. */
async function openAndCheck(one: Case, stores: Stores): Promise<Outcome> {
  const { history, cut } = one;
  const acknowledged = preserved(one);
  const inFlight = history.acknowledged.find(({ after }) => after > cut)?.state;
  const onlyCrashed = one.lostBatches === 0 && one.damagedSlots.length === 0;
  let store: LogStore;
  try {
    const snapshots = new MemorySnapshotFiles();
    store = await openLog({ ...stores, snapshots, nodeId: nodeA, random: countingRandom(1000) });
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== "DATA_LOST") throw error;
    if (onlyCrashed) throw new Error(`a false refusal: ${error.message}`);
    return "refused";
  }
  const outcome = await outcomeOf(store, acknowledged, inFlight);
  if (
    onlyCrashed &&
    acknowledged !== undefined &&
    (outcome === "recovering" || outcome === "metadataLost" || outcome === "anew")
  ) {
    throw new Error(`a node that only crashed is ${outcome}`);
  }
  await store.close();
  return outcome;
}

async function outcomeOf(
  store: LogStore,
  acknowledged: Acknowledged | undefined,
  inFlight: Acknowledged | undefined,
): Promise<Outcome> {
  const { lifecycle } = store;
  if (acknowledged === undefined) {
    return lifecycle.kind === "uninitialized" || lifecycle.kind === "metadataLost"
      ? "uninitialized"
      : "voter";
  }
  if (store.identity.incarnation !== acknowledged.incarnation) return "anew";
  check(store.bootCount > acknowledged.bootCount, "boot rises");
  check(store.sequence > acknowledged.sequence, "the sequence rises");
  if (lifecycle.kind === "uninitialized") {
    check(!acknowledged.initialized, "a member stays a member");
    const { promisedTo } = acknowledged;
    check(promisedTo === undefined || lifecycle.promisedTo === promisedTo, "a promise is kept");
    return "uninitialized";
  }
  const restored =
    lifecycle.kind === "initialized"
      ? lifecycle.restored
      : await store.initialize(bootstrapRecordOf(store.identity));
  const outcome = await lifecycleOf(store, restored, [acknowledged, inFlight]);
  return lifecycle.kind === "metadataLost" && outcome === "recovering" ? "metadataLost" : outcome;
}

async function lifecycleOf(
  store: LogStore,
  restored: RestoredState,
  allowed: readonly (Acknowledged | undefined)[],
): Promise<Outcome> {
  const [acknowledged] = allowed;
  const { term, vote, recoveryTarget, lastIndex, termRuns } = restored;
  const hard = allowed.some((state) => state !== undefined && state.term === term && state.vote === vote);
  check(hard || term > acknowledged!.term, `hard state is kept: ${term}, ${vote}`);
  const lastTerm = termRuns.at(-1)?.term ?? restored.lastIncluded.term;
  const log = await logOf(store, lastIndex);
  check(log.length === lastIndex, "the log has no hole");
  if (recoveryTarget !== undefined && !reachesRecoveryTarget(recoveryTarget, lastIndex, lastTerm)) {
    const named = allowed.some(
      (state) => state !== undefined && recoveryTarget.lastIndex >= state.log.length,
    );
    check(named, "the recovery target covers the acknowledged log");
    return "recovering";
  }
  const whole = allowed.some((state) => state !== undefined && state.log.join() === log.join());
  check(whole, `a voter has everything: ${log.join(", ")}`);
  return "voter";
}

function check(condition: boolean, message: string): void {
  if (!condition) throw new Error(`Check failed: ${message}`);
}

function describeCase({ cut, partial, lostBatches, damagedSlots }: Case): string {
  const more = partial.map((write) => (write.kind === "slot" ? `slot ${write.slot}` : "a batch"));
  return `cut after ${cut} writes and [${more}], lost ${lostBatches.toString(2)}, damaged slots [${damagedSlots}]`;
}

async function checkCase(one: Case, stores: Stores): Promise<Outcome> {
  try {
    return await openAndCheck(one, stores);
  } catch (error) {
    throw new Error(`${describeCase(one)}: ${error instanceof Error ? error.message : String(error)}`, {
      cause: error,
    });
  }
}

describe("Crash recovery", () => {
  it("detects every loss, and never refuses to start a node that only crashed", async () => {
    const history = await recordHistory();
    const outcomes = new Map<Outcome, number>();
    for (const one of everyCase(history)) {
      const outcome = await checkCase(one, await diskOf(one));
      outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
    }
    for (const outcome of [
      "voter",
      "recovering",
      "metadataLost",
      "uninitialized",
      "anew",
      "refused",
    ] as const) {
      expect(outcomes.get(outcome) ?? 0, `no case ended ${outcome}`).toBeGreaterThan(0);
    }
  }, 180_000);

  it("tolerates repeated crashes during recovery", async () => {
    const history = await recordHistory();
    for (const one of everyCase(history)) {
      const isRange = /^0*1*0*$/.test(one.lostBatches.toString(2));
      if (!isRange || (one.damagedSlots.length > 0 && one.lostBatches !== 0)) continue;
      await crashDuringRecovery(one, one.lostBatches === 0 ? 2 : 1);
    }
  });
});

describe("Crash recovery with the journal", () => {
  it("detects every loss, except that of both copies of the last append", async () => {
    const history = await recordAppends();
    expect(history.writes.filter(isAppend)).toHaveLength(7);
    for (const one of everyCase(history, [...superblockFaults, ...journalFaults], 3)) {
      await checkCase(one, await diskOf(one));
    }
  }, 180_000);

  it("starts a voter if either copy of the last append is lost", async () => {
    const history = await recordAppends();
    for (const crash of everyCrash(history)) {
      const append = history.writes[crash.cut - 1];
      for (const slot of isAppend(append) ? slotsWrittenBy(append) : []) {
        const one = { ...crash, damagedSlots: [slot] };
        expect(await checkCase(one, await diskOf(one)), describeCase(one)).toBe("voter");
      }
    }
  });

  it("tolerates a second crash during or after recovery, alone and with one fault", async () => {
    const history = await recordAppends();
    for (const first of everyCrash(history, history.acknowledged[2]!.after)) {
      await crashDuringRecovery(first, 2);
      for (const second of everyCrash(await recordRestart(first), survivorsOf(first).length)) {
        const last = 1 << (batchesIn(survivorsOf(second)) - 1);
        const faults = [{}, { lostBatches: last }, { lostBatches: last >> 1 }];
        for (const fault of [...faults, { damagedSlots: [2] }, { damagedSlots: [3] }] as const) {
          await checkCase({ ...second, ...fault }, await diskOf({ ...second, ...fault }));
        }
      }
    }
  }, 180_000);
});

/** Interrupts recovery after each of its writes and recovers again, up to `depth` crashes in a row. */
async function crashDuringRecovery(one: Case, depth: number): Promise<void> {
  const disk = await diskOf(one);
  const slots = await disk.slots.read();
  const contents = (disk.batches as MemoryBatchStore).contents();
  await interruptRecovery(one, contents, slots, depth);
}

async function interruptRecovery(
  one: Case,
  contents: ReturnType<MemoryBatchStore["contents"]>,
  slots: SlotImage,
  depth: number,
): Promise<void> {
  const writes: DiskWrite[] = [];
  const stores = { batches: new MemoryBatchStore(contents), slots: new MemorySlotFile(slots) };
  const recorded = recordWrites(stores, (write) => writes.push(write));
  await checkCase(one, recorded);
  if (depth === 0) return;
  const batches = new MemoryBatchStore(contents);
  const superblock = new MemorySlotFile(slots);
  for (const write of writes) {
    if (write.kind === "slot") {
      await superblock.write(write.slot, write.content);
      const torn = damageSlot(superblock.contents(), write.slot);
      await interruptRecovery(one, batches.contents(), torn, depth - 1);
    } else {
      await batches.write(write.operations);
    }
    await interruptRecovery(one, batches.contents(), superblock.contents(), depth - 1);
  }
}
