/** The cluster version, which is replicated. See `latestClusterVersion` in the command table. */
import { type RequiredVersion, unsupportedVersion } from "@quorate/base/pure";
import type { CommandOf, Malformed } from "@quorate/protocol";
import { upgradeLimits } from "./quota/limits.ts";
import type { ApplyContext, StoreState } from "./state/store.ts";

/** Thrown at an entry or a snapshot that needs a later release. Skipping it would make this store differ. */
export class UnsupportedVersionError extends Error {
  override readonly name = "UnsupportedVersionError";
}

/**
 * Raises the version, but only if the entry's Raft term is `leaderTerm`, the term in which the leader checked the
 * members' versions. If the version is unsupported, throws `UnsupportedVersionError` and changes nothing.
 */
export function raiseVersion(
  { state, term }: ApplyContext,
  { leaderTerm, ...required }: CommandOf<"raiseVersion">,
): void {
  const { version } = state;
  if (leaderTerm !== term || required.version <= version) return;
  setVersion(state, required);
  upgradeLimits(state, version);
}

/** Throws `UnsupportedVersionError` if this release does not support the version. */
export function setVersion(state: StoreState, required: RequiredVersion): void {
  if (required.version > state.supportedVersion) {
    throw new UnsupportedVersionError(unsupportedVersion(required, state.supportedVersion));
  }
  state.version = required.version;
  state.release = required.release;
}

/** Returns the error for an entry that a later release has written without raising the version first. */
export function undecodable(index: number, { reason }: Malformed): UnsupportedVersionError {
  return new UnsupportedVersionError(
    `This release cannot decode the committed entry ${index}. ${reason} The data is intact. ` +
      "Use the newest release that any member of this cluster has run.",
  );
}
