/** Decides when a peer is warm. */
import type { Peer } from "./peers.ts";

export const sliceSeconds = 0.5;
export const maxWarmUpSeconds = 30;
/**
 * V8 optimizes a function after thousands of calls, and noise can hide so slow a rise. Concurrent callers need fewer
 * operations, because they share the code that runs only once for each commit.
 */
const minOperationsOfOneCaller = 10_000;
const maxRise = 1.03;

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

/** `rates` has the operations per second of each slice so far. Compares its last third with the third before. */
export function isLevel(rates: readonly number[], callers: number): boolean {
  const third = Math.max(2, Math.floor(rates.length / 3));
  if (rates.length < 2 * third) return false;
  if (sum(rates) * sliceSeconds < minOperationsOfOneCaller / callers) return false;
  return sum(rates.slice(-third)) <= maxRise * sum(rates.slice(-2 * third, -third));
}

const lastFeatures = new WeakMap<Peer, string>();

/**
 * Returns the length of a peer's next warm-up, in a group with too many rows to wait until each is level. Its peers
 * keep running, so a row only has to warm up the code that earlier rows did not run.
 */
export function fixedWarmUpSeconds(peer: Peer, feature: string): number {
  const last = lastFeatures.get(peer);
  lastFeatures.set(peer, feature);
  // etcd is compiled ahead of time, and each command is a new process.
  if (peer.spec.server === "etcd" || peer.spec.isCommand || last === feature) return sliceSeconds;
  return last === undefined ? 8 : 2;
}
