/** Unstable API for the client and its recipes. */

export * from "./calls.ts";
export * from "./deadline.ts";
export * from "./encoding/habits.ts";
export * from "./encoding/keys.ts";
export * from "./encoding/lists.ts";
export * from "./encoding/paging.ts";
export * from "./encoding/values.ts";
export * from "./errors.ts";
export * from "./healthCheck.ts";
export * from "./iterators.ts";
export * from "./json.ts";
export * from "./options.ts";
export * from "./shutdownTimeouts.ts";
export * from "./stalls.ts";
export * from "./tracing.ts";
export * from "./warnings.ts";
