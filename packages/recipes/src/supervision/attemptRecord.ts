/** The changes of the record that counts the attempts of a leader or a shard. */
import { invariant } from "@quorate/base";
import { type Attempts, isConsistent, noAttempts } from "@quorate/protocol";
import { failureText } from "./attempt.ts";
import { crashesInRowAfter, type Fate } from "./crashRule.ts";

export type Verdict =
  | { readonly kind: Exclude<Fate, "failed" | "crashed"> }
  | { readonly kind: "failed" | "crashed"; readonly error: unknown };

/** Returns the record with the verdict on the attempt of `term`, or undefined if nothing changes. */
export function withVerdict(
  record: Attempts | undefined,
  term: number,
  verdict: Verdict,
): Attempts | undefined {
  // There is no record if the attempt has run for a minute or the store was full. A crash of innocent work does not
  // count, but a failure still raises the alarm.
  if (record === undefined) return verdict.kind === "failed" ? ended(noAttempts, verdict) : undefined;
  if (record.term === term) return ended(record, verdict);
  // The next holder found no end, and has counted a crash.
  if (record.crashedTerm === term && verdict.kind !== "crashed") return withoutCrash(record, verdict);
  // The attempt has an end, or the record is about later attempts.
  return undefined;
}

export function started(before: Attempts, term: number): Attempts {
  invariant(before.term === 0, "an attempt starts after the previous one has an end", { before, term });
  return checked({ ...before, term });
}

/** Ends the open attempt. After a healthy one, earlier failures no longer matter either. */
export function ended(before: Attempts, verdict: Verdict): Attempts {
  if (verdict.kind === "healthy") return noAttempts;
  const hasCrashed = verdict.kind === "crashed";
  invariant(!hasCrashed || before.term !== 0, "only an open attempt can crash", { before });
  const crashes = crashesInRowAfter(before.crashes, verdict.kind);
  const crashedTerm = hasCrashed ? before.term : before.crashedTerm;
  return checked({
    ...before,
    term: 0,
    failures: before.failures + Number(verdict.kind === "failed"),
    crashes,
    crashedTerm: crashes === 0 ? 0 : crashedTerm,
    reason: hasCrashed || verdict.kind === "failed" ? failureText(verdict.error) : before.reason,
  });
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
