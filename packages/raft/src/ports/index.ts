/** The interfaces through which a node performs I/O. */

export { sameSnapshot } from "../core/types.ts";
export type {
  Departure,
  MemberListing,
  MemberRequest,
  MemberRequests,
  MemberResponse,
  Survey,
  SurveyedNode,
} from "./members.ts";
export {
  type ClusterVersions,
  continuesFromLog,
  isSnapshotting,
  type MachinePort,
  type RestorationPort,
  type Snapshotting,
  type SnapshottingPort,
  type StateMachine,
  type StateRestoration,
  type StateView,
  type ViewPort,
} from "./stateMachine.ts";
export type {
  BatchOperation,
  BatchStore,
  BootstrapRecord,
  DiskSpace,
  Identity,
  Lifecycle,
  LogStore,
  PeerWatermark,
  RollbackReport,
  Slot,
  SlotContents,
  SlotFile,
  SnapshotFile,
  SnapshotFiles,
  SnapshotReceiver,
  SnapshotStore,
  SnapshotWriter,
  VolumeSpace,
} from "./storage.ts";
export type {
  BootstrapAck,
  BootstrapCommit,
  BootstrapMessage,
  BootstrapPrepare,
  BootstrapPromise,
  BootstrapReject,
  BrokenLink,
  DiskLevel,
  DiskReport,
  FeatureVersions,
  PeerAddress,
  PeerHello,
  PeerMessage,
  PeerTarget,
  Transport,
  TransportHandlers,
} from "./transport.ts";
export { diskLevels } from "./transport.ts";
