import { afterEffect, errorCode } from "@quorate/base";
import type { FencedOptions, KeySet, KeyValueStore } from "@quorate/client-base";
import { keyWeight, maxKeyBytes, maxRangeDeletes } from "@quorate/protocol";

/** One transaction can delete this many keys of any length. */
const limit = Math.floor(maxRangeDeletes / keyWeight("k".repeat(maxKeyBytes)));

/** Deletes the keys atomically if one transaction can do so, and otherwise page by page. Returns their number. */
export async function deleteKeys(
  kv: KeyValueStore,
  sets: readonly KeySet[],
  options: FencedOptions = {},
): Promise<number> {
  try {
    const { results } = await kv.txn({ then: sets.map((keys) => ({ delete: keys })) }, options);
    return results.reduce((sum, { deleted }) => sum + deleted, 0);
  } catch (error) {
    if (errorCode(error) !== "TOO_LARGE") throw error;
  }
  const { fence: _, ...reading } = options;
  let total = 0;
  try {
    for (const keys of sets) {
      // The pages have no common revision, because the deletes soon push it out of the history.
      for (let isLast = false; !isLast; ) {
        const { entries, cursor } = await kv.list(keys, { ...reading, keysOnly: true, limit });
        isLast = cursor === undefined;
        const from = entries[0]?.keyBytes;
        const to = entries.at(-1)?.keyBytes;
        total += await kv.deleteRange(isLast || !from || !to ? keys : { from, to }, options);
      }
    }
  } catch (error) {
    throw total === 0 ? error : afterEffect(error, `${total} keys were already deleted.`);
  }
  return total;
}
