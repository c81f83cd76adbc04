/** Returns the result of `promise`. `run` must advance virtual time until `isDone` returns true. */
export async function outcomeIn<T>(
  run: (forMs: number, isDone: () => boolean) => Promise<unknown>,
  promise: Promise<T>,
  withinMs: number,
): Promise<T> {
  let end: (() => T) | undefined;
  promise.then(
    (value) => {
      end = () => value;
    },
    (error: unknown) => {
      end = () => {
        throw error;
      };
    },
  );
  await run(withinMs, () => end !== undefined);
  if (end === undefined) throw new Error(`The promise did not settle within ${withinMs} ms.`);
  return end();
}
