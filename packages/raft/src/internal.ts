/** @quorate/raft/internal: unstable exports for other Quorate packages. */

export type { CoreObserver } from "./node/coreDriver.ts";
export { isLow } from "./node/diskSpace.ts";
export { currentLimitMs } from "./node/readProbe.ts";
export { isStopping } from "./node/status.ts";
