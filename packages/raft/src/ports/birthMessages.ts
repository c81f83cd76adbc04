import type { MemberId, NodeId } from "../core/types.ts";
import type { Birth } from "./logStore.ts";

/** The coordinator's proposal to bootstrap a cluster of these nodes. */
export interface BirthQuery {
  readonly kind: "birthQuery";
  /** Every listed node's id and address, sorted by id. */
  readonly peers: readonly PeerAddress[];
}

export interface PeerAddress {
  readonly nodeId: NodeId;
  readonly address: string;
}

/** An uninitialized node's promise to accept only this coordinator. It is durable before it is sent. */
export interface BirthPromise {
  readonly kind: "birthPromise";
  readonly founder: MemberId;
  readonly peers: readonly PeerAddress[];
}

/** Rejects a bootstrap proposal, with a human-readable reason. */
export interface BirthRefusal {
  readonly kind: "birthRefusal";
  readonly reason: string;
}

/** Delivers the bootstrap record to a member. The coordinator or any initialized member can send it. */
export interface BirthNotice {
  readonly kind: "birthNotice";
  readonly birth: Birth;
}

/** Confirms that the sender is initialized, which stops the retries. */
export interface BirthAck {
  readonly kind: "birthAck";
  readonly clusterId: string;
}

export type BirthMessage = BirthQuery | BirthPromise | BirthRefusal | BirthNotice | BirthAck;

const birthKinds: ReadonlySet<string> = new Set<BirthMessage["kind"]>([
  "birthQuery",
  "birthPromise",
  "birthRefusal",
  "birthNotice",
  "birthAck",
]);

/** Returns true if a peer message belongs to the bootstrap protocol. */
export function isBirthMessage(message: { readonly kind: string }): message is BirthMessage {
  return birthKinds.has(message.kind);
}
