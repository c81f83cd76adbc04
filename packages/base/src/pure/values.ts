/** Readers of unknown values. They avoid `instanceof Error`, which fails for errors from another realm. */

/** Returns true for an object that is neither null nor an array. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Returns the message of an error, or the text of any other thrown value. Never throws. */
export function errorText(error: unknown): string {
  try {
    const message = isRecord(error) ? error.message : undefined;
    return typeof message === "string" ? message : String(error);
  } catch {
    // A getter or a proxy threw, or the value has no prototype.
    return "The thrown value cannot be converted to text";
  }
}

/** Returns the `code` of an error, such as `ENOENT`. */
export function errorCode(error: unknown): unknown {
  return isRecord(error) ? error.code : undefined;
}
