/** Chooses the disk request at which the power fails. */
import type { DeterministicRandom } from "@quorate/sim-cluster/random";
import type { Trigger } from "./volumes.ts";

export interface Aim {
  /** The cut comes within this many requests to one node's disk. */
  readonly withinRequests: number;
  /** If present, the requests are counted from the first write that contains these bytes. */
  readonly marker?: Buffer;
}

/** Values that take one journal slot, several slots, and more than the journal accepts. */
const mixedSizes = [10, 10, 100, 100, 500, 4_000, 4_100, 12_000, 31_000, 33_000];

/** Most starts take 50 to 150 requests. */
export const startAim: Aim = { withinRequests: 150 };

export const loadAims = {
  load: { withinRequests: 600, sizes: mixedSizes },
  /** A snapshot file begins with this text. */
  snapshot: { withinRequests: 40, sizes: mixedSizes, marker: Buffer.from("quorate snapshot") },
  /** A table ends with kTableMagicNumber (table/format.h in LevelDB). Large values fill the write buffer sooner. */
  table: {
    withinRequests: 40,
    sizes: [100, 31_000, 400_000],
    marker: Buffer.from("57fb808b247547db", "hex"),
  },
  /** Only opening a database writes a manifest that names the comparator. See `Series.#makeReopenDue`. */
  reopen: { withinRequests: 25, sizes: mixedSizes, marker: Buffer.from("leveldb.BytewiseComparator") },
} satisfies Record<string, Aim & { readonly sizes: readonly number[] }>;

export type LoadPhase = keyof typeof loadAims;
export type Phase = "firstStart" | "recovery" | LoadPhase;

export function triggerFor(aim: Aim, ids: readonly string[], random: DeterministicRandom): Trigger {
  const chosen = random.pick(ids);
  let remaining = random.between(1, aim.withinRequests);
  let { marker } = aim;
  return (id, bytes) => {
    if (id !== chosen) return false;
    if (marker !== undefined && !bytes?.includes(marker)) return false;
    marker = undefined;
    remaining -= 1;
    return remaining === 0;
  };
}
