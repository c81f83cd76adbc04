/**
 * Tests crash recovery exhaustively. A short history is cut after every write, and combined with every set of
 * lost batches and every kind of superblock corruption.
 *
 * A node must never vote while acknowledged data is missing. A node that only crashed must always restart as
 * a voter.
 */
import { QuorateError } from "@quorate/base";
import { type LogStore, type MemberId, type RestoredState, reachesRecoveryTarget } from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { describe, expect, it } from "vitest";
import type { SlotContents } from "../../packages/storage/src/memory.ts";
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
  recordWrites,
  replay,
  type Stores,
  tear,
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
  readonly batches = new MemoryBatchStore();
  private slots: SlotContents;
  private contents = this.batches.contents();
  private log: string[] = [];
  private term = 0;
  private vote: MemberId | undefined;

  async open(): Promise<LogStore> {
    const batches = new MemoryBatchStore(this.contents);
    const slots = new MemorySlotFile(this.slots);
    const recorded = recordWrites({ batches, slots }, (write) => this.writes.push(write));
    const store = await openLog({
      ...recorded,
      snapshots: new MemorySnapshotFiles(),
      nodeId: nodeA,
      random: countingRandom(),
    });
    this.afterClose = () => {
      this.contents = batches.contents();
      this.slots = slots.contents();
    };
    this.note(store);
    return store;
  }

  private afterClose: () => void = () => undefined;

  async close(store: LogStore): Promise<void> {
    await store.close();
    this.afterClose();
  }

  async write(store: LogStore, fields: PersistFields): Promise<void> {
    await store.write(persist(fields));
    if (fields.truncateFrom !== undefined) this.log = this.log.slice(0, fields.truncateFrom - 1);
    this.log = [...this.log, ...(fields.entries ?? []).map(textOf)];
    this.term = fields.term;
    this.vote = fields.vote;
    this.note(store);
  }

  note(store: LogStore): void {
    const { lifecycle, identity, bootCount, sequence } = store;
    const promisedTo = lifecycle.kind === "uninitialized" ? lifecycle.promisedTo : undefined;
    const { log, term, vote } = this;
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
  await recorder.close(store);
  store = await recorder.open();
  await recorder.write(store, { term: 4, entries: [entry(3, 4)] });
  await recorder.write(store, { term: 4, vote: member("b"), truncateFrom: 2, entries: [entry(2, 4)] });
  await recorder.close(store);
  return recorder;
}

interface Case {
  readonly history: History;
  /** How many writes reached the disk. */
  readonly cut: number;
  /** True if the next write left a torn slot. */
  readonly torn: boolean;
  readonly lostBatches: number;
  readonly superblock: "whole" | "slot 0 damaged" | "slot 1 damaged" | "both damaged" | "deleted";
}

const superblockFaults = ["whole", "slot 0 damaged", "slot 1 damaged", "both damaged", "deleted"] as const;

async function diskOf({ history, cut, torn, lostBatches, superblock }: Case): Promise<Stores> {
  const writes = history.writes.slice(0, cut);
  const next = history.writes[cut];
  if (torn && next?.kind === "slot") writes.push({ ...next, content: tear(next.content) });
  const { batches, slots } = await replay(writes, (batch) => (lostBatches & (1 << batch)) !== 0);
  return { batches, slots: new MemorySlotFile(damaged(slots, superblock)) };
}

function damaged(slots: SlotContents, superblock: Case["superblock"]): SlotContents {
  if (superblock === "deleted") return undefined;
  let left = slots;
  if (superblock !== "whole" && superblock !== "slot 1 damaged") left = damageSlot(left, 0);
  if (superblock !== "whole" && superblock !== "slot 0 damaged") left = damageSlot(left, 1);
  return left;
}

function* everyCase(history: History): Generator<Case> {
  for (let cut = 0; cut <= history.writes.length; cut += 1) {
    const batches = history.writes.slice(0, cut).filter((write) => write.kind === "batch").length;
    const mayTear = history.writes[cut]?.kind === "slot" ? [false, true] : [false];
    for (const torn of mayTear) {
      for (let lostBatches = 0; lostBatches < 1 << batches; lostBatches += 1) {
        for (const superblock of superblockFaults) {
          // Without a valid slot, it matters only whether the database is empty.
          const hasNoValidSlot = superblock === "both damaged" || superblock === "deleted";
          if (hasNoValidSlot && lostBatches !== 0 && lostBatches !== (1 << batches) - 1) continue;
          yield { history, cut, torn, lostBatches, superblock };
        }
      }
    }
  }
}

type Outcome = "voter" | "recovering" | "metadataLost" | "uninitialized" | "anew" | "refused";

/** Opens the stores and checks that the outcome is allowed. */
async function openAndCheck(one: Case, stores: Stores): Promise<Outcome> {
  const { history, cut } = one;
  const acknowledged = history.acknowledged.findLast(({ after }) => after <= cut)?.state;
  const inFlight = history.acknowledged.find(({ after }) => after > cut)?.state;
  const onlyCrashed = one.lostBatches === 0 && one.superblock === "whole";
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
  if (acknowledged === undefined)
    return lifecycle.kind === "uninitialized" || lifecycle.kind === "metadataLost"
      ? "uninitialized"
      : "voter";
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

function describeCase({ cut, torn, lostBatches, superblock }: Case): string {
  return `cut after ${cut} writes${torn ? ", the next torn" : ""}, lost ${lostBatches.toString(2)}, superblock ${superblock}`;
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
      if (!isRange || (one.superblock !== "whole" && one.lostBatches !== 0)) continue;
      await crashDuringRecovery(one, one.lostBatches === 0 ? 2 : 1);
    }
  });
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
  slots: SlotContents,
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
      const torn = new MemorySlotFile(superblock.contents());
      await torn.write(write.slot, tear(write.content));
      await interruptRecovery(one, batches.contents(), torn.contents(), depth - 1);
      await superblock.write(write.slot, write.content);
    } else {
      await batches.write(write.operations);
    }
    await interruptRecovery(one, batches.contents(), superblock.contents(), depth - 1);
  }
}
