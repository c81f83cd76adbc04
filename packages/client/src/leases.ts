/**
 * Acquires leases. The caller gets a lease only after a confirmed renewal includes it.
 *
 *     acquire ─► granted ──────────────────────────► confirmed by a renewal ─► returned
 *        └─────► queued ─► granted later ─► claimed ──────┘
 *
 * After any failure, the client cancels the acquire and retries until the cancellation succeeds. Otherwise an
 * orphaned grant would last as long as the session.
 */
import { afterEffect, QuorateError } from "@quorate/raft";
import { backoffMs } from "./backoff.ts";
import type { ClientSession } from "./clientSession.ts";
import type { FencedCalls } from "./fencedCalls.ts";
import { HeldLease, type LeaseActs } from "./heldLease.ts";
import { patienceOptions } from "./kv.ts";
import type { Lease, LeaseOptions } from "./leaseApi.ts";
import { LeaseBid } from "./leaseBid.ts";
import { allowanceMs } from "./leaseDeadline.ts";
import { type AcquirePlan, planOf } from "./leasePlan.ts";
import { type Calls, type Patience, pause } from "./patience.ts";
import { type CommandResult, maxRequestTimeoutMs } from "./protocol/index.ts";
import type { Router } from "./router.ts";
import type { LeaseCounts } from "./seen/leaseCounts.ts";
import type { Session } from "./session.ts";
import { unexpected } from "./writer.ts";

export interface LeasePorts {
  readonly calls: Calls;
  readonly router: Router;
  readonly sessions: Session;
  readonly acts: LeaseActs;
  readonly counts: LeaseCounts;
  readonly fenced: FencedCalls;
}

type Attempt = HeldLease | "unavailable" | "again";
/** An immediate grant is already claimed. A queued waiter must claim its grant. */
interface Grant {
  readonly term: number;
  readonly isClaimed: boolean;
}

const pauses = { firstMs: 20, factor: 2, capMs: 500 };

export class LeaseAcquirer {
  readonly #ports: LeasePorts;

  constructor(ports: LeasePorts) {
    this.#ports = ports;
  }

  /** Returns undefined only if `wait` is false. */
  acquire(
    names: string | readonly string[],
    options: LeaseOptions,
    wait: boolean,
  ): Promise<Lease | undefined> {
    const plan = planOf(names, options, wait, this.#ports.sessions.ttlMs);
    const allowance = allowanceMs(plan.ttlMs, this.#ports.router.clock, options.renewDeadlineMs);
    const patient = patienceOptions(
      options,
      wait ? maxRequestTimeoutMs : this.#ports.sessions.requestTimeoutMs,
    );
    return this.#ports.calls.run(patient, async (patience) => {
      for (let tries = 0; ; tries += 1) {
        const attempt = await this.#attempt(plan, allowance, patience);
        if (attempt === "unavailable") return undefined;
        if (attempt !== "again") {
          this.#ports.counts.taken(attempt);
          this.#ports.fenced.add(attempt);
          return attempt;
        }
        const { clock, random } = this.#ports.router;
        await pause(clock, backoffMs(random, pauses, tries), patience);
      }
    });
  }

  async #attempt(plan: AcquirePlan, allowance: number, patience: Patience): Promise<Attempt> {
    if (!plan.ownsSession) {
      const session = await this.#ports.sessions.opened(patience);
      return session === undefined ? "again" : this.#acquireIn(session, plan, allowance, patience);
    }
    let lease: HeldLease | undefined;
    const session = await this.#ports.sessions.open(
      {
        ttlMs: plan.ttlMs,
        renewEveryMs: plan.renewEveryMs,
        mayRenew: () => lease === undefined || (lease.hasProgressed && !plan.isManual),
      },
      patience,
    );
    try {
      const attempt = await this.#acquireIn(session, plan, allowance, patience);
      if (attempt instanceof HeldLease) lease = attempt;
      return attempt;
    } finally {
      if (lease === undefined) void session.close();
    }
  }

  async #acquireIn(
    session: ClientSession,
    plan: AcquirePlan,
    allowance: number,
    patience: Patience,
  ): Promise<Attempt> {
    const sequence = await session.window.take(patience);
    if (sequence === undefined) throw this.#ports.sessions.ended(patience);
    const bid = new LeaseBid();
    session.join(sequence, bid);
    let lease: HeldLease | undefined;
    let outcome: Attempt | undefined;
    try {
      if (session.hasEnded) {
        session.window.finish(sequence);
        return "again";
      }
      const granted = await this.#granted(session, sequence, plan, bid, patience);
      if (typeof granted === "string") {
        outcome = granted;
        return granted;
      }
      lease = new HeldLease(this.#ports.router.clock, this.#ports.acts, {
        names: plan.shownNames,
        term: granted.term,
        sequence,
        session,
        allowanceMs: allowance,
        progressMs: plan.progressMs,
        isManual: plan.isManual,
        recentBootMs: () => this.#ports.router.recentBoot.readMs(),
      });
      session.join(sequence, lease);
      const isOurs = granted.isClaimed || (await this.#claimed(session, plan, granted.term, patience));
      outcome = isOurs ? await this.#confirmed(session, lease, patience) : "again";
      return outcome;
    } catch (error) {
      throw lease === undefined ? error : afterEffect(error, "The lease was granted and is being released.");
    } finally {
      session.leave(sequence, bid);
      if (outcome !== lease) lease?.discard();
      if (outcome === undefined) void session.insist({ kind: "cancelAcquire", sequence });
    }
  }

  async #granted(
    session: ClientSession,
    sequence: number,
    plan: AcquirePlan,
    bid: LeaseBid,
    patience: Patience,
  ): Promise<Grant | "unavailable" | "again"> {
    const result = await this.#sent(session, sequence, plan, patience);
    switch (result.kind) {
      case "leaseGranted":
        return { term: result.term, isClaimed: true };
      case "leaseUnavailable":
        return "unavailable";
      case "gracePeriod":
        throw new QuorateError("GRACE_PERIOD", graceSentence(plan.shownNames, result.forMs), {
          retryable: true,
        });
      case "leaseQueued":
        return this.#waited(session, plan, bid, patience).catch((error: unknown) => {
          const { preempts, asksHandover } = plan.command;
          throw preempts || asksHandover
            ? afterEffect(error, "The current holder may have been asked to release the lease.")
            : error;
        });
      case "sessionEnded":
        // The session holds nothing now, even if an earlier attempt was granted.
        session.end();
        return "again";
      case "acquireCancelled":
        return "again";
      default:
        throw unexpected(result, false);
    }
  }

  async #sent(
    session: ClientSession,
    sequence: number,
    plan: AcquirePlan,
    patience: Patience,
  ): Promise<CommandResult> {
    try {
      return (await session.send(sequence, plan.command, patience)).result;
    } finally {
      session.window.finish(sequence);
    }
  }

  async #waited(
    session: ClientSession,
    plan: AcquirePlan,
    bid: LeaseBid,
    patience: Patience,
  ): Promise<Grant | "again"> {
    await session.refresh(patience);
    if (!session.hasEnded) bid.refreshed();
    const state = await bid.outcome(patience);
    switch (state.kind) {
      case "waiting":
        if (patience.ended?.kind === "timedOut") throw notInTime(plan.shownNames, patience.timeoutMs);
        throw this.#ports.sessions.ended(patience);
      case "ended":
        // The cluster ends such a session if it misses a grant. A waiter that is still alive queues again.
        if (session.isEndless && patience.ended === undefined) return "again";
        throw new QuorateError(
          "SESSION_ENDED",
          `The session ended while waiting for ${plan.shownNames.join(", ")}. Acquire the lease again to rejoin the queue.`,
          { retryable: true },
        );
      case "gone":
        return "again";
      case "granted":
        return { term: state.term, isClaimed: false };
    }
  }

  /** Sends the claim and the confirming renewal in parallel. A renewal also lists unclaimed grants. */
  async #claimed(
    session: ClientSession,
    plan: AcquirePlan,
    term: number,
    patience: Patience,
  ): Promise<boolean> {
    const lease = { name: plan.names[0] ?? "", term };
    try {
      const [executed] = await Promise.all([
        session.execute({ kind: "claimLease", lease }, patience),
        session.refresh(patience),
      ]);
      return executed?.result.kind === "leaseDone";
    } catch (error) {
      // The grant ended with the session, whether or not the claim was applied.
      if (session.hasEnded && patience.ended === undefined) return false;
      throw error;
    }
  }

  /** Waits until a renewal sent after the grant confirms the lease. */
  async #confirmed(session: ClientSession, lease: HeldLease, patience: Patience): Promise<Attempt> {
    for (let tries = 0; !lease.isConfirmed && !lease.isOver; tries += 1) {
      if (patience.ended !== undefined) throw this.#ports.sessions.ended(patience);
      const { clock, random } = this.#ports.router;
      if (tries > 0) await pause(clock, backoffMs(random, pauses, tries - 1), patience);
      await session.refresh(patience);
      lease.refreshed();
    }
    lease.handOut();
    return lease.isOver ? "again" : lease;
  }
}

function notInTime(names: readonly string[], timeoutMs: number): QuorateError {
  const sentence =
    `Timed out after ${timeoutMs} ms waiting for lease ${names.map((name) => JSON.stringify(name)).join(", ")}. ` + "Another client may hold it or be ahead in the queue.";
  return new QuorateError("TIMED_OUT", sentence, { retryable: true });
}

function graceSentence(names: readonly string[], forMs: number): string {
  return (
    `Cannot grant ${names.join(", ")} for up to ${forMs} ms: the cluster was restored, and leases from the ` + "previous cluster may still be in use. Call acquire() to wait for the end of the grace period."
  );
}
