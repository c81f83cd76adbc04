/** Each case damages one part of the state, as a bug would, and then runs the command that must notice it. */
import { InvariantError } from "@quorate/base/pure";
import type { Acquisition, LeaseState, SessionState } from "@quorate/kv/machine";
import { type Command, maxIdleLeases } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { expire, grantedTerm, TestSession } from "./harness/leaseFixture.ts";
import { createLog, put, remove } from "./harness/log.ts";

function createScene() {
  const log = createLog();
  const { state } = log;
  const holder = new TestSession(log);
  const waiter = new TestSession(log);
  holder.run({ ...put("k", "v"), attached: true } as Command);
  const term = grantedTerm(holder.acquire("x"));
  waiter.acquire("x");
  const lease = state.leases.get("x") as LeaseState;
  const session = state.sessions.get(holder.id) as SessionState;
  const setLease = (change: Partial<LeaseState>) => state.leases.set("x", { ...lease, ...change });
  return { log, state, holder, waiter, term, lease, session, setLease };
}

const cases: Record<string, (scene: ReturnType<typeof createScene>) => void> = {
  "the store's size is too low"({ log, state }) {
    state.bytes = 0;
    log.run(put("other", ""));
  },
  "an empty store has a size"({ log, state }) {
    state.bytes += 1;
    log.run(remove("k"));
  },
  "a session without keys has an attached weight"({ log, session }) {
    session.attachedWeight += 1;
    log.run(remove("k"));
  },
  "the size of the leases becomes negative"({ log, state, holder, waiter }) {
    state.leaseBytes -= 1;
    expire(log, holder, waiter);
  },
  "a session without responses has response bytes"({ log, holder, session }) {
    session.responseBytes += 1;
    log.state.responseBytes += 1;
    log.runIn({ session: holder.id, sequence: 9, ackedBelow: 9 }, remove("none"));
  },
  "a session has more response bytes than the store"({ state, holder }) {
    state.responseBytes = 0;
    holder.run(remove("none"));
  },
  "a user frees what it does not hold"({ log, holder, session }) {
    session.owner = 7;
    expire(log, holder);
  },
  "a waiter is missing from its queue"({ log, waiter, setLease }) {
    setLease({ queue: [] });
    expire(log, waiter);
  },
  "a grant is missing from its lease"({ log, holder, setLease }) {
    setLease({ grants: [] });
    expire(log, holder);
  },
  "a held lease is granted"({ holder, term, lease, setLease }) {
    const grant = lease.grants[0] as Acquisition;
    setLease({ grants: [{ ...grant, term: term - 1 }, grant] });
    holder.acquire("x", { capacity: 2, downgrades: term });
  },
  "a grant does not get a higher term"({ state, holder, waiter }) {
    holder.acquire("shared", { capacity: 2 });
    state.revision -= 1;
    waiter.acquire("shared", { capacity: 2 });
  },
  "a held lease is evicted"({ state, holder }) {
    for (let n = 0; n <= maxIdleLeases; n += 1) state.idleLeases.set(String(n), "x");
    holder.acquire("y");
  },
};

describe("applying an entry", () => {
  it.each(Object.entries(cases))("fails an invariant if %s", (_, run) => {
    const scene = createScene();
    expect(() => run(scene)).toThrow(InvariantError);
  });

  it("does not replace a session that a forged snapshot gave a future id", () => {
    const { log, state, session } = createScene();
    state.sessions.set(log.entries.length + 1, session);
    expect(log.run({ kind: "openSession", ttlMs: 5_000 }).kind).toBe("refused");
  });

  it("tells apart two waiters that a forged snapshot gave the same ticket", () => {
    const { log, state, waiter } = createScene();
    const first = new TestSession(log);
    const second = new TestSession(log);
    const term = grantedTerm(waiter.acquire("y"));
    first.acquire("y");
    second.acquire(["z", "y"]);
    const [ahead, behind] = state.leases.get("y")?.queue ?? [];
    Object.assign(behind ?? {}, { ticket: ahead?.ticket });
    log.state.graceMs = 1;
    waiter.release("y", term);
    log.state.graceMs = 0;
    log.run({ kind: "leasesDue", leaderTerm: log.term, due: [{ what: "grant", name: "z", term: 1 }] });
    expect(state.leases.get("z")?.grants).toEqual([]);
  });
});
