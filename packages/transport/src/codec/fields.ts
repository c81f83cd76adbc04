/**
 * Type guards for the fields of hellos and peer messages. They check shape, range and length, and never throw or
 * convert.
 */
import { isNodeId, type NodeId } from "@quorate/raft/types";
import { maxAddressLength } from "../limits.ts";

/** An integer in [0, 2^53). */
export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** Printable ASCII, spaces included. */
export function isText(value: unknown, maxLength: number): value is string {
  return typeof value === "string" && value.length <= maxLength && printable.test(value);
}

const printable = /^[\x20-\x7e]*$/;

/** Truncates `value` and replaces unprintable characters, so that it passes `isText`. */
export function asText(value: string, maxLength: number): string {
  return value.slice(0, maxLength).replace(/[^\x20-\x7e]/g, "?");
}

export function isNode(value: unknown): value is NodeId {
  return typeof value === "string" && isNodeId(value);
}

/** 32 hexadecimal digits. */
export function isClusterId(value: unknown): value is string {
  return typeof value === "string" && clusterId.test(value);
}

const clusterId = /^[0-9a-f]{32}$/;

/** Printable ASCII without spaces. The network validates the full syntax when it dials the address. */
export function isAddress(value: unknown): value is string {
  return typeof value === "string" && value.length <= maxAddressLength && address.test(value);
}

const address = /^[\x21-\x7e]+$/;
