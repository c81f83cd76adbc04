/** A Raft node without peers. It commits proposals immediately, unless a test delays or fails them. */

import { Histogram, type Latencies, QuorateError, Scheduler } from "@quorate/base";
import type { CommandResult } from "@quorate/protocol";
import {
  type Applied,
  asIndex,
  asTerm,
  type ChangeOptions,
  type Configuration,
  type ConfigurationAt,
  type ConfigurationChange,
  type Index,
  type LocalStatus,
  type LowDisk,
  type NodeEvent,
  type NodeId,
  type QuorumTime,
  type RaftNode,
  type ReadPoint,
  type StateMachine,
  type TransferOptions,
  type TransferResult,
  votersOnly,
} from "@quorate/raft";
import { member } from "../../transport/harness.ts";

export class FakeRaftNode implements RaftNode<CommandResult> {
  readonly member = member("a");
  readonly closed: Promise<void> = new Promise(() => {});
  /** The scheduler's clock does not advance, so a turn ends after a fixed number of steps. */
  scheduler: Scheduler = new Scheduler({ nowMs: () => 0, defer: (fn) => void setImmediate(fn) }, (error) => {
    throw error;
  });
  readonly proposed: Uint8Array[] = [];
  reads = 0;
  hasCaughtUp = true;
  isCurrent = true;
  readonly hasRecentRead = true;
  firstVersion = 1;
  readonly admitted: Promise<void> = Promise.resolve();
  /** Return a promise to delay or fail the proposal. */
  onPropose: () => Promise<void> | undefined = () => undefined;
  onRead: () => Promise<void> | undefined = () => undefined;
  onChange: () => Promise<void> | undefined = () => undefined;
  readonly changes: {
    readonly changes: readonly ConfigurationChange[];
    readonly ifIndex: Index | undefined;
  }[] = [];
  configuration: Configuration | undefined;
  leaderAddress: string | undefined;
  candidateAddress: string | undefined;
  readonly #machine: StateMachine<CommandResult>;
  readonly #listeners = new Set<(event: NodeEvent) => void>();
  #nextRead: Promise<ReadPoint> | undefined;
  #index = 0;
  #term = 1;
  #leads = true;

  constructor(machine: StateMachine<CommandResult>) {
    this.#machine = machine;
  }

  get listeners(): number {
    return this.#listeners.size;
  }

  async propose(data: Uint8Array): Promise<Applied<CommandResult>> {
    this.proposed.push(data);
    const term = asTerm(this.#term);
    if (!this.#leads) throw new QuorateError("NOT_LEADER", "This node does not lead.", { retryable: true });
    await this.onPropose();
    return this.commit(data, term);
  }

  commit(data: Uint8Array, term = asTerm(this.#term)): Applied<CommandResult> {
    this.#index += 1;
    const index = asIndex(this.#index);
    return { index, term, result: this.#machine.apply({ index, term, kind: "command", data }) };
  }

  /** Calls before the next microtask share one promise. */
  readMembers(): Promise<unknown> {
    return this.readIndex();
  }

  readIndex(): Promise<ReadPoint> {
    this.#nextRead ??= this.#read();
    return this.#nextRead;
  }

  async #read(): Promise<ReadPoint> {
    this.reads += 1;
    const term = asTerm(this.#term);
    const asLeader = this.#leads;
    await undefined;
    this.#nextRead = undefined;
    await this.onRead();
    return { index: asIndex(this.#index), term, asLeader };
  }

  async transferLeadership({ target = "b" }: TransferOptions = {}): Promise<TransferResult> {
    if (!this.#leads) throw new QuorateError("NOT_LEADER", "This node does not lead.", { retryable: true });
    this.startTerm(this.#term + 1, false);
    return { leader: target as NodeId, term: asTerm(this.#term) };
  }

  snapshot(): never {
    throw new Error("The store never requests a snapshot.");
  }

  retire(): Promise<void> {
    return Promise.resolve();
  }

  /** Starts a new term as leader or follower. */
  startTerm(term: number, leads: boolean): void {
    this.#term = term;
    this.#leads = leads;
    const event: NodeEvent = {
      kind: "roleChanged",
      role: leads ? "leader" : "follower",
      term: asTerm(term),
      leader: leads ? this.member : undefined,
    };
    for (const listener of this.#listeners) listener(event);
  }

  setCurrent(isCurrent: boolean): void {
    this.isCurrent = isCurrent;
    for (const listener of this.#listeners) listener({ kind: "currentChanged", isCurrent });
  }

  async changeMembers(
    changes: readonly ConfigurationChange[],
    { ifIndex }: ChangeOptions = {},
  ): Promise<ConfigurationAt> {
    this.changes.push({ changes, ifIndex });
    await this.onChange();
    return { index: asIndex(this.#index), configuration: this.configuration ?? votersOnly([]) };
  }

  lowDisks(): readonly LowDisk[] {
    return [];
  }

  markUsed(): void {}

  holdReadsWhile(): () => void {
    return () => {};
  }

  quorumTime(): QuorumTime {
    return { earliestMs: 0, latestMs: 1 };
  }

  logWrites(): Latencies {
    return new Histogram().read();
  }

  status(): LocalStatus {
    return {
      member: this.member,
      notReadyReason: this.#leads ? undefined : "noLeader",
      standing: "voter",
      discovered: [],
      initialVoters: 1,
      clusterId: "0123456789abcdef0123456789abcdef",
      role: this.#leads ? "leader" : "follower",
      term: asTerm(this.#term),
      leader: this.#leads ? this.member : undefined,
      leaderAddress: this.leaderAddress,
      candidateAddress: this.candidateAddress,
      commitIndex: asIndex(this.#index),
      appliedIndex: asIndex(this.#index),
      lastIndex: asIndex(this.#index),
      durableIndex: asIndex(this.#index),
      compactedIndex: asIndex(0),
      snapshot: undefined,
      configuration: this.configuration,
      configurationIndex: asIndex(this.#index),
      removedAt: undefined,
      recoveryTarget: undefined,
      bootCount: 1,
      disk: undefined,
      peers: [],
      warnings: [],
    };
  }

  observe(listener: (event: NodeEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

/** A promise that is settled from outside. */
export class Gate {
  open!: () => void;
  fail!: (error: Error) => void;
  readonly promise: Promise<void> = new Promise((resolve, reject) => {
    this.open = resolve;
    this.fail = reject;
  });
}
