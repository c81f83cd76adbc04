/**
 * Returns the first position from `low` up to `high` for which `isBefore` is false, or `high` if there is none. This is
 * a binary search, so all positions for which `isBefore` is true must come first.
 */
export function partitionPoint(low: number, high: number, isBefore: (at: number) => boolean): number {
  let from = low;
  let to = high;
  while (from < to) {
    const middle = Math.floor((from + to) / 2);
    if (isBefore(middle)) from = middle + 1;
    else to = middle;
  }
  return from;
}
