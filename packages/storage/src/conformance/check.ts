/**
 * Conformance suites for the storage ports. Cases are plain data, so any test runner can run them. Each case
 * calls `make` to get a new store.
 */

export interface ConformanceCase {
  readonly name: string;
  /** Rejects if the store does not conform. */
  run(): Promise<void>;
}

export function check(condition: boolean, message: string): void {
  if (!condition) throw new Error(`Conformance check failed: ${message}`);
}

export async function checkRejects(promise: Promise<unknown>, message: string): Promise<void> {
  const rejected = await promise.then(
    () => false,
    () => true,
  );
  check(rejected, message);
}

export function bytes(...values: readonly number[]): Uint8Array {
  return Uint8Array.from(values);
}
