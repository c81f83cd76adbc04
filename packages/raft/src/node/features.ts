/**
 * A feature is a named, versioned part of the state machine that only some members can run, such as an
 * application-defined machine. Members advertise their features in their hellos. Leadership moves to the voter that can
 * run the most features.
 */
import { type Configuration, type MemberId, reachedByQuorum } from "../core/index.ts";
import type { FeatureVersions } from "../ports/index.ts";

export interface Features {
  /** The highest version of each feature that this node can run now. */
  offered(): FeatureVersions;
  /** The highest version of each feature that the applied entries have used. */
  used(): FeatureVersions;
  /** Registers the function to call after `offered` or `used` has changed. */
  observe(listener: () => void): void;
}

/** The maximum number of features that a node may offer. */
export const maxFeatures = 32;

/**
 * Rates how well a voter could serve the features as the leader. A feature that a quorum offers outweighs all features
 * that are only in use. `offeredBy` returns undefined for a member that is not connected.
 *
 * The rating does not depend on which node computes it, as long as the nodes are connected to the same voters. A
 * transfer to a voter with a higher rating is therefore never reversed.
 */
export function fitness(
  voter: MemberId,
  configuration: Configuration,
  used: FeatureVersions,
  offeredBy: (member: MemberId) => FeatureVersions | undefined,
): number {
  let rating = 0;
  for (const [name, version] of offeredBy(voter) ?? []) {
    const inUse = used.get(name) ?? 0;
    const ofQuorum = reachedByQuorum(configuration, (id) => offeredBy(id)?.get(name) ?? 0);
    if (ofQuorum >= Math.max(1, inUse) && version >= ofQuorum) rating += maxFeatures + 1;
    if (inUse > 0 && version >= inUse) rating += 1;
  }
  return rating;
}

/** Formats features for a hello, for example `ledger:2,seats:1`. */
export function formatFeatures(features: FeatureVersions = new Map()): string {
  return [...features].map(([name, version]) => `${name}:${version}`).join(",");
}

/** Returns undefined if the text is malformed. */
export function parseFeatures(text: string): FeatureVersions | undefined {
  const features = new Map<string, number>();
  for (const item of text.split(",")) {
    const [, name, version] = /^([\w./-]{1,128}):([1-9][0-9]{0,15})$/.exec(item) ?? [];
    if (name === undefined || !Number.isSafeInteger(Number(version))) return undefined;
    features.set(name, Number(version));
  }
  return features.size <= maxFeatures ? features : undefined;
}
