/** @quorate/raft/internal: unstable exports for other Quorate packages and tests. */
export { changeMembers, leaveJoint, nextConfiguration, promote } from "./core/memberChange.ts";
export { Applier, type ApplierPorts } from "./node/applier.ts";
export { type BootstrapPorts, Bootstrapper } from "./node/birthProcess.ts";
export { CoreDriver, type CoreObserver } from "./node/coreDriver.ts";
export { MembershipWaiters } from "./node/membershipWaiters.ts";
export { coreOptions, resolveRaftOptions } from "./node/options.ts";
export { LocalMembership, removalMessage } from "./node/ownMembership.ts";
export { type MachineGate, PeerRegistry } from "./node/peerRegistry.ts";
export { PriorityTransfer } from "./node/preference.ts";
export { restoreMachine } from "./node/restoreMachine.ts";
export { RoleLogger } from "./node/roleNotes.ts";
export { type DownloadPorts, SnapshotDownload } from "./node/snapshotIntake.ts";
export { type BuilderPorts, SnapshotBuilder } from "./node/snapshotTaker.ts";
export { Waiters } from "./node/waiters.ts";
