/** Runs a Quorate node in the current process. Start with `join()`. */
export type * from "@quorate/client";
export {
  CompactedError,
  ConflictError,
  LeaseLostError,
  OverflowError,
  StaleTermError,
} from "@quorate/client";
export type { NodeCluster, NodeControl } from "./assembleNode.ts";
export { join } from "./join.ts";
export type { JoinOptions, SnapshotOptions } from "./options.ts";
