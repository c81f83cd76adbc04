/** The state machine's version number, which is replicated. See `machineVersion` in the command table. */
import { type Command, type CommandOf, commandSpecs } from "@quorate/protocol";
import type { ApplyContext, StoreState } from "./state.ts";

/** Thrown if a log or snapshot has a version that this release does not support and would misread. */
export class UnsupportedVersionError extends Error {
  readonly version: number;

  constructor(version: number, supported: number) {
    super(
      `The data has state machine version ${version}, but this release supports only up to ${supported}. ` +
        "The data is intact. Use a newer release",
    );
    this.name = "UnsupportedVersionError";
    this.version = version;
  }
}

/**
 * Raises the version, but only if the entry's Raft term is `leaderTerm`, the term in which the leader checked the
 * members' versions. If the version is unsupported, throws `UnsupportedVersionError` and changes nothing.
 */
export function raiseVersion(
  { state, term }: ApplyContext,
  { leaderTerm, version }: CommandOf<"raiseVersion">,
): void {
  if (leaderTerm === term) setVersion(state, Math.max(version, state.version));
}

/** Throws `UnsupportedVersionError` if this release does not support the version. */
export function setVersion(state: StoreState, version: number): void {
  if (version > state.supportedVersion) throw new UnsupportedVersionError(version, state.supportedVersion);
  state.version = version;
}

/**
 * Returns whether the command belongs to a later version than the store's. Members that run an older release treat such
 * a command as malformed. All other members must do the same, so that their states stay identical.
 */
export function isTooNew({ version }: StoreState, { kind }: Command): boolean {
  return commandSpecs[kind].since > version;
}
