/**
 * Counts the attempts of work that has no end, such as the work of a leader or a shard, like systemd's start limit. An
 * attempt is counted before it starts, because work that crashes its process cannot record anything.
 *
 *     quorate/attempts/LEASE    the attempts that have not ended well; expires 5 minutes after the last change
 *     quorate/suspended/LEASE   exists while the work must not start; expires after the cool-down
 */
import { type Backoff, backoffMs, errorCode, QuorateError, sleep, withTimeout } from "@quorate/base";
import { maxRequestTimeoutMs, recipeKey } from "@quorate/protocol";
import type { KeyValueStore } from "../api/kv.ts";
import type { Lease } from "../api/lease.ts";
import type { SupervisedTask, SupervisorPorts } from "./supervisor.ts";

export const suspendedPrefix: string = recipeKey("suspended", "");

/** The value of the key `suspendedPrefix + LEASE`. To resume the work early, delete the key. */
export type Suspension = {
  /** `election` or `shards`. */
  readonly recipe: string;
  readonly name: string;
  readonly shard: string | null;
  readonly attempts: number;
  /** Why the last attempt failed. */
  readonly reason: string;
  readonly cooldownMs: number;
};

type Attempts = {
  /** The lease term of each counted attempt. */
  readonly terms: readonly number[];
  readonly reason: string;
  readonly suspensions: number;
};

export type Verdict =
  /** The work has finished, so earlier failures no longer matter. */
  | { readonly kind: "finished" }
  /** The attempt ended for a reason other than the work. */
  | { readonly kind: "excused" }
  | { readonly kind: "failed"; readonly reason: string };

export interface AttemptLogOptions {
  readonly lease: string;
  readonly shard?: string;
  readonly maxAttempts?: number | undefined;
}

type LogPorts = Pick<SupervisorPorts, "clock" | "logger" | "random"> & { readonly kv: KeyValueStore };

const defaultMaxAttempts = 10;
const resetAfterMs = 300_000;
/** With jitter, the first cool-down takes 1 to 2 minutes. The jitter separates shards that crashed together. */
const cooldown: Backoff = { firstMs: 120_000, capMs: 1_800_000 };
const resumePollMs = 5_000;
const recordWaitMs = 1_000;
const unrecordedReason = "The process crashed, was killed or was blocked while the work was running.";
const none: Attempts = { terms: [], reason: unrecordedReason, suspensions: 0 };

export class AttemptLog {
  /** The lease terms of the counted attempts before the latest one. A term is the store revision of its grant. */
  failedTerms: readonly number[] = [];
  readonly maxAttempts: number;
  readonly #ports: LogPorts;
  readonly #task: SupervisedTask<string>;
  readonly #options: AttemptLogOptions;
  readonly #key: string;
  readonly #suspendedKey: string;
  /** The terms that this process has excused since it last counted an attempt. The store may still list them. */
  #excused: readonly number[] = [];

  constructor(ports: LogPorts, task: SupervisedTask<string>, options: AttemptLogOptions) {
    this.#ports = ports;
    this.#task = task;
    this.#options = options;
    this.maxAttempts = options.maxAttempts ?? defaultMaxAttempts;
    this.#key = recipeKey("attempts", options.lease);
    this.#suspendedKey = suspendedPrefix + options.lease;
  }

  /** Counts an attempt under `lease`. If the work is suspended, counts nothing and returns a `SUSPENDED` error. */
  async begin(lease: Lease, signal: AbortSignal): Promise<QuorateError | undefined> {
    const { kv, logger } = this.#ports;
    const request = { signal, timeoutMs: maxRequestTimeoutMs };
    const [suspended, entry] = await Promise.all([
      kv.get<Suspension>(this.#suspendedKey, request),
      kv.get(this.#key, request),
    ]);
    if (suspended !== undefined) return this.#errorFor(suspended.value);
    const stored = attemptsIn(entry?.value);
    const before = { ...stored, terms: stored.terms.filter((term) => !this.#excused.includes(term)) };
    this.failedTerms = before.terms;
    try {
      if (before.terms.length >= this.maxAttempts) return await this.#suspend(before, lease, signal);
      const next = { ...before, terms: [...before.terms, lease.term], reason: unrecordedReason };
      const unchanged = entry === undefined ? { ifAbsent: true } : { ifRevision: entry.modRevision };
      await kv.put(this.#key, next, { ...request, ...unchanged, fence: lease, ttlMs: resetAfterMs });
      this.#excused = [];
    } catch (error) {
      // After an outage, the previous holder excuses its attempt at the same time.
      if (errorCode(error) === "CONFLICT") return this.begin(lease, signal);
      // A full store must not stop the work, because the work may be what frees space.
      if (errorCode(error) !== "QUOTA_EXCEEDED") throw error;
      this.#task.meter.count("uncounted");
      logger.warn({ lease: lease.name }, "The store is full, so this attempt is not counted.");
    }
    return undefined;
  }

  /** Records how an attempt ended. Waits at most a second, and then continues in the background. Never rejects. */
  async end(lease: Lease, verdict: Verdict): Promise<void> {
    const { clock, logger } = this.#ports;
    if (verdict.kind === "excused") this.#excused = [...this.#excused, lease.term].slice(-this.maxAttempts);
    const recording = this.#record(lease, verdict).catch((error: unknown) =>
      logger.debug({ lease: lease.name, error: String(error) }, "Failed to record the end of an attempt."),
    );
    await withTimeout(clock, recordWaitMs, recording);
  }

  /** Reports `error` as a problem until the suspension ends or `signal` aborts. */
  async untilResumed(error: QuorateError, signal: AbortSignal): Promise<void> {
    const { clock, kv } = this.#ports;
    const untrack = this.#task.meter.track("suspended");
    try {
      do this.#task.setProblem(this, error, 0, this.#options.shard);
      while ((await sleep(clock, resumePollMs, signal)) && (await kv.get(this.#suspendedKey, { signal })));
    } finally {
      untrack();
      this.#task.clearProblem(this);
    }
  }

  /** Leaves room for one attempt after the cool-down. If that attempt fails, the next cool-down is longer. */
  async #suspend(before: Attempts, lease: Lease, signal: AbortSignal): Promise<QuorateError> {
    const { shard = null } = this.#options;
    const { recipe, name } = this.#task.options;
    const { terms, reason, suspensions } = before;
    const cooldownMs = Math.round(backoffMs(this.#ports.random, cooldown, suspensions));
    const suspension = { recipe, name, shard, attempts: terms.length + suspensions, reason, cooldownMs };
    const next = {
      terms: terms.slice(terms.length - this.maxAttempts + 1),
      reason,
      suspensions: suspensions + 1,
    };
    await this.#ports.kv
      .txn()
      .if({ holds: lease })
      .then(
        { put: this.#suspendedKey, value: suspension, ttlMs: cooldownMs },
        { put: this.#key, value: next, ttlMs: cooldownMs + resetAfterMs },
      )
      .commit({ signal });
    return this.#errorFor(suspension);
  }

  /** The write is conditional instead of fenced, because a holder that was disconnected must excuse its attempt. */
  async #record({ term }: Lease, verdict: Verdict): Promise<void> {
    const { kv } = this.#ports;
    const key = this.#key;
    const request = { signal: this.#task.ended, timeoutMs: resetAfterMs };
    for (let isDone = false; !isDone; ) {
      const entry = await kv.get(key, request);
      const before = attemptsIn(entry?.value);
      const isLatest = before.terms.at(-1) === term;
      if (entry === undefined || !(verdict.kind === "excused" ? before.terms.includes(term) : isLatest))
        return;
      const value =
        verdict.kind === "failed"
          ? { ...before, reason: verdict.reason }
          : { ...before, terms: before.terms.filter((each) => each !== term) };
      const isClear = verdict.kind === "finished" || value.terms.length === 0;
      const write = isClear ? { delete: key } : { put: key, value, ttlMs: resetAfterMs };
      const condition = { key, modRevision: entry.modRevision };
      isDone = (await kv.txn().if(condition).then(write).commit(request)).succeeded;
    }
  }

  #errorFor(suspension: Suspension): QuorateError {
    const { attempts, cooldownMs, reason } = Object(suspension) as Suspension;
    const { shard } = this.#options;
    return new QuorateError(
      "SUSPENDED",
      `The work${shard === undefined ? "" : ` for shard ${JSON.stringify(shard)}`} is suspended for ` +
        `${Math.round(cooldownMs / 1_000)} s, because ${attempts} attempts failed. To resume it now, delete the ` +
        `key ${JSON.stringify(this.#suspendedKey)}. Last failure: ${reason}`,
      { retryable: true },
    );
  }
}

function attemptsIn(value: unknown): Attempts {
  return Array.isArray(Object(value).terms) ? { ...none, ...(value as Attempts) } : none;
}
