/** The changes of the record that counts the attempts of a leader or a shard. */
import { invariant, unreachable } from "@quorate/base";
import { type Attempts, isConsistent, noAttempts } from "@quorate/protocol";
import { failureText } from "./attempt.ts";

export type Verdict =
  /**
   * After `healthy`, earlier failures and crashes no longer matter. An `excused` attempt did not end because of the
   * work. Neither did one that was `shutDown`, which also ends a row of crashes.
   */
  | { readonly kind: "healthy" | "excused" | "shutDown" }
  | { readonly kind: "failed" | "crashed"; readonly error: unknown };

/** What the store says about an attempt whose holder is about to record its end. */
type AttemptState =
  /** The attempt has started, and has no end yet. */
  | { readonly kind: "open"; readonly record: Attempts }
  /** There is no record, because the attempt has run for a minute or the store was full. */
  | { readonly kind: "unrecorded" }
  /** The next holder found no end, and has counted a crash. */
  | { readonly kind: "presumedCrashed"; readonly record: Attempts }
  /** The attempt has an end, or the record is about later attempts. */
  | { readonly kind: "closed" };

function stateOf(record: Attempts | undefined, term: number): AttemptState {
  if (record === undefined) return { kind: "unrecorded" };
  if (record.term === term) return { kind: "open", record };
  if (record.crashedTerm === term) return { kind: "presumedCrashed", record };
  return { kind: "closed" };
}

/** Returns the record with the verdict on the attempt of `term`, or undefined if nothing changes. */
export function withVerdict(
  record: Attempts | undefined,
  term: number,
  verdict: Verdict,
): Attempts | undefined {
  const state = stateOf(record, term);
  switch (state.kind) {
    case "open":
      return ended(state.record, verdict);
    case "unrecorded":
      // A crash of innocent work does not count, but a failure still raises the alarm.
      return verdict.kind === "failed" ? ended(noAttempts, verdict) : undefined;
    case "presumedCrashed":
      return verdict.kind === "crashed" ? undefined : withoutCrash(state.record, verdict);
    case "closed":
      return undefined;
    default:
      return unreachable(state);
  }
}

export function started(before: Attempts, term: number): Attempts {
  invariant(before.term === 0, "an attempt starts after the previous one has an end", { before, term });
  return checked({ ...before, term });
}

/** Ends the open attempt. */
export function ended(before: Attempts, verdict: Verdict): Attempts {
  const closed = { ...before, term: 0 };
  const outOfRow = { ...closed, crashes: 0, crashedTerm: 0 };
  switch (verdict.kind) {
    case "healthy":
      return noAttempts;
    case "excused":
      return closed;
    case "shutDown":
      return outOfRow;
    case "failed":
      return checked({ ...outOfRow, failures: before.failures + 1, reason: failureText(verdict.error) });
    case "crashed": {
      invariant(before.term !== 0, "only an open attempt can crash", { before });
      const crash = { crashes: before.crashes + 1, crashedTerm: before.term };
      return checked({ ...closed, ...crash, reason: failureText(verdict.error) });
    }
    default:
      return unreachable(verdict);
  }
}

/** Replaces the latest crash with `verdict`. The next holder's attempt stays open, and keeps the crashes before it. */
function withoutCrash(before: Attempts, verdict: Verdict): Attempts {
  const { failures, reason } = ended(before, verdict);
  return checked({ term: before.term, failures, crashes: before.crashes - 1, crashedTerm: 0, reason });
}

function checked(record: Attempts): Attempts {
  invariant(isConsistent(record), "the counters of attempts agree", { record });
  return record;
}
