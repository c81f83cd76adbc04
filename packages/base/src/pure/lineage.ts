/**
 * A cluster that is restored or rebuilt keeps the second half of its predecessor's id. That half therefore identifies
 * the lineage: all clusters that descend from one bootstrap, through any number of restores.
 */
const lineageDigits = 16;

export function lineageOf(clusterId: string): string {
  return clusterId.slice(-lineageDigits);
}

/** Combines a new, random cluster id with the lineage of `predecessor`. */
export function successorId(randomId: string, predecessor: string): string {
  return randomId.slice(0, -lineageDigits) + lineageOf(predecessor);
}

export function isSameLineage(clusterId: string, other: string): boolean {
  return lineageOf(clusterId) === lineageOf(other);
}
