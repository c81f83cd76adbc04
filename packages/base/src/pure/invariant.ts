/** Thrown when an invariant is violated. The node stops, because its state can no longer be trusted. */
export class InvariantError extends Error {
  readonly data: Readonly<Record<string, unknown>>;

  constructor(message: string, data: Readonly<Record<string, unknown>>) {
    super(`Invariant violated: ${message} ${JSON.stringify(data)}`);
    this.name = "InvariantError";
    this.data = data;
  }
}

/**
 * Throws `InvariantError` if `condition` is false. The check also runs in production. `message` states the expected
 * condition.
 */
export function invariant(
  condition: boolean,
  message: string,
  data: Readonly<Record<string, unknown>> = {},
): asserts condition {
  if (!condition) throw new InvariantError(message, data);
}

/** Use as the `default` of a `switch` to make the compiler check that the switch is exhaustive. */
export function unreachable(value: never): never {
  throw new InvariantError("every member of the union is handled", { value });
}
