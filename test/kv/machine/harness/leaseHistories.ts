/** Generates lease command logs with few names, sessions and sequence numbers, so that commands often interact. */

import type { AppliedEntry } from "@quorate/kv/machine";
import { type Command, encodeProposal, latestClusterVersion, type Proposal } from "@quorate/protocol";
import fc from "fast-check";

const name = fc.constantFrom("x", "x", "y");
const session = fc.integer({ min: 1, max: 4 });
/** Low terms are the most likely to match a grant. */
const term = fc.constantFrom(1, 1, 1, 2, 2, 3, 4, 5, 7);
const lease = fc.record({ name, term });
const leaderTerm = fc.integer({ min: 1, max: 2 });
const someSessions = fc.array(fc.record({ session, renewals: fc.nat(1) }), { minLength: 1, maxLength: 3 });

const acquire: fc.Arbitrary<Extract<Command, { kind: "acquireLease" }>> = fc.record({
  kind: fc.constant("acquireLease" as const),
  names: fc.uniqueArray(name, { minLength: 1, maxLength: 2 }),
  wait: fc.oneof({ weight: 4, arbitrary: fc.constant(true) }, fc.constant(false)),
  priority: fc.integer({ min: -1, max: 1 }),
  requestHandover: fc.boolean(),
  isElection: fc.constantFrom(undefined, true as const),
  holder: fc.constant("me"),
  data: fc.constant(new Uint8Array(0)),
  format: fc.constant("bytes" as const),
  lockDelayMs: fc.constantFrom(0, 0, 500),
});

const eagerAcquire: fc.Arbitrary<Command> = acquire.map((command) => ({
  ...command,
  preempt: true as const,
}));

const bySession: fc.Arbitrary<Command> = fc.oneof(
  { weight: 4, arbitrary: acquire },
  { weight: 2, arbitrary: eagerAcquire },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("claimLease" as const), lease }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("releaseLease" as const), lease }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("loseLease" as const), lease }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant("cancelAcquire" as const),
      sequence: fc.integer({ min: 1, max: 12 }),
    }),
  },
  fc.record({ kind: fc.constant("closeSession" as const), session }),
  fc.record({
    kind: fc.constant("put" as const),
    key: fc.constantFrom("a", "b"),
    value: fc.constant(new Uint8Array(0)),
    format: fc.constant("bytes" as const),
    condition: fc.constant({ kind: "none" } as const),
    attached: fc.constant(true as const),
  }),
);

/** Commands from anonymous clients or the leader. */
const byOthers: fc.Arbitrary<Command> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant("leasesDue" as const),
      leaderTerm,
      due: fc.array(
        fc.record({
          what: fc.constantFrom(
            "passOn" as const,
            "revoke" as const,
            "finish" as const,
            "endDelay" as const,
            "grant" as const,
          ),
          name,
          term,
        }),
        { minLength: 1, maxLength: 3 },
      ),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant("expireSessions" as const),
      leaderTerm,
      sessions: someSessions,
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant("breakLease" as const),
      name,
      afterMs: fc.constantFrom(0, 100),
      force: fc.boolean(),
      ifTerm: fc.option(term, { nil: undefined, freq: 2 }),
    }),
  },
  fc.record({ kind: fc.constant("requestHandover" as const), name }),
  fc.record({
    kind: fc.constant("recordIdleTimes" as const),
    leaderTerm,
    sessions: fc.array(
      fc.record({ session, renewals: fc.nat(1), idleMs: fc.integer({ min: 1, max: 9_000 }) }),
      { minLength: 1, maxLength: 3 },
    ),
  }),
  fc.record({
    kind: fc.constant("renewSessions" as const),
    sessions: fc.array(session, { minLength: 1, maxLength: 2 }),
  }),
  fc.record({ kind: fc.constant("closeSession" as const), session }),
  fc.record({
    kind: fc.constant("put" as const),
    key: fc.constant("a"),
    value: fc.constant(new Uint8Array(0)),
    format: fc.constant("bytes" as const),
    condition: fc.constant({ kind: "none" } as const),
    fence: lease,
  }),
);

const step: fc.Arbitrary<Proposal> = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.record({
      origin: fc.record({
        kind: fc.constant("session" as const),
        session,
        sequence: fc.integer({ min: 1, max: 12 }),
        ackedBelow: fc.constantFrom(0, 1, 1, 3),
      }),
      command: bySession,
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ origin: fc.constant({ kind: "anonymous" } as const), command: byOthers }),
  },
);

export interface LeaseHistory {
  readonly proposals: readonly Proposal[];
  /** One per proposal. Neighbours often have the same index, as the commands of a batch do. */
  readonly entries: readonly AppliedEntry[];
}

export const leaseHistories: fc.Arbitrary<LeaseHistory> = leaseHistoriesOf({});
/** Most of these have dozens of commands. */
export const longLeaseHistories: fc.Arbitrary<LeaseHistory> = leaseHistoriesOf({ size: "medium" });

/** Starts with four sessions, the last with an infinite TTL, at the newest cluster version. */
function leaseHistoriesOf(size: fc.ArrayConstraints): fc.Arbitrary<LeaseHistory> {
  return fc.array(fc.tuple(step, fc.boolean()), { ...size, maxLength: 60 }).map((steps) => {
    const open: Proposal = { origin: { kind: "anonymous" }, command: { kind: "openSession", ttlMs: 5_000 } };
    const endless: Proposal = {
      ...open,
      command: { kind: "openSession", ttlMs: Infinity },
    };
    const raise: Proposal = {
      ...open,
      command: { kind: "raiseVersion", leaderTerm: 1, version: latestClusterVersion, release: "1.2.3" },
    };
    const first = [open, open, open, endless, raise];
    const proposals = [...first, ...steps.map(([proposal]) => proposal)];
    let index = 0;
    const entries = proposals.map((proposal, at): AppliedEntry => {
      const sharesIndex = at > first.length && steps[at - first.length]?.[1];
      if (!sharesIndex) index += 1;
      const term = index <= Math.max(first.length, proposals.length / 2) ? 1 : 2;
      return { index, term, kind: "command", data: encodeProposal(proposal) };
    });
    return { proposals, entries };
  });
}
