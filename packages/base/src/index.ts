/**
 * @quorate/base: errors, assertions, time, cancellation and the ports that all packages share. A module belongs here
 * only if two packages need it and it knows nothing about Raft or keys.
 */
export * from "./callbacks.ts";
export * from "./cancellation.ts";
export * from "./checksum.ts";
export * from "./errors.ts";
export * from "./inFlightMap.ts";
export * from "./network.ts";
export * from "./optionNames.ts";
export * from "./ports.ts";
export * from "./pure/index.ts";
export * from "./realTime.ts";
export * from "./release.ts";
export * from "./retry.ts";
export * from "./scheduler.ts";
export * from "./system.ts";
export * from "./taskSet.ts";
export * from "./text.ts";
export * from "./timer.ts";
export * from "./waiting.ts";
