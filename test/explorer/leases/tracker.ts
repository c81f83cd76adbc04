/**
 * Converts between the model's leader state and the real `SessionTracker`.
 *
 * `SessionExpirer` depends on promises and timers, so the model restates its rules. A test checks that the
 * source lines in `mirrored` still exist.
 */
import type { SessionTracker } from "@quorate/kv";
import type { Model } from "./model.ts";
import type { Leader, TrackedSession } from "./world.ts";

export const never = -1;
export const untracked: TrackedSession = {
  seen: never,
  inheritedIdleMs: 0,
  checkpointed: never,
  checkpointing: never,
  expiring: false,
};

/** Each must appear exactly once in the sources of `SessionExpirer` and `SessionTracker`. */
export const mirrored: readonly string[] = [
  "return tracker === this.#tracker && point?.asLeader === true && point.term === tracker.term;",
  'if (!this.#isConfirmedBy(tracker, point)) end("notLeader");',
  'else if (tracker.expiring.has(session)) end("notNow");',
  "} else if (!tracker.canRenewLocally(session, found)) {",
  'tracker.touch(session, arrivedMs);\n      end("alive");',
  'if (this.#session(session) === undefined) return "ended";\n    tracker.touch(session, arrivedMs);',
  "if (await this.#isConfirmed(tracker)) {\n        tracker.begin(this.#ports.clock.bootMs(), this.#ports.store.sessions.entries());",
  "if (!this.#isConfirmedBy(tracker, point)) return undefined;",
  "if (!tracker.canRenewLocally(session, found)) return true;\n        tracker.touch(session, arrivedMs);",
  "return idleMs === 0 && !this.expiring.has(session) && !this.checkpointing.has(session);",
  'if (this.expiring.has(session) || this.hasPendingKeepAlive(session)) return undefined;\n    if (this.expiryMs(session, ttlMs) <= nowMs) return "expired";\n    return this.checkpointMs(session, ttlMs) <= nowMs ? "idle" : undefined;',
  "const action = this.actionFor(session, state, nowMs);",
  "return state?.renewals === renewals && tracker.actionFor(session, state, nowMs) === action;",
  "for (const { session } of sessions) tracker.expiring.add(session);",
  'tracker.expiring.delete(session);\n      if (outcome !== "applied") continue;',
  "if (this.#session(session) === undefined) tracker.forget(session);\n      else tracker.touch(session, this.#ports.clock.bootMs());",
  "for (const { session } of sessions) tracker.checkpointing.add(session);",
  "idleMs: tracker.idleMs(one.session, nowMs)",
  'tracker.checkpointing.delete(session);\n      if (outcome === "applied") tracker.checkpointedMs.set(session, nowMs);',
];

export function trackerOf(model: Model, leader: Leader): SessionTracker {
  const { tickMs } = model;
  const tracker = new model.subject.server.SessionTracker(
    leader.term,
    model.bound.hasShortTerms ? 0 : Number.POSITIVE_INFINITY,
  );
  if (leader.since !== never) {
    const idle = leader.tracked.map(({ inheritedIdleMs }) => ({ idleMs: inheritedIdleMs }));
    const sessions = model.stores.sessions.map((session, at) => [session, idle[at]!] as const);
    tracker.begin(leader.since * tickMs, sessions as unknown as Parameters<SessionTracker["begin"]>[1]);
  }
  for (const [at, session] of model.stores.sessions.entries()) {
    const { seen, checkpointed, checkpointing, expiring } = leader.tracked[at]!;
    if (seen !== never) tracker.lastSeenMs.set(session, seen * tickMs);
    if (checkpointed !== never) tracker.checkpointedMs.set(session, checkpointed * tickMs);
    if (checkpointing !== never) tracker.checkpointing.add(session);
    if (expiring) tracker.expiring.add(session);
  }
  for (const { client } of leader.keeping) tracker.arrive(model.stores.sessions[client]!);
  return tracker;
}

/**
 * Copies the tracker's state back into the model. The tracker does not know when a pending checkpoint was
 * proposed.
 */
export function withTracker(model: Model, leader: Leader, tracker: SessionTracker): Leader {
  const { tickMs, stores, ttlsMs } = model;
  const tracked = leader.tracked.map((before, at): TrackedSession => {
    const session = stores.sessions[at]!;
    const ttlMs = ttlsMs[at]!;
    const ticks = (ms: number | undefined): number => (ms === undefined ? never : ms / tickMs);
    const inheritedIdleMs = tracker.idleSinceMs(session) + ttlMs - tracker.expiryMs(session, ttlMs);
    return {
      seen: ticks(tracker.lastSeenMs.get(session)),
      inheritedIdleMs: Number.isNaN(inheritedIdleMs) ? before.inheritedIdleMs : inheritedIdleMs,
      checkpointed: ticks(tracker.checkpointedMs.get(session)),
      checkpointing: tracker.checkpointing.has(session) ? before.checkpointing : never,
      expiring: tracker.expiring.has(session),
    };
  });
  return { ...leader, tracked: tracked as unknown as Leader["tracked"] };
}

export function withTracked(leader: Leader, client: number, changes: Partial<TrackedSession>): Leader {
  const tracked = leader.tracked.map((account, at) => (at === client ? { ...account, ...changes } : account));
  return { ...leader, tracked: tracked as unknown as Leader["tracked"] };
}
