/** Returns the restored state of an empty log. */
import { asIndex, asTerm, type Configuration, type RestoredState } from "@quorate/raft";

export function emptyRestored(
  configuration: Configuration,
  info: Partial<RestoredState> = {},
): RestoredState {
  return {
    term: asTerm(0),
    vote: undefined,
    recoveryTarget: undefined,
    lastIncluded: { index: asIndex(0), term: asTerm(0) },
    snapshot: undefined,
    lastIndex: asIndex(0),
    termRuns: [],
    configurations: [{ index: asIndex(0), configuration }],
    bootCount: 1,
    ...info,
  };
}
