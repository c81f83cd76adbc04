/**
 * A fake runtime that stores, reads and installs snapshots for in-memory cores.
 *
 * A snapshot has a length but no content. Installation copies entries from the sender's disk, which keeps
 * compacted entries in these tests.
 */
import {
  asIndex,
  asTerm,
  configurationAt,
  type Effects,
  type Message,
  type SnapshotHeader,
  termAt,
} from "@quorate/raft";
import { advance, type Cluster, nameOf, nodeOf, type QueuedMessage, settle, turn } from "./cluster.ts";
import { isKind } from "./views.ts";

export const contentBytes = 2_500;

/** Returns the header of a snapshot at `index`, by default the applied index. */
export function headerOf(
  cluster: Cluster,
  name: string,
  index: number = nodeOf(cluster, name).state.appliedIndex,
): SnapshotHeader {
  const { log } = nodeOf(cluster, name).state;
  const term = termAt(log, asIndex(index));
  if (term === undefined) throw new Error(`${name} has no entry ${index}`);
  return {
    lastIncluded: { index: asIndex(index), term },
    chain: 7,
    configuration: configurationAt(log, asIndex(index)),
    bytes: contentBytes,
    checksum: index,
  };
}

/** Reports a durable snapshot. `compactableTo` defaults to the snapshot's index. */
export function takeSnapshot(
  cluster: Cluster,
  name: string,
  more: { index?: number; compactableTo?: number } = {},
): Effects {
  const header = headerOf(cluster, name, more.index);
  const compactableTo = asIndex(more.compactableTo ?? header.lastIncluded.index);
  return turn(cluster, name, { kind: "snapshotTaken", header, compactableTo });
}

/** The bytes stored of each snapshot, and the pending work. */
export interface Runtime {
  readonly stored: Map<string, number>;
  readonly work: (() => void)[];
  /** Offsets of the chunks that were read. */
  readonly loads: number[];
  /** If false, the test performs the installations. */
  installs: boolean;
  /** How many more complete snapshots to treat as corrupt. */
  damaged: number;
}

export function withRuntime(cluster: Cluster): Runtime {
  const runtime: Runtime = { stored: new Map(), work: [], loads: [], installs: true, damaged: 0 };
  cluster.observe = (node) => {
    const name = nameOf(node.id);
    const { chunkLoads, chunks, install } = node.effects;
    for (const load of chunkLoads) {
      runtime.loads.push(load.offset);
      runtime.work.push(() =>
        turn(cluster, name, { kind: "chunkLoaded", load, data: new Uint8Array(load.bytes) }),
      );
    }
    for (const chunk of chunks) runtime.work.push(() => store(cluster, runtime, name, chunk));
    if (install !== undefined && runtime.installs) {
      runtime.work.push(() => void installed(cluster, name, install));
    }
  };
  return runtime;
}

function store(cluster: Cluster, runtime: Runtime, name: string, chunk: Effects["chunks"][number]): void {
  const { header, offset, data } = chunk.message;
  const key = `${name} ${header.lastIncluded.index}`;
  let here = runtime.stored.get(key) ?? 0;
  if (offset === here) here += data.length;
  const isComplete = here === header.bytes;
  if (isComplete && runtime.damaged > 0) {
    runtime.damaged -= 1;
    here = 0;
  }
  runtime.stored.set(key, here);
  turn(cluster, name, { kind: "chunkStored", chunk, offset: here });
  if (here === header.bytes) turn(cluster, name, { kind: "snapshotReceived", header });
}

/** Installs the snapshot on the node's disk and state machine, and notifies its core. */
export function installed(cluster: Cluster, name: string, header: SnapshotHeader): Effects {
  const node = nodeOf(cluster, name);
  const { index, term } = header.lastIncluded;
  const source = [...cluster.nodes.values()].find(
    ({ id, disk }) => id !== node.id && disk.entries[index - 1]?.term === term,
  );
  if (source === undefined) throw new Error(`no node has entry ${index} of term ${term}`);
  const rest = node.disk.entries[index - 1]?.term === term ? node.disk.entries.slice(index) : [];
  node.disk.entries = [...source.disk.entries.slice(0, index), ...rest];
  node.applied = node.disk.entries.slice(0, index);
  return turn(cluster, name, { kind: "snapshotInstalled", header });
}

/** Advances time while delivering messages and running the pending work. */
export function run(cluster: Cluster, runtime: Runtime, ms: number): void {
  const end = cluster.nowMs + ms;
  do {
    workAll(cluster, runtime);
    advance(cluster, 1, 1);
  } while (cluster.nowMs < end);
  workAll(cluster, runtime);
}

function workAll(cluster: Cluster, runtime: Runtime): void {
  settle(cluster);
  for (let work = runtime.work.shift(); work !== undefined; work = runtime.work.shift()) {
    work();
    settle(cluster);
  }
}

export function chunk(
  term: number,
  header: SnapshotHeader,
  more: Partial<{ epoch: number; offset: number; bytes: number }> = {},
): Extract<Message, { kind: "snapshotChunk" }> {
  const { epoch = 1, offset = 0, bytes = 0 } = more;
  const data = new Uint8Array(bytes);
  return { kind: "snapshotChunk", term: asTerm(term), epoch, header, offset, data };
}

/** Returns the offset and size of each snapshot chunk, including empty ones. */
export function chunksIn(
  envelopes: readonly Pick<QueuedMessage, "message">[],
): (readonly [offset: number, bytes: number])[] {
  return envelopes
    .map(({ message }) => message)
    .filter(isKind("snapshotChunk"))
    .map(({ offset, data }) => [offset, data.length]);
}
