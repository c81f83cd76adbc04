/** The keys and values of the Node.js load generators. */
import { randomBytes } from "node:crypto";

// Use random values for fairness, because LevelDB would compress repetitive values and etcd would not.
const pool = randomBytes(1 << 22);

export const below = (limit: number): number => Math.floor(Math.random() * limit);
export const keyAt = (index: number, prefix = "key/"): string => `${prefix}${10_000_000 + index}`;

export function value({ valueBytes }: { readonly valueBytes: number }): Buffer {
  const start = below(pool.length - valueBytes);
  return pool.subarray(start, start + valueBytes);
}
