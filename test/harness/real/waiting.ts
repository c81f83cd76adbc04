/** Waits for conditions with a deadline, so that tests need no fixed sleeps. */

export interface Deadline {
  /** Default: 20 s, far longer than any step takes on an idle machine. */
  readonly withinMs?: number;
}

/** Sources of extra text for timeout errors, such as the last log lines of each node. */
export const diagnostics: Set<() => string> = new Set();

/** Sleeps. Use only between polls or if the duration is part of the test. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/**
 * Polls `probe` and returns its first result other than undefined or false. Exceptions are retried. The
 * timeout error includes the last result.
 */
export async function until<T>(
  what: string,
  probe: () => T | Promise<T>,
  { withinMs = 20_000 }: Deadline = {},
): Promise<Exclude<T, undefined | false>> {
  const endMs = performance.now() + withinMs;
  let last: unknown;
  do {
    try {
      const seen = await probe();
      if (seen !== undefined && seen !== false) return seen as Exclude<T, undefined | false>;
      last = seen;
    } catch (error) {
      last = error;
    }
    await pause(15);
  } while (performance.now() < endMs);
  const output = [...diagnostics].map((report) => `\n${report()}`).join("");
  throw new Error(
    `Timed out after ${withinMs} ms waiting until ${what}; last result: ${String(last)}${output}`,
    {
      cause: last,
    },
  );
}

/** Adds a timeout to `promise`. */
export async function within<T>(what: string, promise: Promise<T>, withinMs = 20_000): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(
      () => reject(new Error(`Timed out after ${withinMs} ms waiting for ${what}`)),
      withinMs,
    );
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}
