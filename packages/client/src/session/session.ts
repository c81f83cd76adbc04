/**
 * The client side of one session: its commands, its renewals, and the leases that it holds or waits
 * for.
 *
 * A scheduled renewal is sent even if an earlier one is still in flight, because the session's deadline is calculated
 * from the time at which a renewal is sent. Waiting for the earlier renewal would delay the extension of that deadline.
 * A session that has ended is never reused.
 */

import {
  type Backoff,
  backoffMs,
  type Cancel,
  InFlightMap,
  type Logger,
  QuorateError,
  sleep,
  TaskSet,
  within,
} from "@quorate/base";
import { guaranteedMs } from "@quorate/client-base/internal";
import type { Command, LeaseSet, RequestOf, SessionLease } from "@quorate/protocol";
import { CallContext } from "../rpc/context.ts";
import { type Retrier, unknownAdvice } from "../rpc/retry.ts";
import type { Router } from "../rpc/router.ts";
import { CommandStream } from "./commandStream.ts";
import type { Renewable, Renewals } from "./renewals.ts";
import type { Executed } from "./writer.ts";

export interface SessionPorts {
  readonly retrier: Retrier;
  readonly router: Router;
  readonly logger: Logger;
  readonly renewals: Renewals;
}

/** Why a session ended. `released` means that this process closed it. */
export type SessionEnd = "expired" | "released" | "clusterChanged";

export interface ClientSessionOptions {
  /** The cluster that opened the session. Another cluster may use the same session id for another client. */
  readonly clusterId: string;
  readonly ttlMs: number;
  readonly renewIntervalMs: number;
  readonly requestTimeoutMs: number;
  /** Maximum number of commands that may wait for room in the session's window. */
  readonly maxWaiting: number;
  /** Time limit for `closeWithTimeout`. */
  readonly closeTimeoutMs: number;
  /** Renewals are skipped as long as this function returns false. */
  readonly mayRenew: () => boolean;
  /** Send time of the request that opened the session, in `bootMs`. */
  readonly openedMs: number;
  readonly onEnd: (why: SessionEnd) => void;
  /** Called when the session has ended and has nothing left to send. */
  readonly onSettled: () => void;
}

/** Receives updates about one acquire, which is identified by its sequence number. */
export interface LeaseSubscriber {
  /** Reports the latest state. `lease` is undefined if the session has no entry for this acquire. */
  changed(lease: SessionLease | undefined): void;
  /** Reports that a renewal sent at `sentMs` (`bootMs`) was confirmed and included this lease. */
  renewed(sentMs: number, lease: SessionLease): void;
  /** Reports a completed renewal. The renewal was sent after the cluster executed the acquire. */
  refreshed(): void;
  ended(why: SessionEnd): void;
  /** Reports that a release of this session gave the waiter a claimed grant. */
  handedOver?(term: number): void;
  /**
   * Reports that the cluster no longer accepts this client. Only waiters need this callback, because a held lease ends
   * at its deadline anyway.
   */
  refused?(error: QuorateError): void;
  /**
   * Reports that the embedded node has failed. Only holders need this callback. The client closes immediately
   * afterwards, which rejects all waiters.
   */
  nodeStopped?(): void;
}

/** Timeout of one long poll for lease changes. If a poll misses a change, the next renewal reports it. */
const pollTimeoutMs = 120_000;
/**
 * The cluster stores each response until the client acknowledges it. An idle session sends an acknowledgement if its
 * stored responses exceed this size.
 */
const maxIdleResponseBytes = 16_384;
const maxSharedRefreshes = 4;
/** The delay of `verifySoon`. If a lease is released within this time, no renewal or long poll is sent for it. */
const verifyDelayMs = 20;
const backoff: Backoff = { firstMs: 50, capMs: 1_000 };

export const emptyCommand: Command = { kind: "transaction", compares: [], onSuccess: [], onFailure: [] };

export class ClientSession implements Renewable {
  readonly id: number;
  readonly options: ClientSessionOptions;
  readonly stream: CommandStream;
  hasEnded = false;
  /** The number of lease names that this client holds or has requested. A new grant briefly counts twice. */
  leaseNames = 0;
  /** Set if the cluster did not allow `close`. */
  closeDenial: QuorateError | undefined;
  readonly #ports: SessionPorts;
  readonly #subscribers: InFlightMap<number, LeaseSubscriber> = new InFlightMap();
  /** The acquires for which the session keeps a long poll open. */
  readonly #polled: Set<number> = new Set();
  /** The timers of `verifySoon`. */
  readonly #unverified: InFlightMap<number, Cancel> = new InFlightMap();
  /** What to call when the subscriber of an acquire leaves. See `follow`. */
  readonly #followers: InFlightMap<number, Set<() => void>> = new InFlightMap();
  /** The session's background calls. */
  readonly #background: TaskSet = new TaskSet();
  #set: LeaseSet = { version: 0, leases: [] };
  #pollContext: CallContext | undefined;
  #isClosing = false;
  #closing: Promise<void> | undefined;
  /** True once the client has stopped trying to send `closeSession`. */
  #isAbandoned = false;
  /** Send time of the latest request that confirmed that the session is alive. */
  #confirmedMs: number;
  /**
   * The state of `refreshShared`. Its renewals are numbered in order. `sent` is the highest number sent, and
   * `confirmed` is the highest number confirmed.
   */
  readonly #shared = { inFlight: new Set<Promise<unknown>>(), sent: 0, confirmed: 0 };

  constructor(ports: SessionPorts, id: number, options: ClientSessionOptions) {
    this.#ports = ports;
    this.id = id;
    this.options = options;
    this.stream = new CommandStream(ports, id, options);
    this.#confirmedMs = options.openedMs;
    ports.renewals.add(this);
  }

  get leases(): LeaseSet {
    return this.#set;
  }

  get confirmedMs(): number {
    return this.#confirmedMs;
  }

  get hasInfiniteTtl(): boolean {
    return this.options.ttlMs === Infinity;
  }

  /** How much longer the session is guaranteed to live. 0 means that it may have expired. */
  get remainingMs(): number {
    const { clock } = this.#ports.router;
    if (this.hasEnded) return 0;
    return Math.max(0, this.#confirmedMs + guaranteedMs(this.options.ttlMs, clock) - clock.bootMs());
  }

  /** Sends a command, even if the session has ended. Rejects if no result arrives. */
  send(command: Command, context: CallContext): Promise<Executed> {
    return this.stream.send(command, context).catch((error: unknown) => this.#endedWithCluster(error));
  }

  /**
   * If the session ended because its cluster was replaced, converts `error` to a `sessionEnded` result. Rethrows other
   * errors.
   */
  #endedWithCluster(error: unknown): Executed {
    if (!this.hasEnded || !(error instanceof QuorateError) || error.code !== "CLUSTER_CHANGED") throw error;
    return {
      result: { kind: "sessionEnded" },
      earlierUnanswered: error.outcome === "unknown",
      clusterId: this.options.clusterId,
    };
  }

  /** Executes a command. Returns undefined if the session ended and the command definitely had no effect. */
  async execute(command: Command, context: CallContext): Promise<Executed | undefined> {
    if (this.hasEnded) return undefined;
    const executed = await this.send(command, context);
    if (executed.result.kind !== "sessionEnded") return executed;
    this.end();
    if (!executed.earlierUnanswered) return undefined;
    const message = `The session ended while the command was in flight. ${unknownAdvice}`;
    throw new QuorateError("SESSION_ENDED", message, { outcome: "unknown" });
  }

  /** Retries the command until it is executed or the session ends. Never rejects. */
  executeEventually(command: Command, onDenied?: (error: QuorateError) => void): Promise<void> {
    const isOver = (): boolean => this.hasEnded || this.#isClosing;
    return this.#retryUntil(isOver, async (context) => {
      const executed = await this.execute(command, context).catch((error: unknown) => {
        if (error instanceof QuorateError && error.code === "PERMISSION_DENIED") onDenied?.(error);
        throw error;
      });
      // A retry may get the stored result of an earlier attempt, and the grant in that result may have ended since.
      if (executed?.result.kind !== "leaseDone" || executed.earlierUnanswered) return;
      const { next } = executed.result;
      if (next !== undefined) this.#subscribers.get(next.sequence)?.handedOver?.(next.term);
    });
  }

  /** Retries an operation until it succeeds or is no longer needed. */
  async #retryUntil(
    isOver: () => boolean,
    operation: (context: CallContext) => Promise<unknown>,
  ): Promise<void> {
    const { clock, random } = this.#ports.router;
    for (let tries = 0; !isOver(); tries += 1) {
      try {
        await this.inBackground(this.options.requestTimeoutMs, operation);
        return;
      } catch (error) {
        this.#ports.logger.debug({ session: this.id, err: error }, "Retrying a session command.");
      }
      if (isOver()) return;
      const delayMs = backoffMs(random, backoff, tries);
      await this.inBackground(pollTimeoutMs, (context) => sleep(clock, delayMs, context));
    }
  }

  /** Subscribes to updates about the acquire with this sequence number. */
  join(sequence: number, subscriber: LeaseSubscriber): void {
    this.#subscribers.set(sequence, subscriber);
    if (this.hasEnded) subscriber.ended("expired");
  }

  /**
   * Starts a long poll, so that the subscriber learns of changes to this acquire as they happen instead of at the next
   * renewal.
   */
  poll(sequence: number): void {
    if (!this.#subscribers.has(sequence)) return;
    this.#polled.add(sequence);
    void this.#pollLeases();
  }

  /**
   * Waits for `verifyDelayMs`. If the subscriber has not left by then, starts polling and renews the session. The
   * renewal is needed because polling cannot detect an acquire that ended before it appeared in any lease set.
   */
  verifySoon(sequence: number, subscriber: LeaseSubscriber, isNeeded: () => boolean = () => true): void {
    const hasLeft = (): boolean => this.#subscribers.get(sequence) !== subscriber;
    if (hasLeft()) return;
    const verify = (): void => {
      this.poll(sequence);
      if (!isNeeded()) return;
      void this.#retryUntil(hasLeft, async (context) => {
        await this.refreshShared(context);
        if (!hasLeft()) subscriber.refreshed();
      });
    };
    this.#unverified.get(sequence)?.();
    this.#unverified.set(sequence, this.#ports.router.clock.after(verifyDelayMs, verify));
  }

  /** Calls `fn` when the subscriber of an acquire leaves, or immediately if there is no such subscriber. */
  follow(sequence: number | undefined, fn: () => void): Cancel {
    if (sequence === undefined || !this.#subscribers.has(sequence)) {
      fn();
      return () => {};
    }
    const followers = this.#followers.get(sequence) ?? new Set();
    this.#followers.set(sequence, followers.add(fn));
    return () => void followers.delete(fn);
  }

  /** Makes the caller responsible for calling the followers of an acquire. */
  takeFollowers(sequence: number): Iterable<() => void> | undefined {
    const followers = this.#followers.get(sequence);
    this.#followers.delete(sequence);
    return followers;
  }

  leave(sequence: number, subscriber: LeaseSubscriber): void {
    if (this.#subscribers.get(sequence) !== subscriber) return;
    for (const fn of this.takeFollowers(sequence) ?? []) fn();
    this.#unverified.get(sequence)?.();
    this.#unverified.delete(sequence);
    this.#subscribers.delete(sequence);
    if (this.#polled.delete(sequence) && this.#polled.size === 0) {
      this.#pollContext?.end({ kind: "closed", reason: "The session has no subscribers." });
    }
  }

  /** Renews the session now and waits for the response. */
  async refresh(context: CallContext): Promise<void> {
    const known = this.#set;
    // Fetch the lease set if the session has ever had a lease, even if it has none now. The periodic, batched renewals
    // need the current version of that set.
    const hasLeases = this.#subscribers.size > 0 || known.version > 0;
    const body: RequestOf<"renew" | "keepAlive"> = hasLeases
      ? { kind: "renew", session: this.id, version: known.version }
      : { kind: "keepAlive", session: this.id };
    const reply = await this.#ports.retrier.call(body, context, { clusterId: this.options.clusterId });
    if (this.hasEnded) return;
    if (!reply.body.alive) return this.end();
    if (reply.body.kind === "keptAlive") return this.#confirm(reply.sentMs);
    // Use the lease set that this response confirms. `#set` may already hold a newer version.
    const set = reply.body.set ?? known;
    this.renewed(reply.sentMs, set);
    this.#updateLeases(set);
  }

  /**
   * Waits for the response to any renewal that is sent after this call starts. Concurrent acquires share renewals.
   * Sending one renewal per acquire would have a quadratic cost, because each response lists all leases of the session.
   */
  async refreshShared(context: CallContext): Promise<void> {
    const shared = this.#shared;
    const sentBefore = shared.sent;
    while (shared.inFlight.size >= maxSharedRefreshes && context.ended === undefined) {
      await within(Promise.race(shared.inFlight), context);
      if (shared.confirmed > sentBefore) return;
    }
    shared.sent += 1;
    const serial = shared.sent;
    const renewal = this.refresh(context).then(() => {
      shared.confirmed = Math.max(shared.confirmed, serial);
    });
    const settled: Promise<unknown> = Promise.allSettled([renewal]).then(() =>
      shared.inFlight.delete(settled),
    );
    shared.inFlight.add(settled);
    await renewal;
  }

  renewed(sentMs: number, { leases }: LeaseSet): void {
    if (this.hasEnded) return;
    this.#confirm(sentMs);
    for (const lease of leases) this.#subscribers.get(lease.sequence)?.renewed(sentMs, lease);
  }

  #confirm(sentMs: number): void {
    this.#confirmedMs = Math.max(this.#confirmedMs, sentMs);
    // Only a command can acknowledge responses, so send an empty transaction. Otherwise idle clients could
    // fill the cluster's space for stored responses.
    if (this.stream.unacknowledgedBytes > maxIdleResponseBytes && this.stream.isIdle) {
      this.stream.unacknowledgedBytes = 0;
      void this.executeEventually(emptyCommand);
    }
  }

  async renewIndividually(timeoutMs: number): Promise<void> {
    if (this.hasEnded || this.#isClosing) return;
    try {
      await this.inBackground(timeoutMs, (context) => this.refresh(context));
    } catch (error) {
      // The failure is not fatal. Only the server decides that a session has expired, and the next renewal may succeed.
      this.#ports.logger.debug({ session: this.id, err: error }, "Failed to renew the session.");
    }
  }

  /**
   * Stops renewing and lets the session expire. An expiry starts the lock delay of the session's leases, whereas
   * closing the session does not.
   */
  giveUp(): void {
    this.#stopRenewing();
    this.end("released");
  }

  nodeStopped(): void {
    for (const subscriber of [...this.#subscribers.values()]) subscriber.nodeStopped?.();
  }

  #stopRenewing(): void {
    this.#ports.renewals.remove(this);
    this.#isClosing = true;
    this.#background.cancel("The session was abandoned.");
  }

  end(why: SessionEnd = "expired"): void {
    if (this.hasEnded) return;
    this.#endLocally(why);
    this.options.onSettled();
  }

  #endLocally(why: SessionEnd): void {
    this.hasEnded = true;
    this.#ports.renewals.remove(this);
    this.#background.cancel("The session has ended.");
    const subscribers = [...this.#subscribers.values()];
    this.#subscribers.clear();
    for (const cancel of this.#unverified.values()) cancel();
    for (const subscriber of subscribers) subscriber.ended(why);
    this.options.onEnd(why);
  }

  /**
   * Closes the session, so that other clients can acquire its leases without waiting for the session to expire.
   * Notifies subscribers before sending anything, and retries with no time limit unless it is denied. Never rejects.
   */
  async close(): Promise<void> {
    if (!this.hasEnded) {
      this.#stopRenewing();
      this.#endLocally("released");
      this.#closing = this.#retryUntil(
        () => this.#isAbandoned,
        (context) => this.#closeOnce(context),
      ).finally(() => this.options.onSettled());
    }
    await this.#closing;
  }

  /** Like `close`, but gives up after `closeTimeoutMs`. The limit also applies to a `close` in progress. */
  async closeWithTimeout(): Promise<void> {
    const cancelTimer = this.#ports.router.clock.after(this.options.closeTimeoutMs, () => {
      this.#isAbandoned = true;
      this.#background.cancel("Timed out closing the session. It will expire after its TTL.");
    });
    await this.close();
    cancelTimer();
  }

  async #closeOnce(context: CallContext): Promise<void> {
    try {
      await this.send({ kind: "closeSession", session: this.id }, context);
    } catch (error) {
      // The user may no longer delete the session's keys or release its leases, so the session has to expire.
      if (!(error instanceof QuorateError && error.code === "PERMISSION_DENIED")) throw error;
      this.closeDenial = error;
    }
  }

  inBackground<T>(timeoutMs: number, body: (context: CallContext) => Promise<T>): Promise<T> {
    return this.#background.run(new CallContext(this.#ports.router.clock, { timeoutMs }), body);
  }

  /** Applies a lease set, unless it is stale. */
  #updateLeases(set: LeaseSet): void {
    if (set.version <= this.#set.version) return;
    this.#set = set;
    const bySequence = new Map(set.leases.map((lease) => [lease.sequence, lease]));
    for (const [sequence, subscriber] of [...this.#subscribers]) subscriber.changed(bySequence.get(sequence));
  }

  /** Keeps one long poll for lease changes open while an acquire needs it. */
  async #pollLeases(): Promise<void> {
    if (this.#pollContext !== undefined) return;
    const { clock, random } = this.#ports.router;
    let failures = 0;
    while (this.#polled.size > 0 && !this.hasEnded && !this.#isClosing) {
      await this.inBackground(pollTimeoutMs, async (context) => {
        this.#pollContext = context;
        try {
          await this.#pollOnce(context);
          failures = 0;
        } catch (error) {
          if (!(error instanceof QuorateError)) throw error;
          if (["UNAUTHENTICATED", "PROTOCOL_MISMATCH", "WRONG_CLUSTER"].includes(error.code)) {
            for (const each of this.#subscribers.values()) each.refused?.(error);
          }
          if (error.code !== "TIMED_OUT") failures += 1;
          if (failures > 0) await sleep(clock, backoffMs(random, backoff, failures - 1), context);
        }
      });
    }
    this.#pollContext = undefined;
  }

  async #pollOnce(context: CallContext): Promise<void> {
    const { version } = this.#set;
    const body = { kind: "awaitSession", session: this.id, version } as const;
    const reply = await this.#ports.retrier.call(body, context, { clusterId: this.options.clusterId });
    if (this.hasEnded) return;
    const { alive, set } = reply.body;
    if (set !== undefined) this.#updateLeases(set);
    // A new leader may answer a poll from stale state. If the response reports an ended session or an older lease set,
    // renew the session to find out its true state.
    if (!alive || (set !== undefined && set.version < version)) {
      await this.refresh(context);
      await sleep(this.#ports.router.clock, backoff.firstMs, context);
    }
  }
}
