/** Internals for other Quorate packages and tests. */
export * from "./links.ts";
