/**
 * A synchronous, deterministic cluster of cores. The test controls the message queue, the disks and the
 * clock.
 *
 * The harness checks that no message is sent before the state that it depends on is durable.
 */
import {
  asIndex,
  asTerm,
  type Configuration,
  type ConfigurationAt,
  type CoreOptions,
  cachedEntries,
  createState,
  decodeConfiguration,
  type Effects,
  type Entry,
  type Envelope,
  type Event,
  type Load,
  type MemberId,
  type Message,
  memberId,
  type NodeId,
  type Persist,
  type ProposalOutcome,
  type RaftState,
  type ReadOutcome,
  type RestoredState,
  step,
  type Term,
  type TermRun,
  type TransferOutcome,
  takeEffects,
  votersOnly,
} from "@quorate/raft";
import { expect } from "vitest";

export interface Disk {
  term: Term;
  vote: MemberId | undefined;
  recoveryTarget: RestoredState["recoveryTarget"];
  entries: Entry[];
  bootCount: number;
}

export interface Node {
  readonly id: MemberId;
  state: RaftState;
  disk: Disk;
  /** The write in flight. */
  writing: Persist | undefined;
  /** Pending log reads. */
  loads: Load[];
  applied: Entry[];
  proposals: ProposalOutcome[];
  reads: ReadOutcome[];
  transfers: TransferOutcome[];
  effects: Effects;
  up: boolean;
}

export interface QueuedMessage extends Envelope {
  readonly from: MemberId;
}

export interface ClusterOptions {
  readonly nodes: readonly string[];
  readonly core?: Partial<Omit<CoreOptions, "self">>;
  /** The initial disk content of each node. */
  readonly disks?: Partial<Record<string, Partial<Disk>>>;
}

export interface Cluster {
  nowMs: number;
  readonly nodes: Map<string, Node>;
  /** Sent and not yet delivered, oldest first. */
  queue: QueuedMessage[];
  /** Nodes whose writes wait for `finishWrite`. Other writes complete immediately. */
  readonly slowDisks: Set<string>;
  /** If true, loads stay in `Node.loads` until the test completes them. */
  slowLoads: boolean;
  /** Returns true to drop a message. */
  drop: ((envelope: QueuedMessage) => boolean) | undefined;
  /** Called after every turn, before its effects are carried out. */
  observe: ((node: Node) => void) | undefined;
  readonly options: ClusterOptions;
}

export const defaults: Omit<CoreOptions, "self"> = {
  heartbeatMs: 50,
  electionTimeoutMinMs: 150,
  electionTimeoutMaxMs: 300,
  maxInflightAppends: 8,
  maxInflightBytes: 1 << 20,
  maxAppendBytes: 1 << 16,
  maxUncommittedEntries: 1000,
  maxUncommittedBytes: 1 << 20,
  maxPendingReads: 100,
  maxCachedBytes: 1 << 20,
  snapshotChunkBytes: 1_024,
  maxSnapshotBytesPerSecond: 1_048_576,
  compactionTailEntries: 0,
  compactionTailBytes: 0,
  diskStallMs: 2_000,
  seed: 1,
};

export function idOf(name: string): MemberId {
  return memberId(name as NodeId, "0123456789abcdef");
}

export function nameOf(id: MemberId): string {
  return id.slice(0, id.indexOf("."));
}

export function configurationFor(names: readonly string[]): Configuration {
  return votersOnly(names.map((name) => ({ id: idOf(name), address: `ws://${name}:1` })));
}

export function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

/** Returns entries with these terms, starting at index 1. */
export function entriesOf(terms: readonly number[]): Entry[] {
  return terms.map((term, at) => ({
    term: asTerm(term),
    index: asIndex(at + 1),
    kind: "command" as const,
    data: bytes(`${term}:${at + 1}`),
  }));
}

export function restoredFrom(disk: Disk, configuration: Configuration): RestoredState {
  const termRuns: TermRun[] = [];
  for (const { term, index } of disk.entries) {
    if (termRuns.at(-1)?.term !== term) termRuns.push({ firstIndex: index, term });
  }
  const changes: ConfigurationAt[] = [];
  for (const { kind, index, data } of disk.entries) {
    const changed = kind === "configuration" ? decodeConfiguration(data) : undefined;
    if (changed !== undefined) changes.push({ index, configuration: changed });
  }
  return {
    term: disk.term,
    vote: disk.vote,
    recoveryTarget: disk.recoveryTarget,
    lastIncluded: { index: asIndex(0), term: asTerm(0) },
    snapshot: undefined,
    lastIndex: asIndex(disk.entries.length),
    termRuns,
    configurations: [{ index: asIndex(0), configuration }, ...changes],
    bootCount: disk.bootCount,
  };
}

export function createCluster(options: ClusterOptions): Cluster {
  const cluster: Cluster = {
    nowMs: 1000,
    nodes: new Map(),
    queue: [],
    slowDisks: new Set(),
    slowLoads: false,
    drop: undefined,
    observe: undefined,
    options,
  };
  for (const name of options.nodes) {
    const disk: Disk = {
      term: asTerm(0),
      vote: undefined,
      recoveryTarget: undefined,
      entries: [],
      bootCount: 1,
      ...options.disks?.[name],
    };
    disk.entries = [...disk.entries];
    if (disk.term === 0) disk.term = disk.entries.at(-1)?.term ?? asTerm(0);
    startCore(cluster, name, disk);
  }
  return cluster;
}

/** Starts a node that has only the bootstrap record and is not a member yet. */
export function addNode(cluster: Cluster, name: string): void {
  startCore(cluster, name, {
    term: asTerm(0),
    vote: undefined,
    recoveryTarget: undefined,
    entries: [],
    bootCount: 1,
  });
}

function startCore(cluster: Cluster, name: string, disk: Disk): void {
  const seed = [...cluster.options.nodes].indexOf(name) + 1;
  const core: CoreOptions = { ...defaults, seed, ...cluster.options.core, self: idOf(name) };
  const state = createState(core, restoredFrom(disk, configurationFor(cluster.options.nodes)), cluster.nowMs);
  const node: Node = {
    id: idOf(name),
    state,
    disk,
    writing: undefined,
    loads: [],
    applied: [],
    proposals: [],
    reads: [],
    transfers: [],
    effects: takeEffects(state),
    up: true,
  };
  cluster.nodes.set(name, node);
  if (node.effects.persist !== undefined) startWrite(cluster, node, node.effects.persist);
}

export function nodeOf(cluster: Cluster, name: string): Node {
  const node = cluster.nodes.get(name);
  if (node === undefined) throw new Error(`no node ${name}`);
  return node;
}

/** Runs one turn of a node with the given events and performs its effects. */
export function turn(cluster: Cluster, name: string, ...events: Event[]): Effects {
  const node = nodeOf(cluster, name);
  for (const event of events) step(node.state, event, cluster.nowMs);
  const effects = takeEffects(node.state);
  node.effects = effects;
  cluster.observe?.(node);
  for (const { to, message } of effects.send) {
    checkBacked(node, message);
    const envelope: QueuedMessage = { from: node.id, to, message };
    if (cluster.drop?.(envelope) !== true) cluster.queue.push(envelope);
  }
  node.proposals.push(...effects.proposals);
  node.reads.push(...effects.reads);
  node.transfers.push(...effects.transfers);
  node.loads.push(...effects.loads);
  if (effects.persist !== undefined) startWrite(cluster, node, effects.persist);
  applyCommitted(cluster, node);
  if (!cluster.slowLoads) for (const load of node.loads.splice(0)) answerLoad(cluster, name, load);
  return effects;
}

/** Completes a load with up to `limit` entries. */
export function answerLoad(cluster: Cluster, name: string, load: Load, limit = Infinity): Effects {
  const entries = nodeOf(cluster, name).disk.entries.slice(
    load.from - 1,
    Math.min(load.to, load.from - 1 + limit),
  );
  return turn(cluster, name, { kind: "loaded", load, entries });
}

function startWrite(cluster: Cluster, node: Node, persist: Persist): void {
  if (node.writing !== undefined) expect.fail("one write at a time");
  node.writing = persist;
  if (!cluster.slowDisks.has(nameOf(node.id))) finishWrite(cluster, nameOf(node.id));
}

/** Completes the write in flight and notifies the node. */
export function finishWrite(cluster: Cluster, name: string): Effects {
  const node = nodeOf(cluster, name);
  const persist = node.writing;
  if (persist === undefined) throw new Error(`${name} has no write in flight`);
  node.writing = undefined;
  writeTo(node.disk, persist);
  return turn(cluster, name, { kind: "persisted", sequence: persist.sequence });
}

export function writeTo(disk: Disk, persist: Persist): void {
  disk.term = persist.term;
  disk.vote = persist.vote;
  disk.recoveryTarget = persist.recoveryTarget;
  if (persist.truncateFrom !== undefined) disk.entries.length = persist.truncateFrom - 1;
  for (const entry of persist.entries) {
    if (entry.index !== disk.entries.length + 1) expect.fail(`entry ${entry.index} leaves a gap`);
    disk.entries.push(entry);
  }
}

/** Checks that the state behind a message is on the sender's disk. */
export function checkBacked(node: Node, message: Message): void {
  const { disk, state } = node;
  if (message.kind === "preVoteRequest" || (message.kind === "preVoteResponse" && message.granted)) return;
  if (message.kind === "voteRequest") {
    // The term need not be durable yet, but the advertised log must be.
    const last = disk.entries[message.lastIndex - 1];
    const held =
      message.lastIndex === state.log.lastIncluded.index ? state.log.lastIncluded.term : last?.term;
    expect(held, "the log in a vote request is durable").toBe(message.lastTerm);
    if (disk.term === message.term) expect([undefined, node.id]).toContain(disk.vote);
    return;
  }
  if (disk.term < message.term) expect.fail(`${message.kind} of term ${message.term} before it is durable`);
  if (message.kind === "voteResponse" && message.granted && disk.term === message.term) {
    expect(disk.vote, `vote behind ${message.kind} on disk`).toBeDefined();
  }
  if (message.kind === "appendResponse" && message.result.kind === "matched") {
    const { matchIndex } = message.result;
    if (disk.entries.length < matchIndex) expect.fail(`ack of ${matchIndex} before it is durable`);
    const cached = cachedEntries(state, matchIndex, matchIndex, 1)?.[0];
    const term = disk.entries[matchIndex - 1]?.term;
    if (cached !== undefined && term !== cached.term) {
      expect.fail(`ack of ${matchIndex}, overwritten on disk`);
    }
  }
}

function applyCommitted(cluster: Cluster, node: Node): void {
  const from = node.applied.length + 1;
  const to = node.effects.commitIndex;
  if (from > to) return;
  for (let index = from; index <= to; index += 1) {
    const at = asIndex(index);
    const entry = cachedEntries(node.state, at, at, 1)?.[0] ?? node.disk.entries[index - 1];
    if (entry?.index !== index) throw new Error(`entry ${index} of ${node.id} is missing`);
    node.applied.push(entry);
  }
  turn(cluster, nameOf(node.id), { kind: "applied", upTo: asIndex(to) });
}

export function deliver(cluster: Cluster, envelope: QueuedMessage): void {
  const node = nodeOf(cluster, nameOf(envelope.to));
  if (node.up) {
    turn(cluster, nameOf(envelope.to), { kind: "received", from: envelope.from, message: envelope.message });
  }
}

/** Delivers messages until the queue is empty. */
export function settle(cluster: Cluster, limit = 10_000): void {
  for (let count = 0; cluster.queue.length > 0; count += 1) {
    if (count === limit) throw new Error("the message queue never drains");
    deliver(cluster, cluster.queue.shift()!);
  }
}

/** Advances time, ticks and delivers messages. Uses small steps, so that no node detects a pause. */
export function advance(cluster: Cluster, ms: number, stepMs = 5): void {
  const end = cluster.nowMs + ms;
  while (cluster.nowMs < end) {
    cluster.nowMs = Math.min(end, cluster.nowMs + stepMs);
    for (const [name, node] of cluster.nodes) {
      if (node.up && node.effects.nextDeadlineMs <= cluster.nowMs) turn(cluster, name, { kind: "tick" });
    }
    settle(cluster);
  }
}

/** Advances time until `isDone`. Throws after a minute, because a test's timeout cannot end a synchronous loop. */
export function advanceUntil(cluster: Cluster, isDone: () => boolean): void {
  const end = cluster.nowMs + 60_000;
  while (!isDone()) {
    if (cluster.nowMs >= end) throw new Error("the condition never holds");
    advance(cluster, 5);
  }
}

/** Makes only this node time out, and delivers the resulting messages. */
export function campaign(cluster: Cluster, name: string): void {
  timeOut(cluster, name);
  settle(cluster);
}

/** Advances the clock to the node's election timeout, ticking only that node. */
export function timeOut(cluster: Cluster, name: string): void {
  const node = nodeOf(cluster, name);
  const { role } = node.state;
  for (let guard = 0; guard < 1000; guard += 1) {
    cluster.nowMs = Math.min(node.state.election.deadlineMs, cluster.nowMs + 50);
    const isDue = cluster.nowMs >= node.state.election.deadlineMs;
    turn(cluster, name, { kind: "tick" });
    if (isDue || node.state.role !== role) return;
  }
}

export function propose(cluster: Cluster, name: string, text: string, id = 0): Effects {
  return turn(cluster, name, { kind: "proposed", id, entry: "command", data: bytes(text) });
}

/** Requests a leadership transfer. Without `target`, the leader chooses one. */
export function transfer(cluster: Cluster, name: string, target?: string, id = 1): Effects {
  const to = target === undefined ? undefined : idOf(target);
  return turn(cluster, name, { kind: "transferRequested", id, target: to });
}

/** Crashes a node. The write in flight is either lost or completely persisted. */
export function crash(cluster: Cluster, name: string, isWritePersisted = false): void {
  const node = nodeOf(cluster, name);
  if (isWritePersisted && node.writing !== undefined) writeTo(node.disk, node.writing);
  node.writing = undefined;
  node.up = false;
}

export function restart(cluster: Cluster, name: string): void {
  const { disk } = nodeOf(cluster, name);
  startCore(cluster, name, { ...disk, bootCount: disk.bootCount + 1, entries: [...disk.entries] });
}

/** Cuts every link between the groups. A node that is in no group is isolated. */
export function partition(cluster: Cluster, ...groups: readonly string[][]): void {
  cluster.drop = ({ from, to }) =>
    !groups.some((group) => group.includes(nameOf(from)) && group.includes(nameOf(to)));
}

export function heal(cluster: Cluster): void {
  cluster.drop = undefined;
}

/** Delivers `message` as if `from` had sent it. */
export function receive(cluster: Cluster, to: string, from: string, message: Message): Effects {
  return turn(cluster, to, { kind: "received", from: idOf(from), message });
}
