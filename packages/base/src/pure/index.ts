/** @quorate/base/pure: the part of the package that pure layers may import. It is synchronous and does no I/O. */

export * from "./codec/bytes.ts";
export * from "./codec/field.ts";
export * from "./codec/table.ts";
export * from "./codec/values.ts";
export * from "./codes.ts";
export type * from "./conditions.ts";
export * from "./histogram.ts";
export * from "./invariant.ts";
export * from "./lineage.ts";
export * from "./search.ts";
export * from "./standing.ts";
export * from "./values.ts";
export * from "./version.ts";
