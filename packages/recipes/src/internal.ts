/** The recipes, for the client that hosts them. Unstable. */

export { createElection } from "./election.ts";
export { createBarrier, createDoubleBarrier } from "./group/barriers.ts";
export { createGroup, listGroups } from "./group/group.ts";
export type { EmbeddedNode, QueueRequests, RecipeHost } from "./host.ts";
export { createLock, createReadWriteLock, createSemaphore } from "./lock.ts";
export { runOnce } from "./once.ts";
export { recipeOptions, stopOptions } from "./options.ts";
export { purgeAll, queueMethod } from "./queue/queue.ts";
export { type CloseHooks, forReads, type RecipePorts, recipePorts } from "./recipe.ts";
export { scheduleMethods } from "./schedule/schedule.ts";
export { createShards } from "./shards/shards.ts";
export { CloseLimit } from "./supervision/closeLimit.ts";
export { describeWait, maxCrashes } from "./supervision/crashRule.ts";
export type { Supervisor } from "./supervision/supervisor.ts";
export type { SupervisedTask, TaskOptions } from "./supervision/task.ts";
