/**
 * Bounds for the Raft explorer. The quick ones are explored exhaustively within seconds. The nightly run
 * adds the nightly ones, which may stop at `maxStates`.
 */
import type { Bound } from "./explore.ts";

const nothing: Bound = {
  timeouts: 0,
  proposals: 0,
  crashes: 0,
  duplicates: 0,
  overtakes: 0,
  slowWrites: 0,
  heartbeats: 0,
  maxStates: 3_000_000,
};

export type Named = Bound & { readonly name: string; readonly probes: readonly string[] };

const oneLeader: readonly string[] = ["a leader of term 1", "commit by a leader", "commit by a follower"];
const twoLeaders: readonly string[] = [...oneLeader, "a leader of term 2", "a truncation"];

export const quickBounds: readonly Named[] = [
  { ...nothing, name: "two elections", timeouts: 2, probes: twoLeaders },
  {
    ...nothing,
    name: "one election, a proposal, a crash, a slow write",
    timeouts: 1,
    proposals: 1,
    crashes: 1,
    slowWrites: 1,
    probes: oneLeader,
  },
  { ...nothing, name: "one election, two proposals", timeouts: 1, proposals: 2, probes: oneLeader },
  {
    ...nothing,
    name: "one election, a proposal, a message duplicated and one overtaken",
    timeouts: 1,
    proposals: 1,
    duplicates: 1,
    overtakes: 1,
    probes: oneLeader,
  },
];

export const deepBounds: readonly Named[] = [
  { ...nothing, name: "two elections and a slow write", timeouts: 2, slowWrites: 1, probes: twoLeaders },
  { ...nothing, name: "two elections and a crash", timeouts: 2, crashes: 1, probes: twoLeaders },
  { ...nothing, name: "two elections and a proposal", timeouts: 2, proposals: 1, probes: twoLeaders },
  {
    ...nothing,
    name: "two elections, two proposals, a crash, a duplicated message, a slow write",
    timeouts: 2,
    proposals: 2,
    crashes: 1,
    duplicates: 1,
    slowWrites: 1,
    heartbeats: 1,
    probes: oneLeader,
  },
];
