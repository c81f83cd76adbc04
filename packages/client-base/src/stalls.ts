/** Tells a task whether its watch has stalled, without a member of the watch that an application would see. */

const stalls = new WeakMap<object, () => string | undefined>();

export function exposeStall(watch: object, stall: () => string | undefined): void {
  stalls.set(watch, stall);
}

/** Describes the stall of a watch that is open, if it has one. */
export function stallOf(watch: object): string | undefined {
  return stalls.get(watch)?.();
}
