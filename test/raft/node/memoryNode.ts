/** Runs complete nodes with in-memory ports and the real clock. */
import { type Clock, type Network, type Random, systemClock, systemRandom } from "@quorate/base";
import {
  type Entry,
  type LogStore,
  type NodeId,
  type RaftNode,
  type RaftOptions,
  type Snapshotting,
  type StateMachine,
  startNode,
} from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { createTransport } from "@quorate/transport/links";
import { peerVersions } from "../../../packages/transport/src/codec/hello.ts";

const maxClockStepMs = 10;
let lastRealMs = performance.now();
let elapsedMs = 0;

/** Follows real time but skips stalls of the process, so that a busy machine causes no election. */
export const clock: Clock = systemClock({
  monotonicMs() {
    const realMs = performance.now();
    elapsedMs += Math.min(realMs - lastRealMs, maxClockStepMs);
    lastRealMs = realMs;
    return elapsedMs;
  },
  uptimeMs: () => undefined,
  uptimeGranularityMs: 0,
});
export const random: Random = systemRandom();

export interface Running {
  readonly node: RaftNode<number>;
  /** The applied commands, in order. The result of each command is the length of this list. */
  readonly applied: string[];
  stop(): Promise<void>;
}

export function addressOf(name: string): string {
  return `ws://127.0.0.1:${7_000 + name.charCodeAt(0)}`;
}

/** Opens a new in-memory log store. */
export function openMemoryLog(name: string): Promise<LogStore> {
  const place = { batches: new MemoryBatchStore(), slots: new MemorySlotFile() };
  return openLog({ ...place, snapshots: new MemorySnapshotFiles(), nodeId: name as NodeId, random });
}

interface NodeKind {
  /** Id of the cluster that the node was added to. */
  readonly joins?: string;
  readonly options?: RaftOptions;
  /** Supported peer protocol versions. */
  readonly versions?: { readonly min: number; readonly max: number };
  /** Whether the state machine supports snapshots. */
  readonly snapshotting?: boolean;
}

/** Snapshots the applied commands as one JSON chunk. */
function saved(applied: string[]): Snapshotting {
  return {
    view() {
      const text = JSON.stringify(applied);
      return { chunks: () => [new TextEncoder().encode(text)] };
    },
    restore() {
      const decoder = new TextDecoder();
      let text = "";
      return {
        add(chunk) {
          text += decoder.decode(chunk, { stream: true });
        },
        finish() {
          applied.splice(0, applied.length, ...(JSON.parse(text) as string[]));
        },
      };
    },
  };
}

/** Starts a node whose state machine throws on the command "poison". */
export async function runNode(
  network: Network,
  log: LogStore,
  names: readonly string[],
  { joins, options = {}, versions = peerVersions, snapshotting = false }: NodeKind = {},
): Promise<Running> {
  const { nodeId } = log.identity;
  const transport = createTransport({ network, clock, random, versions });
  const listener = await network.listen(addressOf(nodeId), (hello) => transport.accept(hello));
  const applied: string[] = [];
  const machine: StateMachine<number> = {
    ...(snapshotting ? saved(applied) : {}),
    apply(entry: Entry): number {
      const text = new TextDecoder().decode(entry.data);
      if (text === "poison") throw new Error("poison command");
      if (entry.kind === "command") applied.push(text);
      return applied.length;
    },
  };
  const node = startNode({
    nodeId,
    peers: Object.fromEntries(names.map((peer) => [peer, addressOf(peer)])),
    ...(joins === undefined ? {} : { joins }),
    address: addressOf(nodeId),
    log,
    transport,
    machine,
    clock,
    random,
    options,
  });
  const stop = async (): Promise<void> => {
    await node.close();
    await listener.close();
  };
  return { node, applied, stop };
}

/** Returns a function that polls `probe` until it returns a value or the deadline passes. */
export function untilWithin(deadlineMs: number): <T>(what: string, probe: () => T | undefined) => Promise<T> {
  return async (what, probe) => {
    const end = clock.nowMs() + deadlineMs;
    for (;;) {
      const found = probe();
      if (found !== undefined) return found;
      if (clock.nowMs() > end) throw new Error(`Timed out after ${deadlineMs} ms waiting for: ${what}`);
      await new Promise((resolve) => clock.after(5, () => resolve(undefined)));
    }
  };
}
