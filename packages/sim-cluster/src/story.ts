/**
 * Condenses a run to its faults, phases, changes of leaders and lease holders, and what its clients saw. `quorate sim`
 * prints the lines of the safety phase, and the viewer lists all of them.
 */
import {
  configurationOf,
  type Event,
  isVoter,
  lastTerm,
  type MemberId,
  nodeIdOf,
  type PeerMessage,
  type PreVoteRequest,
  type RaftState,
  stalledMs,
  type VoteRequest,
} from "@quorate/raft";
import type { SimulatedCluster } from "./cluster/cluster.ts";
import type { World } from "./environment/world.ts";
import type { IntervalKind, Outcome, RecordedFault, RecordedLine } from "./viewer/browser/recording.ts";

interface StoryLine extends RecordedLine {
  text: string;
  /**
   * The reads and writes of the safety phase that ended between this line and the next. The key is the node whose own
   * client made them, or `remote` for the clients on other hosts.
   */
  readonly calls: Record<string, { succeeded: number; ended: number }>;
}

/** The votes that were refused for one reason, without a long break. They share a line. */
interface Refusals {
  readonly line: StoryLine;
  readonly candidates: Set<string>;
  readonly voters: Set<string>;
  count: number;
  lastMs: number;
}

/** An ordinary election takes less. */
const minOutageMs = 1_000;

/** The recorder passes on the events of a run. See `RunObserver`. */
export class Narrator {
  readonly lines: StoryLine[] = [];
  /** The longest time of the safety phase in which no call succeeded, or 0 if that was less than `minOutageMs`. */
  outageMs = 0;
  readonly #world: World;
  readonly #nodes: readonly string[];
  readonly #roles = new Map<string, Pick<RaftState, "role" | "currentTerm">>();
  /** The lines of the nodes that are down. Each gets its duration when the node starts again. */
  readonly #downs = new Map<string, StoryLine>();
  /** Why a voter would refuse the last request of a candidate. Its response may have to wait for the disk. */
  readonly #reasons = new Map<string, string>();
  readonly #refusals = new Map<string, Refusals>();
  #electionTimeoutMs = 0;
  /** The start of the first call since the last success. */
  #waitingSinceMs: number | undefined;
  #isSafetyPhase = true;

  constructor({ cluster, world }: { readonly cluster: SimulatedCluster; readonly world: World }) {
    this.#world = world;
    this.#nodes = cluster.hosts.map(({ name }) => name);
    this.told("raft", "the nodes start");
  }

  told(kind: RecordedLine["kind"], text: string): StoryLine {
    if (kind === "phase" && this.#isSafetyPhase) {
      this.#endWait();
      this.#isSafetyPhase = false;
      this.#refusals.clear();
    }
    const line = { atMs: this.#nowMs, kind, text, calls: {} };
    this.lines.push(line);
    return line;
  }

  /** A crash may come later than its fault or never, so the story has the times at which nodes are down instead. */
  faulted({ label, message }: Omit<RecordedFault, "atMs">): void {
    if (!/^crash\w*( n\d+)?$/.test(label)) this.told("fault", message);
  }

  began(kind: IntervalKind, node: string): void {
    if (kind !== "down") return;
    this.#roles.delete(node);
    this.#downs.set(node, this.told("fault", `${node} is down`));
  }

  ended(kind: IntervalKind, node: string): void {
    const line = this.#downs.get(node);
    if (kind !== "down" || line === undefined) return;
    line.text += ` for ${Math.round(this.#nowMs - line.atMs)} ms`;
    this.#downs.delete(node);
  }

  stepped(node: string, state: RaftState, event?: Event): void {
    const { role, currentTerm } = state;
    const before = this.#roles.get(node);
    if (role !== before?.role) {
      this.#roles.set(node, { role, currentTerm });
      if (role === "leader") this.told("raft", `${node} is elected in Raft term ${currentTerm}`);
      if (before?.role === "leader") {
        this.told("raft", `${node} steps down: ${stepDownReason(state, before.currentTerm)}`);
      }
    }
    if (event?.kind !== "received") return;
    const { from, message } = event;
    if (message.kind !== "preVoteRequest" && message.kind !== "voteRequest") return;
    this.#reasons.set(`${node} ${nodeIdOf(from)}`, refusalReason(state, from, message));
    this.#electionTimeoutMs = state.options.electionTimeoutMaxMs;
  }

  sent(from: MemberId, to: MemberId, message: PeerMessage): void {
    if ((message.kind !== "preVoteResponse" && message.kind !== "voteResponse") || message.granted) return;
    const candidate = nodeIdOf(to);
    const reason = this.#reasons.get(`${nodeIdOf(from)} ${candidate}`);
    const role = this.#roles.get(candidate)?.role;
    // A healed path delivers requests that are long obsolete. The steps of a second cluster are not observed.
    if ((role !== "candidate" && role !== "preCandidate") || reason === undefined) return;
    let refusals = this.#refusals.get(reason);
    if (refusals === undefined || !this.#continues(refusals, candidate)) {
      refusals = {
        line: this.told("raft", ""),
        candidates: new Set(),
        voters: new Set(),
        count: 0,
        lastMs: 0,
      };
      this.#refusals.set(reason, refusals);
    }
    refusals.count += 1;
    refusals.lastMs = this.#nowMs;
    const { line, count } = refusals;
    const voters = [...refusals.voters.add(nodeIdOf(from))].sort().join(" ");
    const candidates = [...refusals.candidates.add(candidate)].sort().join(" ");
    const forMs = Math.round(this.#nowMs - line.atMs);
    const times = forMs > this.#electionTimeoutMs ? ` (${count} times in ${forMs} ms)` : "";
    line.text = `votes for ${candidates} are refused by ${voters}: ${reason}${times}`;
  }

  operated(client: string): (outcome: Outcome) => void {
    const place = this.#nodes.includes(client) ? client : "remote";
    this.#waitingSinceMs ??= this.#nowMs;
    return (outcome) => {
      if (!this.#isSafetyPhase) return;
      if (outcome === "ok") this.#endWait();
      const { calls } = this.lines.at(-1) as StoryLine;
      calls[place] ??= { succeeded: 0, ended: 0 };
      calls[place].ended += 1;
      if (outcome === "ok") calls[place].succeeded += 1;
    };
  }

  /** After a fault or a healing, a new candidate has another cause, so it gets its own line. */
  #continues({ candidates, lastMs, line }: Refusals, candidate: string): boolean {
    if (this.#nowMs - lastMs > 3 * this.#electionTimeoutMs) return false;
    return (
      candidates.has(candidate) ||
      this.lines.findLast((each) => each === line || each.kind === "fault") === line
    );
  }

  #endWait(): void {
    const waitedMs = Math.round(this.#nowMs - (this.#waitingSinceMs ?? this.#nowMs));
    this.#waitingSinceMs = undefined;
    if (waitedMs < minOutageMs) return;
    this.outageMs = Math.max(this.outageMs, waitedMs);
    this.told("client", `outage: no read or write has succeeded in the last ${waitedMs} ms`);
  }

  get #nowMs(): number {
    return this.#world.scheduler.nowMs;
  }
}

function stepDownReason({ currentTerm, disk, log, nowMs, options }: RaftState, ledTerm: number): string {
  if (currentTerm > ledTerm) return `it has learned of Raft term ${currentTerm}`;
  if (!isVoter(configurationOf(log), options.self)) return "it is no longer a voter";
  return stalledMs(disk, nowMs) >= options.diskStallMs ? "its disk has stalled" : "it hears from no quorum";
}

/** Follows the order of the voter's own checks. */
function refusalReason(voter: RaftState, candidate: MemberId, request: PreVoteRequest | VoteRequest): string {
  const { election, leader, log, nowMs, options } = voter;
  const isLeaderLive =
    leader === options.self || nowMs - election.leaderContactMs < options.electionTimeoutMinMs;
  if (leader !== undefined && leader !== candidate && isLeaderLive) return "the voter hears from a leader";
  if (voter.recoveryTarget !== undefined) return "the voter is recovering";
  const lead = request.lastTerm - lastTerm(log) || request.lastIndex - log.lastIndex;
  return lead < 0
    ? "the candidate's log is behind"
    : "the voter has already voted, or is in a later Raft term";
}
