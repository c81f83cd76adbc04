/** Reports queues. Each node derives their activity from the commands that it applies, so no snapshot contains it. */
import type { ByteString, QueueReport } from "@quorate/protocol";
import { type Applied, createKeyMap, type StoreState } from "../machine/index.ts";

interface Activity {
  /** When each session last received from the queue, was told to, or extended or ended a delivery. */
  readonly seenMs: Map<number, number>;
  /** The number of acks as of `ackedMs`. It decays exponentially, like a load average. */
  acked: number;
  ackedMs: number;
  lastError: ByteString;
  /** Starts as true, because the pause may be older than the snapshot from which this node started. */
  mayBePaused: boolean;
  /** When the latest pause ended. */
  resumedMs: number;
}

const minuteMs = 60_000;
const maxEmptyQueues = 10_000;

export class QueueMonitor {
  readonly #store: StoreState;
  readonly #byName = createKeyMap<Activity>();
  #sweptMs = 0;

  constructor(store: StoreState) {
    this.#store = store;
  }

  applied({ queues, proposal }: Applied): void {
    if (queues === undefined || proposal === undefined) return;
    const { command, origin, timeMs = 0 } = proposal;
    if (Math.abs(timeMs - this.#sweptMs) > minuteMs) {
      this.#sweptMs = timeMs;
      for (const name of this.#byName.keysArray()) {
        if (!this.#isInUse(name, timeMs)) this.#byName.delete(name);
      }
    }
    for (const [name, reason] of queues) {
      const known = this.#byName.get(name);
      const activity = known ?? {
        seenMs: new Map(),
        acked: 0,
        ackedMs: 0,
        lastError: "",
        mayBePaused: true,
        resumedMs: 0,
      };
      if (known === undefined && this.#byName.size < this.#store.queues.byName.size + maxEmptyQueues) {
        this.#byName.set(name, activity);
      }
      if (reason !== "") activity.lastError = reason;
      if (("visibilityTimeoutMs" in command || "answer" in command) && "session" in origin) {
        activity.seenMs.set(origin.session, timeMs);
      }
      if (command.kind === "settleMessage" && command.answer === "ack") {
        [activity.acked, activity.ackedMs] = [ackedAt(activity, timeMs) + 1, timeMs];
      }
      if (command.kind !== "pauseQueue") continue;
      if (activity.mayBePaused && !command.isPaused) activity.resumedMs = timeMs;
      activity.mayBePaused = command.isPaused;
    }
  }

  /** Records that the leader has answered a poll, which a receive will follow. */
  pollAnswered(name: ByteString, session: number, nowMs: number): void {
    this.#byName.get(name)?.seenMs.set(session, nowMs);
  }

  /** Lists the sessions that were seen within `withinMs`. Also forgets those that have ended. */
  *recentSessions(name: ByteString, nowMs: number, withinMs: number): Iterable<number> {
    const seenMs = this.#byName.get(name)?.seenMs;
    for (const [session, atMs] of seenMs ?? []) {
      if (!this.#store.sessions.has(session)) seenMs?.delete(session);
      else if (Math.abs(nowMs - atMs) < withinMs) yield session;
    }
  }

  /** Returns the first name that is not below `from`, of a queue that has messages or workers or is paused. */
  firstName(from: ByteString, nowMs: number): ByteString | undefined {
    const stored = this.#store.queues.byName.getPairOrNextHigher(from)?.[0];
    for (const name of this.#byName.keys(from)) {
      if (stored !== undefined && name >= stored) break;
      if (this.#isInUse(name, nowMs)) return name;
    }
    return stored;
  }

  /** Returns for how long a worker could have received the oldest ready message, which excludes a pause. */
  backlogMs({ name, isPaused, oldestReadyAgeMs }: Omit<QueueReport, "idleWorkers">, nowMs: number): number {
    return isPaused ? 0 : Math.min(oldestReadyAgeMs, nowMs - (this.#byName.get(name)?.resumedMs ?? 0));
  }

  /** An unknown name is reported as an empty queue. Only the leader knows who waits. */
  report(name: ByteString, nowMs: number): Omit<QueueReport, "idleWorkers"> {
    const { messages, readyByAge, isPaused = false } = this.#store.queues.byName.get(name) ?? {};
    const activity = this.#byName.get(name);
    const oldest = readyByAge?.minKey();
    return {
      name,
      ready: messages?.ready.size ?? 0,
      heldBack: messages?.heldBack.size ?? 0,
      delayed: messages?.delayed.size ?? 0,
      inFlight: messages?.inFlight.size ?? 0,
      dead: messages?.dead.size ?? 0,
      isPaused,
      oldestReadyAgeMs: oldest ? Math.max(0, Math.floor(nowMs) - oldest.atMs) : 0,
      workers: this.#workers(name, nowMs),
      ackedPerMinute: activity ? Math.round(ackedAt(activity, nowMs)) : 0,
      lastError: activity?.lastError ?? "",
    };
  }

  #isInUse(name: ByteString, nowMs: number): boolean {
    return this.#workers(name, nowMs) > 0 || this.#store.queues.byName.has(name);
  }

  /** Also forgets the sessions that are no longer workers. */
  #workers(name: ByteString, nowMs: number): number {
    const seenMs = this.#byName.get(name)?.seenMs;
    for (const [session, atMs] of seenMs ?? []) {
      if (nowMs - atMs > minuteMs || !this.#store.sessions.has(session)) seenMs?.delete(session);
    }
    return seenMs?.size ?? 0;
  }
}

function ackedAt({ acked, ackedMs }: Activity, nowMs: number): number {
  return acked * Math.exp(Math.min(0, ackedMs - nowMs) / minuteMs);
}
