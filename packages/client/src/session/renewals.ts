/**
 * Schedules session renewals. Sessions that are due together share one request. The validity period of a renewal
 * starts when the renewal is sent. A renewal is sent even if the previous one is still in flight.
 *
 * The server excludes a session from a batch if the session has ended, if its leases have changed, or if its renewal
 * must be written to the Raft log. That session then renews individually.
 */

import { type Clock, type Logger, partitionPoint, QuorateError, TaskSet, Timer } from "@quorate/base";
import { type LeaseSet, maxRenewalsPerRequest } from "@quorate/protocol";
import { CallContext } from "../rpc/context.ts";
import type { Retrier } from "../rpc/retry.ts";

export interface Renewable {
  readonly id: number;
  readonly options: {
    readonly clusterId: string;
    readonly ttlMs: number;
    readonly renewIntervalMs: number;
    /** Renewals are skipped while this returns false. */
    readonly mayRenew: () => boolean;
  };
  /** The leases that the session holds or waits for, as last reported by the cluster. */
  readonly leases: LeaseSet;
  /** Renews this session outside a batch. Never rejects. */
  renewIndividually(timeoutMs: number): Promise<void>;
  /** Called when a renewal has confirmed `leases`. `sentMs` is the `bootMs` time at which the renewal was sent. */
  renewed(sentMs: number, leases: LeaseSet): void;
}

export interface RenewalPorts {
  readonly retrier: Retrier;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Each renewal interval is divided into this many time slots. Due times are rounded down to the start of a slot. */
const renewalSteps = 16;
/** Caps the renewal timeout for long or infinite TTLs. */
const maxTimeoutMs = 60_000;

export class Renewals {
  readonly #ports: RenewalPorts;
  readonly #dueMs: Map<Renewable, number> = new Map();
  readonly #dueAt: Map<number, Set<Renewable>> = new Map();
  /** The keys of `#dueAt`, in descending order. */
  readonly #instants: number[] = [];
  readonly #inFlight: TaskSet = new TaskSet();
  readonly #timer: Timer;
  #armedMs: number = Infinity;

  constructor(ports: RenewalPorts) {
    this.#ports = ports;
    this.#timer = new Timer(ports.clock);
  }

  /** Schedules the session's next renewal. */
  add(session: Renewable): void {
    const { renewIntervalMs } = session.options;
    // Round the due time down, so that several sessions become due together and share one frame and one quorum check.
    const stepMs = renewIntervalMs / renewalSteps;
    const dueMs = Math.floor((this.#ports.clock.nowMs() + renewIntervalMs) / stepMs) * stepMs;
    this.#dueMs.set(session, dueMs);
    const others = this.#dueAt.get(dueMs);
    if (others !== undefined) others.add(session);
    else {
      this.#dueAt.set(dueMs, new Set([session]));
      this.#instants.splice(this.#indexOf(dueMs), 0, dueMs);
    }
    this.#arm();
  }

  /** Stops scheduling renewals. Renewals in flight may still complete. */
  remove(session: Renewable): void {
    const dueMs = this.#dueMs.get(session);
    if (dueMs === undefined) return;
    this.#dueMs.delete(session);
    const others = this.#dueAt.get(dueMs);
    others?.delete(session);
    if (others?.size !== 0) return;
    this.#dueAt.delete(dueMs);
    this.#instants.splice(this.#indexOf(dueMs), 1);
    this.#arm();
  }

  close(): void {
    this.#inFlight.cancel("The sessions were closed.");
  }

  /** Returns the index or insertion point in `#instants`. */
  #indexOf(instantMs: number): number {
    return partitionPoint(0, this.#instants.length, (at) => (this.#instants[at] as number) > instantMs);
  }

  #arm(): void {
    const nextMs = this.#instants.at(-1) ?? Infinity;
    if (nextMs === this.#armedMs) return;
    this.#armedMs = nextMs;
    if (nextMs === Infinity) this.#timer.clear();
    else this.#timer.set(Math.max(0, nextMs - this.#ports.clock.nowMs()), () => this.#run());
  }

  #run(): void {
    this.#armedMs = Infinity;
    const nowMs = this.#ports.clock.nowMs();
    const due: Renewable[] = [];
    for (
      let atMs = this.#instants.at(-1);
      atMs !== undefined && atMs <= nowMs;
      atMs = this.#instants.at(-1)
    ) {
      this.#instants.pop();
      due.push(...(this.#dueAt.get(atMs) ?? []));
      this.#dueAt.delete(atMs);
    }
    for (const session of due) this.add(session);
    this.#arm();
    const renewed = due.filter(({ options }) => options.mayRenew());
    for (const [ttlMs, some] of byTtl(renewed)) {
      for (let from = 0; from < some.length; from += maxRenewalsPerRequest) {
        void this.#renew(some.slice(from, from + maxRenewalsPerRequest), timeoutOf(ttlMs));
      }
    }
  }

  async #renew(sessions: readonly Renewable[], timeoutMs: number): Promise<void> {
    const [first] = sessions;
    if (first !== undefined && sessions.length === 1) {
      await first.renewIndividually(timeoutMs);
      return;
    }
    const context = new CallContext(this.#ports.clock, { timeoutMs });
    try {
      await this.#inFlight.run(context, () => this.#renewBatch(sessions, context));
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      // After a denial, renew each session separately, because the denial may concern only one of them.
      if (error.code === "PERMISSION_DENIED") {
        for (const session of sessions) void session.renewIndividually(timeoutMs);
      }
      // The failure is not fatal. Only the server decides that a session has expired, and the next renewal may succeed.
      const fields = { sessions: sessions.length, err: error };
      this.#ports.logger.debug(fields, "Failed to renew a batch of sessions.");
    }
  }

  async #renewBatch(sessions: readonly Renewable[], context: CallContext): Promise<void> {
    // Capture the lease sets now, because they may change before the response arrives.
    const known = sessions.map(({ leases }) => leases);
    const { body, sentMs } = await this.#ports.retrier.call(
      {
        kind: "renewAll",
        sessions: sessions.map(({ id }) => id),
        versions: known.map(({ version }) => version),
      },
      context,
      // The sessions in a batch have the same cluster id, because every session ends if the cluster is replaced.
      { clusterId: sessions[0]?.options.clusterId },
    );
    const excluded = new Set(body.excluded);
    for (const [at, session] of sessions.entries()) {
      if (excluded.has(session.id)) void session.renewIndividually(context.remainingMs);
      else session.renewed(sentMs, known[at] as LeaseSet);
    }
  }
}

/**
 * A renewal times out after half the TTL, because newer renewals have been sent by that time, and the response to the
 * old renewal is no longer needed.
 */
function timeoutOf(ttlMs: number): number {
  return Math.min(ttlMs / 2, maxTimeoutMs);
}

function byTtl(sessions: readonly Renewable[]): Map<number, Renewable[]> {
  const groups = new Map<number, Renewable[]>();
  for (const session of sessions) {
    const { ttlMs } = session.options;
    const group = groups.get(ttlMs);
    if (group === undefined) groups.set(ttlMs, [session]);
    else group.push(session);
  }
  return groups;
}
