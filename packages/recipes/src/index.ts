/** The public types of the recipes. `@quorate/client` exports them all. */

export type * from "./api/barrier.ts";
export type * from "./api/group.ts";
export type * from "./api/queue.ts";
export type * from "./api/recipes.ts";
export type * from "./api/schedule.ts";
export type * from "./api/shards.ts";
