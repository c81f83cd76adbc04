import { invalidArgument, type Random } from "@quorate/base";
import { hashNumber, hashText } from "./hash.ts";

/**
 * A seeded random generator (sfc32) with independent named streams. Using one stream does not affect the others. The
 * generator uses only integer and basic floating-point arithmetic, so a seed gives the same run on every machine.
 */
export interface DeterministicRandom extends Random {
  /** A multiple of 2^-32 in [0, 1). */
  fraction(): number;
  /** An integer in [0, count). */
  below(count: number): number;
  /** An integer in [from, to]. */
  between(from: number, to: number): number;
  happens(probability: number): boolean;
  pick<T>(list: readonly T[]): T;
  /** Returns a shuffled copy. */
  shuffled<T>(list: readonly T[]): T[];
  /** An exponentially distributed value, capped at 20 times the mean. */
  exponential(mean: number): number;
}

/** Computes the natural logarithm on (0, 1] with a series, because Math.log can differ between engines. */
function naturalLog(value: number): number {
  let mantissa = value;
  let halvings = 0;
  while (mantissa < 0.5) {
    mantissa *= 2;
    halvings += 1;
  }
  const z = (mantissa - 1) / (mantissa + 1);
  const square = z * z;
  let term = z;
  let sum = 0;
  for (let divisor = 1; divisor < 20; divisor += 2) {
    sum += term / divisor;
    term *= square;
  }
  return 2 * sum - halvings * Math.LN2;
}

export function createRandom(seed: number, stream: string): DeterministicRandom {
  if (typeof seed !== "number" || typeof stream !== "string") {
    throw invalidArgument("createRandom() needs a number as its seed, and a string that names the stream.");
  }
  let a = hashNumber(hashText(0x811c9dc5, stream), seed);
  let b = hashNumber(a, seed + 1);
  let c = hashNumber(b, seed + 2);
  let counter = 1;
  const uint32 = (): number => {
    const sum = (a + b + counter) | 0;
    counter = (counter + 1) | 0;
    a = b ^ (b >>> 9);
    b = (c + (c << 3)) | 0;
    c = ((c << 21) | (c >>> 11)) + sum;
    c |= 0;
    return sum >>> 0;
  };
  for (let warmUp = 0; warmUp < 12; warmUp += 1) uint32();
  const fraction = (): number => uint32() / 0x1_0000_0000;
  const below = (count: number): number => Math.floor(fraction() * count);
  return {
    uint32,
    fraction,
    below,
    between: (from, to) => from + below(to - from + 1),
    happens: (probability) => fraction() < probability,
    pick: <T>(list: readonly T[]): T => list[below(list.length)] as T,
    shuffled: <T>(list: readonly T[]): T[] => {
      const copy = [...list];
      for (let last = copy.length - 1; last > 0; last -= 1) {
        const other = below(last + 1);
        const kept = copy[last] as T;
        copy[last] = copy[other] as T;
        copy[other] = kept;
      }
      return copy;
    },
    exponential: (mean) => Math.min(20 * mean, -mean * naturalLog(1 - fraction())),
  };
}

/** Returns a key of `weights` with a probability in proportion to its value, or undefined if no value is positive. */
export function pickWeighted<Key extends string>(
  random: DeterministicRandom,
  weights: Readonly<Partial<Record<Key, number>>>,
): Key | undefined {
  const entries = Object.entries(weights) as [Key, number | undefined][];
  let at = random.fraction() * entries.reduce((total, [, weight = 0]) => total + weight, 0);
  for (const [key, weight = 0] of entries) {
    at -= weight;
    if (at < 0) return key;
  }
  return undefined;
}
