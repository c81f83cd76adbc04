/** Generators of session and candidate requests and responses. */
import type { CommandOf, RequestBody, ResponseBody } from "@quorate/protocol";
import fc from "fast-check";
import type { Basics } from "./storeArbitraries.ts";

type Acquire = CommandOf<"acquireLease">;

const words = fc.stringMatching(/^[a-z/0-9]{0,12}$/);
const spans = {
  limit: fc.integer({ min: 1, max: 10_000 }),
  consistency: fc.constantFrom("linearizable" as const, "local" as const),
};

export const timesToLive = fc.oneof(fc.integer({ min: 1, max: 86_400_000 }), fc.constant(Infinity));

/** Generates acquires, with optional preemption. */
export function eager(acquires: fc.Arbitrary<Acquire>): fc.Arbitrary<Acquire> {
  return fc.tuple(acquires, fc.boolean()).map(([acquire, preempt]) => ({
    ...acquire,
    ...(preempt ? { preempt } : {}),
  }));
}

export function sessionRequests({ naturals }: Basics): fc.Arbitrary<RequestBody> {
  return fc.oneof(
    fc.record({ kind: fc.constant("listSessions" as const), from: naturals, ...spans }),
    fc.record({
      kind: fc.constant("listCandidates" as const),
      name: fc.stringMatching(/^[a-z/0-9]{1,12}$/),
      ...spans,
    }),
  );
}

export function sessionResponses({ naturals, counts }: Basics): fc.Arbitrary<ResponseBody> {
  const session = fc.record({
    session: counts,
    ttlMs: timesToLive,
    idleMs: naturals,
    held: naturals,
    waiting: naturals,
    user: fc.constantFrom("", "app", "#7"),
    keys: naturals,
    holder: words,
  });
  const candidate = fc.record({
    session: counts,
    holder: words,
    term: naturals,
    fromMs: naturals,
    priority: fc.integer({ min: -2_147_483_647 }),
    state: fc.constantFrom("waiting" as const, "granted" as const, "held" as const, "ending" as const),
  });
  const page = { more: fc.boolean(), revision: naturals };
  return fc.oneof(
    fc.record({
      kind: fc.constant("sessions" as const),
      sessions: fc.array(session, { maxLength: 3 }),
      ...page,
    }),
    fc.record({
      kind: fc.constant("candidates" as const),
      candidates: fc.array(candidate, { maxLength: 3 }),
      ...page,
    }),
  );
}
