/**
 * Schedules session renewals. Sessions that are due together share one request. Each renewal counts from its
 * own send time, and is sent even if the previous one is still in flight.
 *
 * The server excludes a session from a batch if it has ended, its leases have changed, or it must be renewed
 * through the log. That session then renews individually.
 */
import { type Cancel, type Clock, type Logger, QuorateError } from "@quorate/raft";
import { type Caller, type CallPolicy, senseless } from "./caller.ts";
import { Patience } from "./patience.ts";
import { type LeaseSet, maxRenewalsAtOnce } from "./protocol/index.ts";

export interface Renewable {
  readonly id: number;
  readonly options: {
    readonly clusterId: string;
    readonly ttlMs: number;
    readonly renewEveryMs: number;
    /** Renewals are skipped while this returns false. */
    readonly mayRenew: () => boolean;
  };
  /** The last known lease set. */
  readonly leases: LeaseSet;
  /** Renews this session outside a batch. Never rejects. */
  renewAlone(timeoutMs: number): Promise<void>;
  /** Reports that a renewal sent at `sentMs` (`bootMs`) confirmed these leases. */
  renewed(sentMs: number, leases: LeaseSet): void;
}

export interface RenewalPorts {
  readonly caller: Caller;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Renewals are idempotent. */
export const renewing: CallPolicy = { target: "leader", resend: "always", hasEffect: false };
/** Due times are rounded down to this many slots per renewal interval. */
const renewalSteps = 16;
/** Caps the renewal timeout for long or infinite TTLs. */
const longestMs = 60_000;

export class Renewals {
  readonly #ports: RenewalPorts;
  readonly #dueMs: Map<Renewable, number> = new Map();
  readonly #dueAt: Map<number, Set<Renewable>> = new Map();
  /** The keys of `#dueAt`, in descending order. */
  readonly #instants: number[] = [];
  readonly #underWay: Set<Patience> = new Set();
  #cancel: Cancel | undefined;
  #armedMs: number = Number.POSITIVE_INFINITY;

  constructor(ports: RenewalPorts) {
    this.#ports = ports;
  }

  /** Schedules the session's next renewal. */
  add(session: Renewable): void {
    const { renewEveryMs } = session.options;
    // Renew slightly early, so that sessions can share one frame and one quorum check.
    const stepMs = renewEveryMs / renewalSteps;
    const dueMs = Math.floor((this.#ports.clock.nowMs() + renewEveryMs) / stepMs) * stepMs;
    this.#dueMs.set(session, dueMs);
    const others = this.#dueAt.get(dueMs);
    if (others !== undefined) others.add(session);
    else {
      this.#dueAt.set(dueMs, new Set([session]));
      this.#instants.splice(this.#placeOf(dueMs), 0, dueMs);
    }
    this.#arm();
  }

  /** Stops scheduling renewals. Those in flight may still complete. */
  remove(session: Renewable): void {
    const dueMs = this.#dueMs.get(session);
    if (dueMs === undefined) return;
    this.#dueMs.delete(session);
    const others = this.#dueAt.get(dueMs);
    others?.delete(session);
    if (others?.size !== 0) return;
    this.#dueAt.delete(dueMs);
    this.#instants.splice(this.#placeOf(dueMs), 1);
    this.#arm();
  }

  close(): void {
    for (const patience of [...this.#underWay]) {
      patience.end({ kind: "closed", reason: "The sessions were closed." });
    }
  }

  /** Returns the index or insertion point in `#instants`. */
  #placeOf(instantMs: number): number {
    let [low, high] = [0, this.#instants.length];
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if ((this.#instants[middle] as number) > instantMs) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #arm(): void {
    const nextMs = this.#instants.at(-1) ?? Number.POSITIVE_INFINITY;
    if (nextMs === this.#armedMs) return;
    this.#cancel?.();
    this.#cancel = undefined;
    this.#armedMs = nextMs;
    if (nextMs === Number.POSITIVE_INFINITY) return;
    const { clock } = this.#ports;
    this.#cancel = clock.after(Math.max(0, nextMs - clock.nowMs()), () => this.#run());
  }

  #run(): void {
    this.#cancel = undefined;
    this.#armedMs = Number.POSITIVE_INFINITY;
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
      for (let from = 0; from < some.length; from += maxRenewalsAtOnce) {
        void this.#renew(some.slice(from, from + maxRenewalsAtOnce), timeoutOf(ttlMs));
      }
    }
  }

  async #renew(sessions: readonly Renewable[], timeoutMs: number): Promise<void> {
    const [first] = sessions;
    if (first !== undefined && sessions.length === 1) {
      await first.renewAlone(timeoutMs);
      return;
    }
    const patience = new Patience(this.#ports.clock, { timeoutMs });
    this.#underWay.add(patience);
    try {
      await this.#renewTogether(sessions, patience);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      // Not fatal: only the server decides that a session has expired, and the next renewal may succeed.
      const facts = { sessions: sessions.length, error: String(error) };
      this.#ports.logger.debug(facts, "Failed to renew a batch of sessions.");
    } finally {
      this.#underWay.delete(patience);
      patience.dispose();
    }
  }

  async #renewTogether(sessions: readonly Renewable[], patience: Patience): Promise<void> {
    // Capture the sets now, because they may change before the response arrives.
    const known = sessions.map(({ leases }) => leases);
    const { body, sentMs } = await this.#ports.caller.call(
      {
        kind: "renewAll",
        sessions: sessions.map(({ id }) => id),
        versions: known.map(({ version }) => version),
      },
      // All sessions end when the cluster changes, so the open ones belong to one cluster.
      { ...renewing, clusterId: sessions[0]?.options.clusterId },
      patience,
    );
    if (body.kind !== "renewedAll") throw senseless("a renewal", body, "none");
    const apart = new Set(body.apart);
    for (const [at, session] of sessions.entries()) {
      if (apart.has(session.id)) void session.renewAlone(patience.remainingMs);
      else session.renewed(sentMs, known[at] as LeaseSet);
    }
  }
}

/** A renewal times out after half the TTL, by which time later renewals have superseded it. */
function timeoutOf(ttlMs: number): number {
  return Math.min(ttlMs / 2, longestMs);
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
