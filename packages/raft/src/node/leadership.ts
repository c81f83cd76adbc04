/**
 * Transfers leadership in three cases: a caller requests it, another voter is preferred, or the node shuts down.
 * Because of the transfer at shutdown, a planned restart delays writes by a few milliseconds instead of an election
 * timeout.
 */

import { type Clock, invalidArgument, QuorateError, Timer } from "@quorate/base";
import { configurationOf, isVoter, type MemberId, nodeIdOf, type RaftState } from "../core/index.ts";
import type { FeatureVersions } from "../ports/index.ts";
import type { CoreDriver } from "./driver/coreDriver.ts";
import type { Waiters } from "./driver/waiters.ts";
import { type Features, fitness } from "./features.ts";
import type { NodeEvent, TransferOptions, TransferResult } from "./raftNode.ts";

export interface LeadershipPorts {
  /** Returns the driver, or an error if the node is not accepting requests. */
  driver(): CoreDriver<unknown> | QuorateError;
  readonly waiters: Waiters<unknown>;
  readonly clock: Clock;
  readonly electionTimeoutMaxMs: number;
  readonly priority: number;
  /** Returns the peer's priority, or undefined if it is not connected. */
  priorityOf(peer: MemberId): number | undefined;
  readonly features: Features | undefined;
  featuresOf(peer: MemberId): FeatureVersions | undefined;
  observe(listener: (event: NodeEvent) => void): () => void;
}

export class LeadershipTransfer {
  readonly #ports: LeadershipPorts;
  readonly #priorityTransfer: PriorityTransfer;
  #retiring: Promise<void> | undefined;

  constructor(ports: LeadershipPorts) {
    this.#ports = ports;
    this.#priorityTransfer = new PriorityTransfer({
      clock: ports.clock,
      priority: ports.priority,
      priorityOf: (peer) => ports.priorityOf(peer),
      fitnessOf: (voter, state) => this.#fitnessOf(voter, state),
      state: () => this.#stateOf(ports.driver()),
      transfer: (target) => this.transfer({ target: nodeIdOf(target) }),
    });
  }

  #fitnessOf(voter: MemberId, { log, options }: RaftState): number {
    const { features, featuresOf, priorityOf } = this.#ports;
    if (features === undefined) return 0;
    const own = features.offered();
    return fitness(voter, configurationOf(log), features.used(), (id) => {
      if (id === options.self) return own;
      return priorityOf(id) === undefined ? undefined : featuresOf(id);
    });
  }

  #stateOf(driver: CoreDriver<unknown> | QuorateError): RaftState | undefined {
    return driver instanceof QuorateError || this.#retiring !== undefined ? undefined : driver.state;
  }

  async transfer({ target, signal }: TransferOptions): Promise<TransferResult> {
    const driver = this.#ports.driver();
    if (driver instanceof QuorateError) throw driver;
    const member = target === undefined ? undefined : voterNamed(driver.state, target);
    await this.#ports.waiters.transfer(signal, (id) =>
      driver.push({ kind: "transferRequested", id, target: member }),
    );
    const result = await this.#successor(driver.state);
    const own = nodeIdOf(driver.state.options.self);
    if (target === undefined ? result.leader !== own : result.leader === target) return result;
    const message = `The target did not take over. ${result.leader} won the election instead.`;
    throw new QuorateError("TRANSFER_FAILED", message, { outcome: "unknown", retryable: true });
  }

  /** Gives up leadership before shutdown. Idempotent. Resolves even if no node takes over. */
  retire(): Promise<void> {
    this.#retiring ??= this.#retire();
    return this.#retiring;
  }

  /** Makes at most one attempt per voter, within one election timeout in total. */
  async #retire(): Promise<void> {
    const { clock, electionTimeoutMaxMs } = this.#ports;
    const driver = this.#ports.driver();
    if (driver instanceof QuorateError) return;
    const limit = new AbortController();
    const cancel = clock.after(electionTimeoutMaxMs, () => limit.abort());
    const { length } = configurationOf(driver.state.log).voters;
    for (let tries = 0; tries < length && this.#hasSuccessor(driver.state); tries += 1) {
      if (limit.signal.aborted) break;
      try {
        await this.transfer({ signal: limit.signal });
        await this.#waitUntilServing(driver, limit.signal);
      } catch (error) {
        // If no transfer succeeds, the other voters elect a leader after this node stops.
        if (!(error instanceof QuorateError)) throw error;
      }
    }
    cancel();
  }

  /**
   * Waits for a linearizable read, which succeeds only after the new leader has committed an entry. Until then, this
   * node may be needed for the quorum and to redirect clients.
   */
  async #waitUntilServing(driver: CoreDriver<unknown>, signal: AbortSignal): Promise<void> {
    await driver.probeRead(signal);
  }

  #hasSuccessor({ role, log }: RaftState): boolean {
    if (role !== "leader") return false;
    return configurationOf(log).voters.some(({ id }) => this.#ports.priorityOf(id) !== undefined);
  }

  /** Waits until the new leader is known, which normally takes milliseconds. */
  #successor(state: RaftState): Promise<TransferResult> {
    const { clock, electionTimeoutMaxMs, observe } = this.#ports;
    return new Promise((resolve, reject) => {
      const check = (): void => {
        const { leader, currentTerm: term } = state;
        if (leader === undefined) return;
        end();
        resolve({ leader: nodeIdOf(leader), term });
      };
      const end = (): void => {
        cancel();
        stopObserving();
      };
      const stopObserving = observe((event) => {
        if (event.kind === "roleChanged") check();
      });
      const cancel = clock.after(electionTimeoutMaxMs, () => {
        end();
        const message = "This node stepped down, but the new leader is not known yet.";
        // Not retryable: a second request would take leadership away from the successor.
        reject(new QuorateError("TRANSFER_FAILED", message, { outcome: "unknown" }));
      });
      check();
    });
  }

  /**
   * Rejects the writes that waited for a transfer, as soon as their clients can be redirected. The redirect goes to the
   * new leader, or to the candidate that this node voted for. The writes wait for at most one election timeout.
   */
  roleChanged(leader: MemberId | undefined): void {
    const { clock, electionTimeoutMaxMs, waiters } = this.#ports;
    const isNamed = leader !== undefined || this.#hasVotedForAnother();
    if (isNamed) waiters.successorKnown();
    else if (waiters.awaitsSuccessor) clock.after(electionTimeoutMaxMs, () => waiters.successorKnown());
    this.#priorityTransfer.check();
  }

  #hasVotedForAnother(): boolean {
    const driver = this.#ports.driver();
    if (driver instanceof QuorateError) return false;
    const { vote, options } = driver.state;
    return vote !== undefined && vote !== options.self;
  }

  peersChanged(): void {
    this.#priorityTransfer.check();
  }

  stop(): void {
    this.#priorityTransfer.stop();
  }
}

function voterNamed(state: RaftState, target: string): MemberId {
  const { voters } = configurationOf(state.log);
  const found = voters.find(({ id }) => nodeIdOf(id) === target);
  if (found !== undefined) return found.id;
  const names = voters.map(({ id }) => nodeIdOf(id)).join(", ");
  throw invalidArgument(`${target} is not a voter of this cluster. The voters are ${names}.`);
}

// Leader priorities: a leader transfers leadership to a reachable, up-to-date voter with a higher priority. The
// features that the voters can run (see `fitness`) take precedence over their priorities.
//
// Elections ignore priorities, so a preferred node that is down causes no delay. If a preferred node keeps
// losing leadership, the delay between transfers increases.

export interface PriorityPorts {
  readonly clock: Clock;
  /** This node's priority. */
  readonly priority: number;
  /** Returns the peer's priority, or undefined if it is not connected. */
  priorityOf(peer: MemberId): number | undefined;
  fitnessOf(voter: MemberId, state: RaftState): number;
  /** Returns undefined unless the core is running. */
  state(): RaftState | undefined;
  transfer(target: MemberId): Promise<unknown>;
}

/**
 * The delay before the first priority transfer. It gives a new leader time to start serving, and gives a restarted node
 * time to read its clients' requests.
 */
const firstWaitMs = 2_000;
const longestWaitMs = 300_000;
/** A transfer to a fitter voter waits for a fraction of the delay, because commands cannot be served until then. */
const urgentWaitFraction = 1 / 16;
const longestUrgentWaitMs = 2_000;
/** The back-off resets after this long without a priority transfer. */
const backoffResetMs = 900_000;
/** The maximum number of entries by which a target may lag. Writes are blocked while the target catches up. */
const maxLag = 1_024;

export class PriorityTransfer {
  readonly #ports: PriorityPorts;
  #waitMs = firstWaitMs;
  #handedOverMs = -Infinity;
  /** The target of the last transfer. The back-off resets when that node is no longer a voter. */
  #lastTarget: MemberId | undefined;
  readonly #wait: Timer;
  #isWaitUrgent = false;

  constructor(ports: PriorityPorts) {
    this.#ports = ports;
    this.#wait = new Timer(ports.clock);
  }

  /**
   * Called after a change of the role, the connections or the membership, because a preferred voter may be available
   * now.
   */
  check(): void {
    if (!this.#leads()) {
      this.stop();
      return;
    }
    this.#resetObsoleteBackoff();
    const [best] = this.#preferred();
    if (best === undefined) return;
    const isUrgent = best.fitter > 0;
    if (isUrgent !== this.#isWaitUrgent) this.stop();
    if (this.#wait.isSet) return;
    this.#isWaitUrgent = isUrgent;
    const { clock } = this.#ports;
    if (clock.nowMs() - this.#handedOverMs >= backoffResetMs) this.#waitMs = firstWaitMs;
    const urgentMs = Math.min(this.#waitMs * urgentWaitFraction, longestUrgentWaitMs);
    this.#wait.set(isUrgent ? urgentMs : this.#waitMs, () => void this.#tryTransfer());
  }

  stop(): void {
    this.#wait.clear();
  }

  #resetObsoleteBackoff(): void {
    const state = this.#ports.state();
    if (state === undefined || this.#lastTarget === undefined) return;
    if (isVoter(configurationOf(state.log), this.#lastTarget)) return;
    this.#lastTarget = undefined;
    this.#waitMs = firstWaitMs;
    this.stop();
  }

  async #tryTransfer(): Promise<void> {
    const target = this.#target();
    if (target !== undefined) {
      this.#waitMs = Math.min(this.#waitMs * 2, longestWaitMs);
      this.#lastTarget = target;
      this.#handedOverMs = this.#ports.clock.nowMs();
      try {
        await this.#ports.transfer(target);
      } catch (error) {
        // A failed transfer is retried after the back-off.
        if (!(error instanceof QuorateError)) throw error;
      }
    }
    this.check();
  }

  #leads(): boolean {
    return this.#ports.state()?.role === "leader";
  }

  /**
   * Returns the connected voters that are fitter than this node, or equally fit with a higher priority. The best voter
   * is first. Equal voters are in the same order as in the configuration.
   */
  #preferred(): readonly { readonly id: MemberId; readonly fitter: number }[] {
    const state = this.#ports.state();
    if (state === undefined) return [];
    const { priority, priorityOf, fitnessOf } = this.#ports;
    const { self } = state.options;
    const own = fitnessOf(self, state);
    return configurationOf(state.log)
      .voters.filter(({ id }) => id !== self)
      .map(({ id }) => ({ id, fitter: fitnessOf(id, state) - own, theirs: priorityOf(id) ?? 0 }))
      .filter(({ fitter, theirs }) => fitter > 0 || (fitter === 0 && theirs > priority))
      .sort((one, other) => other.fitter - one.fitter || other.theirs - one.theirs);
  }

  #target(): MemberId | undefined {
    const state = this.#ports.state();
    const { leaderState } = state ?? {};
    if (state === undefined || leaderState === undefined || leaderState.transfer !== undefined) {
      return undefined;
    }
    return this.#preferred().find(({ id }) => {
      const peer = leaderState.peers.get(id);
      if (peer === undefined || state.log.lastIndex - peer.match > maxLag) return false;
      return state.nowMs - peer.lastContactMs < state.options.electionTimeoutMinMs;
    })?.id;
  }
}
