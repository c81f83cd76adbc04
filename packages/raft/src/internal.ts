/** @quorate/raft/internal: unstable exports for other Quorate packages. */

export { joinOnly } from "./node/bootstrap.ts";
export type { CoreObserver } from "./node/coreDriver.ts";
export { isLow } from "./node/diskSpace.ts";
export { removalMessage } from "./node/localMembership.ts";
export { coreOptions, raftOptions, resolveRaftOptions } from "./node/options.ts";
