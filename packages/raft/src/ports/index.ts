/** The interfaces through which a node performs I/O. */
export type { BatchOperation, BatchStore, SlotFile } from "./batchStore.ts";
export type {
  BootstrapAck,
  BootstrapCommit,
  BootstrapMessage,
  BootstrapPrepare,
  BootstrapPromise,
  BootstrapReject,
  PeerAddress,
} from "./birthMessages.ts";
export type { Cancel, Clock } from "./clock.ts";
export { type LogFields, type Logger, silentLogger } from "./logger.ts";
export type { BootstrapRecord, Identity, Lifecycle, LogStore, PeerWatermark } from "./logStore.ts";
export {
  type Channel,
  type ChannelHandlers,
  type CloseCause,
  ConnectionRefusedError,
  type DialOptions,
  type HandshakeResult,
  type Hello,
  type Listener,
  type Network,
  type Refusal,
} from "./network.ts";
export { type Random, randomHex } from "./random.ts";
export type { SnapshotFile, SnapshotFiles } from "./snapshotFiles.ts";
export type { SnapshotReceiver, SnapshotStore, SnapshotWriter } from "./snapshotStore.ts";
export {
  isSnapshotting,
  type MachineVersions,
  type Snapshotting,
  type StateMachine,
  type StateRestoration,
  type StateView,
} from "./stateMachine.ts";
export type { PeerHello, PeerMessage, PeerTarget, Transport, TransportHandlers } from "./transport.ts";
