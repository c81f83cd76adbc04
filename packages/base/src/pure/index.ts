/** @quorate/base/pure: the part of the package that pure layers may import. It is synchronous and does no I/O. */
export * from "./histogram.ts";
export * from "./invariant.ts";
export * from "./values.ts";
