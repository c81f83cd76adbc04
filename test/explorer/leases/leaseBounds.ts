/**
 * Bounds for the lease explorer. The quick ones are explored exhaustively within seconds. The nightly run
 * adds the nightly ones, which may stop at `maxStates`.
 */
import type { LeaseBound } from "./model.ts";

/** Longer than any exploration. */
const foreverMs = 1_000_000;
const nothing = {
  renewals: [0, 0],
  elections: 0,
  acquires: 0,
  releases: 0,
  breaks: 0,
  duplicates: 0,
} as const;

/** The first client holds the lease and may stop renewing. The second waits, and uses a grant immediately. */
const silence: Omit<LeaseBound, "name" | "budget" | "probes"> = {
  from: "held",
  ticks: 7,
  ttlsMs: [1_000, foreverMs],
  isSecondPrompt: true,
  maxStates: 3_000_000,
};
/** No session expires, and each message of the second client is a separate step. */
const handover: Omit<LeaseBound, "name" | "budget" | "probes"> = {
  ...silence,
  ticks: 1,
  ttlsMs: [foreverMs, foreverMs],
  isSecondPrompt: false,
};
/** A progress record is possible at every tick, so a TTL of three ticks keeps the number of states small. */
const shortTerms: typeof silence = { ...silence, ticks: 4, ttlsMs: [600, foreverMs], hasShortTerms: true };
/** The first client's release claims the lease for its next acquire. */
const requeued: Omit<LeaseBound, "name" | "budget"> = {
  ...silence,
  from: "requeued",
  ticks: 3,
  ttlsMs: [600, foreverMs],
  probes: ["a grant that a release claimed", "an inherited deadline", "finish", "an expiry"],
};
const expired: readonly string[] = [
  "a progress record",
  "a logged renewal",
  "an expiry",
  "a grant that was claimed",
];
const handedOver: readonly string[] = ["passOn", "a grant that was claimed", "a renewal outside the log"];

export const quickLeaseBounds: readonly LeaseBound[] = [
  {
    ...silence,
    name: "a holder that is renewed once, an election",
    budget: { ...nothing, renewals: [1, 0], elections: 1 },
    probes: [...expired, "a renewal by a deposed leader"],
  },
  {
    ...silence,
    name: "a holder that is renewed once, a duplicate keep-alive",
    budget: { ...nothing, renewals: [1, 0], duplicates: 1 },
    probes: expired,
  },
  {
    ...silence,
    name: "a break, a holder that is renewed once",
    budget: { ...nothing, renewals: [1, 0], breaks: 1 },
    probes: [...expired, "finish"],
  },
  {
    ...handover,
    name: "a release, a claim, an unclaimed grant, a reacquire",
    budget: { ...nothing, renewals: [1, 1], releases: 1, acquires: 1 },
    probes: [...handedOver, "a grant that was acquired"],
  },
  {
    ...shortTerms,
    name: "short terms, a holder that is renewed once, an election",
    budget: { ...nothing, renewals: [1, 0], elections: 1 },
    probes: [...expired, "an early record"],
  },
  {
    ...shortTerms,
    name: "short terms, two elections",
    budget: { ...nothing, elections: 2 },
    probes: ["an early record", "an expiry"],
  },
  {
    ...shortTerms,
    name: "short terms, a break, an election",
    budget: { ...nothing, breaks: 1, elections: 1 },
    probes: ["timer progress", "finish"],
  },
  {
    ...silence,
    name: "a late response to an acquire, a break, one renewal",
    from: "granted",
    ticks: 4,
    ttlsMs: [600, foreverMs],
    budget: { ...nothing, renewals: [1, 0], breaks: 1 },
    probes: ["an inherited deadline", "finish", "an expiry"],
  },
  {
    ...requeued,
    name: "a release to the same session, a break",
    budget: { ...nothing, releases: 1, breaks: 1 },
  },
];

export const deepLeaseBounds: readonly LeaseBound[] = [
  {
    ...requeued,
    name: "a release to the same session, a break, one renewal",
    budget: { ...nothing, renewals: [1, 0], releases: 1, breaks: 1 },
  },
  {
    ...requeued,
    name: "a release to the same session, a break, an election",
    budget: { ...nothing, releases: 1, breaks: 1, elections: 1 },
  },
  {
    ...shortTerms,
    name: "a late response to an acquire, a break, one renewal, an election",
    from: "granted",
    budget: { ...nothing, renewals: [1, 0], breaks: 1, elections: 1 },
    probes: ["an inherited deadline", "finish", "an expiry"],
  },
  {
    ...shortTerms,
    name: "short terms, a break, a holder that is renewed once, two elections",
    budget: { ...nothing, renewals: [1, 0], breaks: 1, elections: 2 },
    probes: ["an early record", "finish"],
  },
  {
    ...silence,
    name: "a holder that is renewed twice, an election, a duplicate keep-alive",
    ticks: 8,
    budget: { ...nothing, renewals: [2, 0], elections: 1, duplicates: 1 },
    probes: [...expired, "a renewal by a deposed leader"],
  },
  {
    ...silence,
    name: "a holder that is renewed once, two elections",
    budget: { ...nothing, renewals: [1, 0], elections: 2 },
    probes: [...expired, "a renewal by a deposed leader"],
  },
  {
    ...silence,
    name: "a break, a holder that is renewed once, an election",
    budget: { ...nothing, renewals: [1, 0], elections: 1, breaks: 1 },
    probes: [...expired, "finish"],
  },
  {
    ...silence,
    name: "two clients that stop renewing",
    from: "free",
    ticks: 9,
    ttlsMs: [1_000, 1_000],
    isSecondPrompt: false,
    budget: { ...nothing, renewals: [2, 2], acquires: 2, elections: 1 },
    probes: ["a grant that was acquired"],
  },
  {
    ...handover,
    name: "a release, a claim, an unclaimed grant, a reacquire, an election",
    budget: { ...nothing, renewals: [1, 1], releases: 1, acquires: 1, elections: 1 },
    probes: [...handedOver, "a grant that was acquired"],
  },
];
