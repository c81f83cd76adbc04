/** The state of one run of the read explorer. */
import type {
  Configuration,
  Entry,
  Event,
  MemberId,
  Persist,
  RaftState,
  SnapshotHeader,
} from "@quorate/raft";
import type { DeterministicRandom } from "@quorate/sim-cluster/random";
import type { Disk, QueuedMessage } from "../../raft/core/harness/cluster.ts";

/** The cases that the runs must reach, because the checks would otherwise pass without testing them. */
export const probes = [
  "read at a leader",
  "read at a follower",
  "request to a deposed leader",
  "request to a deposed leader in a joint configuration",
  "request to a deposed leader that is no voter",
  "committed joint configuration",
  "restart from a snapshot",
  "lost log tail",
  "wipe",
  "snapshot installation",
] as const;
export type Probe = (typeof probes)[number];

/** Each run draws its own probabilities, so that some runs lack a fault that would hide a bug (swarm testing). */
export function drawProbabilities({ pick }: DeterministicRandom) {
  return {
    // For each message
    duplicate: pick([0, 0.03, 0.2]),
    drop: pick([0, 0, 0.05]),
    reorder: pick([0, 0.1, 0.7]),
    // For each event
    longerTurn: pick([0, 0.3]),
    // For each episode
    stalledDisk: pick([0, 0, 0.3]),
    mutedNode: pick([0, 0.2]),
    split: pick([0, 0.2, 0.5]),
    change: pick([0, 0.3, 0.6]),
    snapshot: pick([0, 0, 0.3]),
    crash: pick([0, 0.03, 0.15]),
    crashInNewTerm: pick([0, 0.03, 0.15]),
    // For each crash
    lostTail: pick([0, 0, 0.3]),
    wipe: pick([0, 0, 0.15]),
  } as const;
}

export interface DataDirectory extends Disk {
  readonly id: MemberId;
  snapshot: SnapshotHeader | undefined;
  /** A restarted core does not see the entries up to this index. They stay in `entries`, to keep the positions. */
  compactedIndex: number;
}

/** A restart replaces all fields. */
export interface Node {
  readonly disk: DataDirectory;
  readonly state: RaftState;
  /** The node's own clock. It stands still unless an episode advances it, so a deposed leader need never notice. */
  nowMs: number;
  /** True if the core has handled events whose effects were not taken yet. */
  isInTurn: boolean;
  writing: Persist | undefined;
  /** The other disk operations in flight, oldest first. */
  readonly work: (() => void)[];
  /** The commit index up to which the node was compared with the others. */
  checkedIndex: number;
  /** For each pending read, the highest commit index that any node had reported when the read began. */
  readonly reads: Map<number, number>;
}

export interface Run {
  readonly random: DeterministicRandom;
  readonly probabilities: ReturnType<typeof drawProbabilities>;
  readonly bootstrap: Configuration;
  readonly nodes: Node[];
  /** Sent and not yet delivered, oldest first. A message outlives a restart of its sender or receiver. */
  queue: QueuedMessage[];
  /** Duplicates that return to the queue when a later read begins. */
  readonly delayed: QueuedMessage[];
  /** The id of the last request. */
  lastId: number;
  /** The entries that any node has reported as committed. */
  readonly committed: Entry[];
  /** The leader of each term. */
  readonly leaders: Map<number, MemberId>;
  readonly history: (readonly [MemberId, Event | "restart"])[];
  readonly reach: (probe: Probe) => void;
}
