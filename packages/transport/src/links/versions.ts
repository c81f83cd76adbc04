/**
 * Protocol versions: each side shows the range that it speaks, and both take the highest that is in both.
 *
 * The choice is computed on both sides from the same two ranges, so that it needs no further message; an
 * upgrade of one node at a time works as long as neighbouring releases share a version.
 */
import type { Refusal } from "@quorate/raft";

export interface VersionRange {
  readonly min: number;
  readonly max: number;
}

/** The peer protocol versions that this release supports. */
export const peerVersions: VersionRange = { min: 1, max: 1 };

/** `1-3`, as it stands in a hello. */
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

export type Negotiated = { readonly kind: "agreed"; readonly version: number } | Refusal;

/** `theirs` is the field of the other side's hello. A refusal names both ranges. */
export function negotiate(own: VersionRange, theirs: string | undefined): Negotiated {
  const range = parseVersions(theirs);
  if (range !== undefined) {
    const version = Math.min(own.max, range.max);
    if (version >= Math.max(own.min, range.min)) return { kind: "agreed", version };
  }
  const shown = range === undefined ? "no version that can be read" : `versions ${formatVersions(range)}`;
  return {
    kind: "refuse",
    code: "VERSION",
    reason:
      `You show ${shown} of the protocol, and this node speaks versions ${formatVersions(own)}. ` +
      "Upgrade the older of the two; neighbouring releases understand each other.",
  };
}
