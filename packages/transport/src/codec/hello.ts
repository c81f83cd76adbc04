/** The parts of a hello that members and clients share: the role, the protocol version and numbers. */
import type { Refusal } from "@quorate/base";

/** The value of `role` in the hello of a member. */
export const peerRole = "peer";

export interface VersionRange {
  readonly min: number;
  readonly max: number;
}

/** The peer protocol versions that this release supports. */
export const peerVersions: VersionRange = { min: 11, max: 11 };

/** Formats a range for a hello, for example `1-3`. */
export function formatVersions(range: VersionRange): string {
  return `${range.min}-${range.max}`;
}

const shape = /^([1-9][0-9]{0,5})-([1-9][0-9]{0,5})$/;

export function parseVersions(text: string | undefined): VersionRange | undefined {
  const match = shape.exec(text ?? "");
  if (match === null) return undefined;
  const range = { min: Number(match[1]), max: Number(match[2]) };
  return range.min <= range.max ? range : undefined;
}

/** Returns undefined unless `text` is a safe integer in decimal, without a sign or leading zeros. */
export function readCount(text: string | undefined): number | undefined {
  if (text === undefined || !/^(0|[1-9][0-9]{0,15})$/.test(text)) return undefined;
  const value = Number(text);
  return Number.isSafeInteger(value) ? value : undefined;
}

export type Negotiated = { readonly kind: "agreed"; readonly version: number } | Refusal;

/**
 * Selects the highest protocol version that both sides support. `theirs` is the `protocol` field of the remote hello.
 *
 * Both sides compute the same result, so no further message is needed. Rolling upgrades work as long as
 * consecutive releases share a version. If there is no common version, the result is a refusal that names the version
 * range of each side.
 */
export function negotiate(own: VersionRange, theirs: string | undefined): Negotiated {
  const range = parseVersions(theirs);
  if (range !== undefined) {
    const version = Math.min(own.max, range.max);
    if (version >= Math.max(own.min, range.min)) return { kind: "agreed", version };
  }
  const received = range === undefined ? "an invalid version range" : `versions ${formatVersions(range)}`;
  return {
    kind: "refuse",
    code: "VERSION",
    reason:
      `Protocol mismatch: received ${received}, but this node supports versions ${formatVersions(own)}. ` +
      "Upgrade the older side. Consecutive releases are compatible.",
  };
}
