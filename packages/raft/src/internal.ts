/** @quorate/raft/internal: unstable exports for other Quorate packages. */

export { isLow } from "./node/diskSpace.ts";
export type { CoreObserver } from "./node/driver/coreDriver.ts";
export { currentLimitMs } from "./node/status/readProbe.ts";
export { isStopping } from "./node/status/status.ts";
