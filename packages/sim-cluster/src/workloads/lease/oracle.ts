/**
 * Tracks the leases that clients consider valid, and compares them with the log and with each other.
 *
 * Two clients must never hold the same lease at the same time, and a grant must not end in the log before its holder's
 * deadline. These two rules do not apply after a forced break, if the holder's clock is slow or a leader's is fast, or
 * to a disconnected client that has chosen `failureDetector: "connection"`. Fencing is always checked.
 */

import { QuorateError } from "@quorate/base";
import type { Lease } from "@quorate/client";
import type { Acquisition, LeaseState, StoreState } from "@quorate/kv/machine";
import type { Command, CommandResult, LeaseRef } from "@quorate/protocol";
import type { SimulatedProcess } from "../../environment/process.ts";
import type { History } from "../../invariants/history.ts";
import type { NodeClocks } from "../nodeClocks.ts";
import type { LoggedCommand } from "../referenceStore.ts";

/** An acquired lease and its holder. */
export interface Held {
  readonly name: string;
  readonly process: SimulatedProcess;
  readonly lease: Lease;
  readonly ttlMs: number;
  /** Returns the time at which the process last sent a frame, on the process's own clock. */
  readonly sentMs: () => number;
}

/** The last observed state of a held lease, on the holder's clock. */
interface TrackedLease extends Held {
  deadlineMs: number;
  /**
   * `bootMs` minus `nowMs` when the lease was acquired. If the difference is larger later, the machine has been
   * suspended since then.
   */
  readonly sleptMs: number;
  /**
   * The time at which the oracle first saw that the deadline had passed but the signal had not aborted. Pausing the
   * holder's process resets this field.
   */
  silentSinceMs: number | undefined;
}

/**
 * How long after the deadline a lease's signal may abort. Some delay is allowed because a resumed process may handle
 * other events before the lease's timer.
 */
const signalWithinMs = 5;

export const leaseNames = ["x", "y"] as const;

/** The probe to record when a waiter is granted a lease, indexed by the kind of command that freed the lease. */
const passedOn: Partial<Record<Command["kind"], string>> = {
  releaseLease: "lease passed on by a release",
  loseLease: "lease passed on by a holder that lost it",
  cancelAcquire: "lease passed on by a cancel",
  closeSession: "lease passed on by a session that was closed",
  expireSessions: "lease passed on by an expiry",
  endDeadSessions: "lease passed on by a failure detector",
  breakLease: "lease passed on by a break",
  leasesDue: "lease passed on by a timer of the leader",
};

export class LeaseOracle {
  /** The holders that have chosen `failureDetector: "connection"`. */
  readonly mayOverlap: Set<string> = new Set();
  readonly #history: History;
  readonly #clocks: NodeClocks;
  /** The state of each lease after the previous command. */
  readonly #known = new Map<string, LeaseState>();
  readonly #forced = new Set<number>();
  #leases: TrackedLease[] = [];

  constructor(history: History, clocks: NodeClocks) {
    this.#history = history;
    this.#clocks = clocks;
  }

  /** `store` is the state after the command. */
  applied({ command, result, leases }: LoggedCommand, store: StoreState): void {
    const [compare] = command.kind === "transaction" ? command.compares : [];
    const fence = "fence" in command ? command.fence : compare?.kind === "holds" ? compare.lease : undefined;
    if (fence !== undefined && leaseNames.some((name) => name === fence.name)) {
      this.#wroteFenced(fence, result);
    }
    probeCommand(this.#history, command, result);
    for (const name of leaseNames) {
      const now = store.leases.get(name);
      if (now === undefined || !leases.has(name)) continue;
      const before = this.#known.get(name);
      this.#known.set(name, now);
      this.#changed(name, before, now, command);
    }
  }

  /** Called when a client has acquired a lease. */
  acquired(held: Held): void {
    const { lease, process } = held;
    const { clock } = process;
    const deadlineMs = clock.bootMs() + lease.remainingMs();
    const sleptMs = clock.bootMs() - clock.nowMs();
    this.#leases.push({ ...held, deadlineMs, sleptMs, silentSinceMs: undefined });
    for (const name of lease.names) {
      const effective = this.#known.get(name)?.grants[0]?.term;
      if (effective !== lease.term) this.#endedUnder(held, name, `term ${effective ?? "none"} is in force`);
    }
    this.afterEvent();
  }

  /** Verifies `lease.check()`, which a holder should call before each write. */
  verifyCheck(lease: Lease): void {
    const leftMs = lease.remainingMs();
    const remainingMs = passes(lease);
    this.#history.require(
      remainingMs <= leftMs,
      "lease deadline",
      () => `check() reports ${remainingMs} ms remaining, but only ${leftMs} ms remain`,
    );
  }

  /**
   * Checks the held leases after each event. No check is needed between events, because a lease becomes valid only
   * during an event.
   */
  afterEvent(): void {
    if (this.#leases.length === 0) return;
    this.#leases = this.#leases.filter(
      ({ lease, process }) => process.isAlive && lease.status !== "lost" && lease.status !== "released",
    );
    for (const tracked of this.#leases) this.#checkDeadline(tracked);
    if (this.#leases.length > 1) for (const name of leaseNames) this.#checkExclusion(name);
  }

  #checkDeadline(tracked: TrackedLease): void {
    const { lease, process } = tracked;
    const nowMs = process.clock.bootMs();
    const remainingMs = lease.remainingMs();
    if (remainingMs === 0) {
      this.#checkSignal(tracked);
      return;
    }
    tracked.silentSinceMs = undefined;
    this.#history.require(
      nowMs + remainingMs <= tracked.sentMs() + tracked.ttlMs,
      "lease deadline",
      () =>
        `${describeHolder(tracked)} for another ${remainingMs} ms, so its deadline is more than one TTL after its last message`,
    );
    this.#history.require(
      nowMs <= tracked.deadlineMs,
      "lease deadline",
      () => `${describeHolder(tracked)} again, ${nowMs - tracked.deadlineMs} ms after its deadline`,
    );
    tracked.deadlineMs = nowMs + remainingMs;
  }

  /**
   * Checks that the signal aborts on time. Skips the check if the holder is paused or its machine has been suspended,
   * because its timers are then late and only `lease.check()` is reliable.
   */
  #checkSignal(tracked: TrackedLease): void {
    const { process } = tracked;
    const { clock } = process;
    const { nowMs } = this.#history.scheduler;
    if (process.isPaused || clock.bootMs() - clock.nowMs() > tracked.sleptMs) {
      tracked.silentSinceMs = undefined;
      return;
    }
    tracked.silentSinceMs ??= nowMs;
    this.#history.require(
      nowMs - tracked.silentSinceMs <= signalWithinMs,
      "lease deadline",
      () => `${describeHolder(tracked)} past its deadline, but its signal has not aborted`,
    );
  }

  #checkExclusion(name: string): void {
    const holders = this.#leases.filter(({ lease }) => lease.names.includes(name) && lease.remainingMs() > 0);
    if (holders.length < 2) return;
    if (holders.some(({ lease }) => this.#forced.has(lease.term))) {
      this.#history.probe("two holders after a forced break");
      return;
    }
    const message = (): string => `${holders.map(describeHolder).join(", and ")} at the same time`;
    holders.sort((one, other) => other.lease.term - one.lease.term);
    for (const earlier of holders.slice(1)) this.#failWithinBound(earlier, message);
  }

  #changed(name: string, before: LeaseState | undefined, now: LeaseState, command: Command): void {
    const history = this.#history;
    const old = before?.grants[0];
    const [grant] = now.grants;
    history.require(now.grants.length <= 1, "lease exclusion", () => `${name} has several grants`);
    const oldTerm = before?.term ?? 0;
    const isSame = grant?.session === old?.session && grant?.sequence === old?.sequence;
    const isAnother = grant !== undefined && !isSame;
    history.require(
      isAnother ? now.term > oldTerm && grant.term === now.term : now.term === oldTerm,
      "lease terms rise",
      () => `${name} is granted under term ${now.term}, after ${oldTerm}`,
    );
    const isSpared =
      command.kind === "breakLease" && command.ifTerm !== undefined && command.ifTerm !== old?.term;
    history.require(
      !isSpared || old === undefined || grant === old,
      "lease exclusion",
      () => `a break of another term affects term ${old?.term} of ${name}`,
    );
    if (old !== undefined && !isSame) this.#ended(name, old, command);
    if (isAnother) {
      if (grant.claimed) history.probe("lease granted immediately");
      else history.probe(passedOn[command.kind] ?? `lease granted by ${command.kind}`);
    } else if (grant !== undefined && old !== undefined) {
      if (grant.claimed && !old.claimed) history.probe("lease claimed");
      if (grant.ending !== "none" && old.ending === "none") history.probe("lease ending");
      if (grant.handover && !old.handover) history.probe("lease handover requested");
    }
    if (now.delayMs > 0) history.probe("lease delayed after an unclean loss");
  }

  #ended(name: string, old: Acquisition, command: Command): void {
    if (!old.claimed) this.#history.probe("lease ended before it was claimed");
    const held = this.#leases.find(({ lease }) => lease.term === old.term && lease.names.includes(name));
    const isDropped =
      command.kind === "endDeadSessions" && command.end === "disconnected" && this.mayOverlap.has(old.holder);
    if (isDropped || (command.kind === "breakLease" && command.force)) this.#forced.add(old.term);
    else if (held !== undefined) this.#endedUnder(held, name, `${command.kind} ended it`);
  }

  #endedUnder(held: Held, name: string, how: string): void {
    const { lease, process } = held;
    if (!process.isAlive || lease.remainingMs() === 0 || this.#forced.has(lease.term)) return;
    this.#failWithinBound(held, () => `${describeHolder(held)}, but the grant of ${name} is over: ${how}`);
  }

  /**
   * Reports that a holder has outlived its grant, unless its clock was slow or a leader's was fast during the last TTL.
   * Earlier drift is harmless: the holder and the leaders all count from a renewal, which is then less than a TTL old.
   */
  #failWithinBound({ process, ttlMs }: Held, message: () => string): void {
    const sinceMs = this.#history.scheduler.nowMs - ttlMs;
    if (process.clock.wasSlowSince(sinceMs) || this.#clocks.fastLeaderMs >= sinceMs) {
      this.#history.probe("lease overlap with clocks out of bound");
    } else this.#history.fail("lease exclusion", message());
  }

  #wroteFenced(fence: LeaseRef, result: CommandResult): void {
    const grant = this.#known.get(fence.name)?.grants[0];
    const effective = grant?.claimed === true ? grant.term : undefined;
    const isRefused = result.kind === "transacted" ? !result.succeeded : result.kind === "staleFence";
    const isAccepted =
      !isRefused && ["put", "transacted", "messageSent", "messageChanged"].includes(result.kind);
    if (isRefused) this.#history.probe("fenced write refused");
    if (isAccepted) this.#history.probe("fenced write accepted");
    this.#history.require(
      effective === fence.term ? !isRefused : !isAccepted,
      "fencing",
      () =>
        `a write fenced by term ${fence.term} of ${fence.name} returned ${result.kind}, ` +
        `but ${effective === undefined ? "the lease was free" : `term ${effective} was in force`}`,
    );
  }
}

/** Returns the remaining time that `check()` reports, or 0 if the lease is lost. */
function passes(lease: Lease): number {
  try {
    return lease.check().remainingMs;
  } catch (error) {
    if (error instanceof QuorateError && error.code === "LEASE_LOST") return 0;
    throw error;
  }
}

function probeCommand(history: History, command: Command, result: CommandResult): void {
  if (result.kind === "acquireCancelled") history.probe("acquire cancelled");
  if (result.kind === "leaseQueued") history.probe("acquire queued");
  if (result.kind === "leaseUnavailable") history.probe("acquire refused: not free");
  if (result.kind === "leaseNotHeld") history.probe(`${command.kind} of a grant that was over`);
  if (command.kind === "recordIdleTimes") history.probe("session idle time recorded");
  if (command.kind === "renewSessions") history.probe("renewal logged after a progress record");
  if (command.kind === "expireSessions") history.probe("sessions expired");
  if (command.kind === "endDeadSessions") history.probe(`sessions ${command.end}`);
  if (command.kind === "leasesDue") for (const { what } of command.due) history.probe(`lease timer ${what}`);
}

function describeHolder({ lease, name }: Held): string {
  return `${name} holds ${lease.names.join(" and ")} with term ${lease.term}`;
}
