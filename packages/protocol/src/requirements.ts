/** Types and helpers for the access rules in the command table and the request table. */
import { singleKeyRange } from "./bytes.ts";
import type { ByteString, KeyRange, LeaseRef } from "./types.ts";

export type Requirement =
  /** A permission for every key or lease name in the range. `write` includes `read`. */
  | { readonly kind: "read" | "write"; readonly range: KeyRange }
  /** The session belongs to the user. `renew` also requires write access to everything that the session holds. */
  | { readonly kind: "own" | "renew"; readonly session: number }
  /** The session with this alias belongs to the user. */
  | { readonly kind: "own"; readonly alias: bigint };

/** `admin` includes the levels before it. `peer` includes all, and requires the peer secret or a node certificate. */
export type AccessLevel = "user" | "monitor" | "backup" | "admin" | "peer";

/**
 * Who may send a command or request. If the rule is a function, it must list everything that the operation can change
 * or reveal. That includes anything that an error response can reveal.
 */
export type AccessRule<Value> = AccessLevel | { rule(value: Value): readonly Requirement[] }["rule"];

export function mayRead(names: ByteString | KeyRange): Requirement {
  return { kind: "read", range: typeof names === "string" ? singleKeyRange(names) : names };
}

export function mayWrite(names: ByteString | KeyRange): Requirement {
  return { kind: "write", range: typeof names === "string" ? singleKeyRange(names) : names };
}

/** A fenced write needs read access to the lease, because a rejection reveals the current lease term. */
export function mayFence(fence: LeaseRef | undefined): readonly Requirement[] {
  return fence === undefined ? [] : [mayRead(fence.name)];
}
