/**
 * Performs the effects of one core. Unlike the cluster of the core tests, it gives each node its own clock, completes
 * no disk operation by itself, and can restart a node from a snapshot or as a new incarnation.
 */
import { randomHex } from "@quorate/base";
import {
  asIndex,
  asTerm,
  type Configuration,
  configurationAt,
  createState,
  type Effects,
  type Event,
  entryOverheadBytes,
  type MemberId,
  memberId,
  nodeIdOf,
  type RestoredState,
  type SnapshotHeader,
  step,
  takeEffects,
} from "@quorate/raft";
import { defaults, restoredFrom, writeTo } from "../../raft/core/harness/cluster.ts";
import { checkEffects } from "./checks.ts";
import type { DataDirectory, Node, Run } from "./model.ts";

/** The content of every command and snapshot. */
export const oneByte: Uint8Array = new Uint8Array(1);

export function emptyDirectory(id: MemberId): DataDirectory {
  return {
    id,
    term: asTerm(0),
    vote: undefined,
    recoveryTarget: undefined,
    entries: [],
    bootCount: 0,
    snapshot: undefined,
    compactedIndex: 0,
  };
}

export function boot({ random, bootstrap }: Run, disk: DataDirectory): Node {
  disk.bootCount += 1;
  const options = {
    ...defaults,
    self: disk.id,
    seed: random.uint32(),
    maxAppendBytes: random.pick([1, defaults.maxAppendBytes]),
    maxCachedBytes: random.pick([entryOverheadBytes, defaults.maxCachedBytes]),
  };
  const state = createState(options, restoredWithSnapshot(disk, bootstrap), 0);
  const checkedIndex = state.commitIndex;
  return {
    disk,
    state,
    nowMs: 0,
    isInTurn: true,
    writing: undefined,
    work: [],
    checkedIndex,
    reads: new Map(),
  };
}

function restoredWithSnapshot(disk: DataDirectory, bootstrap: Configuration): RestoredState {
  const { snapshot, entries, compactedIndex } = disk;
  const whole = restoredFrom(disk, bootstrap);
  if (snapshot === undefined) return whole;
  const later = whole.configurations.filter(({ index }) => index > snapshot.lastIncluded.index);
  const termRuns = entries
    .slice(compactedIndex)
    .filter(({ term }, at, kept) => kept[at - 1]?.term !== term)
    .map(({ index, term }) => ({ firstIndex: index, term }));
  const lastIncluded = {
    index: asIndex(compactedIndex),
    term: entries[compactedIndex - 1]?.term ?? asTerm(0),
  };
  return { ...whole, snapshot, lastIncluded, termRuns, configurations: [snapshot.configuration, ...later] };
}

export function handle(run: Run, node: Node, event: Event): void {
  run.history.push([node.disk.id, event]);
  step(node.state, event, node.nowMs);
  node.isInTurn = true;
  if (!run.random.happens(run.probabilities.longerTurn)) endTurn(run, node);
}

function endTurn(run: Run, node: Node): void {
  const effects = takeEffects(node.state);
  node.isInTurn = false;
  checkEffects(run, node, effects);
  for (const { to, message } of effects.send) run.queue.push({ from: node.disk.id, to, message });
  node.writing ??= effects.persist;
  node.disk.compactedIndex = effects.compactTo ?? node.disk.compactedIndex;
  queueWork(run, node, effects);
}

function queueWork(run: Run, node: Node, { loads, chunkLoads, chunks, install }: Effects): void {
  const { work, disk } = node;
  const report = (event: Event): void => handle(run, node, event);
  for (const load of loads) {
    work.push(() => report({ kind: "loaded", load, entries: disk.entries.slice(load.from - 1, load.from) }));
  }
  for (const load of chunkLoads) work.push(() => report({ kind: "chunkLoaded", load, data: oneByte }));
  for (const chunk of chunks) {
    const { header, data } = chunk.message;
    work.push(() => {
      report({ kind: "chunkStored", chunk, offset: data.length });
      if (data.length === header.bytes) report({ kind: "snapshotReceived", header });
    });
  }
  if (install !== undefined) work.push(() => installSnapshot(run, node, install));
}

export function hasDiskWork({ writing, work }: Node): boolean {
  return writing !== undefined || work.length > 0;
}

/** Ends the node's turn, or else completes one disk operation. */
export function proceed(run: Run, node: Node): void {
  const { isInTurn, writing } = node;
  if (isInTurn) endTurn(run, node);
  else if (writing === undefined) node.work.shift()?.();
  else {
    writeTo(node.disk, writing);
    node.writing = undefined;
    handle(run, node, { kind: "persisted", sequence: writing.sequence });
  }
}

/** Advances the node's clock to its next deadline. */
export function tick(run: Run, node: Node): void {
  if (node.isInTurn) endTurn(run, node);
  node.nowMs = Math.max(node.nowMs, node.state.reportedDeadlineMs);
  handle(run, node, { kind: "tick" });
}

/** Takes a snapshot at the commit index, if the node is idle and has committed entries since its last snapshot. */
export function takeSnapshot(run: Run, node: Node): void {
  const { disk, state } = node;
  const index = state.commitIndex;
  if (node.isInTurn || hasDiskWork(node) || index <= snapshotIndex(disk)) return;
  const lastIncluded = { index, term: disk.entries[index - 1]!.term };
  const configuration = configurationAt(state.log, index);
  disk.snapshot = { lastIncluded, configuration, chain: 0, bytes: oneByte.length, checksum: 0 };
  handle(run, node, { kind: "applied", upTo: index });
  handle(run, node, { kind: "snapshotTaken", header: disk.snapshot, compactableTo: index });
}

function installSnapshot(run: Run, node: Node, header: SnapshotHeader): void {
  const { disk } = node;
  const { index, term } = header.lastIncluded;
  if (disk.entries[index - 1]?.term !== term) disk.entries = run.committed.slice(0, index);
  disk.snapshot = header;
  disk.compactedIndex = index;
  node.checkedIndex = index;
  run.reach("snapshot installation");
  handle(run, node, { kind: "snapshotInstalled", header });
}

function snapshotIndex({ snapshot }: DataDirectory): number {
  return snapshot?.lastIncluded.index ?? 0;
}

/** Crashes the node and restarts it. The write in flight is either lost or completely persisted. */
export function restart(run: Run, node: Node): void {
  const { random, probabilities } = run;
  let { disk } = node;
  if (node.writing !== undefined && random.pick([true, false])) writeTo(disk, node.writing);
  if (random.happens(probabilities.wipe)) {
    disk = emptyDirectory(memberId(nodeIdOf(disk.id), randomHex(random, 16)));
    run.reach("wipe");
  } else if (random.happens(probabilities.lostTail)) loseTail(run, disk);
  if (disk.snapshot !== undefined) run.reach("restart from a snapshot");
  run.history.push([disk.id, "restart"]);
  Object.assign(node, boot(run, disk));
}

/** Like the store, sets a recovery target that covers both the lost entries and the previous target. */
function loseTail({ random, reach }: Run, disk: DataDirectory): void {
  const { entries, recoveryTarget } = disk;
  const last = entries.at(-1);
  if (last === undefined || last.index === snapshotIndex(disk)) return;
  disk.recoveryTarget = {
    lastIndex: asIndex(Math.max(last.index, recoveryTarget?.lastIndex ?? 0)),
    lastTerm: asTerm(Math.max(last.term, recoveryTarget?.lastTerm ?? 0)),
  };
  entries.length = random.between(snapshotIndex(disk), last.index - 1);
  reach("lost log tail");
}
