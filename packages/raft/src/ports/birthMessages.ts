import type { MemberId, NodeId } from "../core/types.ts";
import type { BootstrapRecord } from "./logStore.ts";

/** The coordinator's proposal to bootstrap a cluster of these nodes. */
export interface BootstrapPrepare {
  readonly kind: "bootstrapPrepare";
  /** Every listed node's id and address, sorted by id. */
  readonly peers: readonly PeerAddress[];
}

export interface PeerAddress {
  readonly nodeId: NodeId;
  readonly address: string;
}

/** An uninitialized node's promise to accept only this coordinator. It is durable before it is sent. */
export interface BootstrapPromise {
  readonly kind: "bootstrapPromise";
  readonly coordinator: MemberId;
  readonly peers: readonly PeerAddress[];
}

/** Rejects a bootstrap proposal, with a human-readable reason. */
export interface BootstrapReject {
  readonly kind: "bootstrapReject";
  readonly reason: string;
}

/** Delivers the bootstrap record to a member. The coordinator or any initialized member can send it. */
export interface BootstrapCommit {
  readonly kind: "bootstrapCommit";
  readonly bootstrap: BootstrapRecord;
}

/** Confirms that the sender is initialized, which stops the retries. */
export interface BootstrapAck {
  readonly kind: "bootstrapAck";
  readonly clusterId: string;
}

export type BootstrapMessage =
  | BootstrapPrepare
  | BootstrapPromise
  | BootstrapReject
  | BootstrapCommit
  | BootstrapAck;

const bootstrapKinds: ReadonlySet<string> = new Set<BootstrapMessage["kind"]>([
  "bootstrapPrepare",
  "bootstrapPromise",
  "bootstrapReject",
  "bootstrapCommit",
  "bootstrapAck",
]);

/** Returns true if a peer message belongs to the bootstrap protocol. */
export function isBootstrapMessage(message: { readonly kind: string }): message is BootstrapMessage {
  return bootstrapKinds.has(message.kind);
}
