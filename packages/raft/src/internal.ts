/** @quorate/raft/internal: unstable exports for other Quorate packages and tests. */

export { changeMembers, leaveJoint, nextConfiguration, promote } from "./core/configuration.ts";
export { Applier, type ApplierPorts } from "./node/applier.ts";
export { type BootstrapPorts, Bootstrapper, joinOnly } from "./node/bootstrap.ts";
export { CoreDriver, type CoreObserver } from "./node/coreDriver.ts";
export { isLow } from "./node/diskSpace.ts";
export { PriorityTransfer } from "./node/leadership.ts";
export { LocalMembership, removalMessage } from "./node/localMembership.ts";
export { coreOptions, raftOptions, resolveRaftOptions } from "./node/options.ts";
export { type MachineGate, PeerRegistry } from "./node/peerRegistry.ts";
export { type BuilderPorts, SnapshotBuilder } from "./node/snapshot/builder.ts";
export { type DownloadPorts, SnapshotDownload } from "./node/snapshot/chunks.ts";
export { restoreMachine } from "./node/snapshot/coordinator.ts";
export { otherClusterAlarm, quorumLostWarning, RoleLogger } from "./node/status.ts";
export { MembershipWaiters, Waiters } from "./node/waiters.ts";
