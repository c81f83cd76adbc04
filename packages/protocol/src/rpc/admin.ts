/** Wire encoding of administrative requests and responses. */

import { unreachable } from "@quorate/base/pure";
import {
  maxEndpointChars,
  maxIdChars,
  maxMembershipChanges,
  maxReportedMembers,
  maxSnapshotPartBytes,
} from "../limits.ts";
import { copyOf, decodeArray, enumAt, isBoolean, isBytes, isInteger, isText, isTuple } from "./fields.ts";
import type {
  MemberReport,
  MembershipChange,
  MembershipReport,
  SnapshotRequest,
  SnapshotResponse,
} from "./messages.ts";

/** Each item is sent as its index in this list, so add new items only at the end. */
const changeKinds = ["promote", "demote", "remove", "move", "leave", "setTargetVoters", "handOver"] as const;
const memberRoles: readonly MemberReport["role"][] = ["voter", "learner"];

export function memberChangeToWire(change: MembershipChange): unknown[] {
  const kind = changeKinds.indexOf(change.kind);
  if (change.kind === "setTargetVoters") return [kind, change.count];
  return change.kind === "move" ? [kind, change.member, change.endpoint] : [kind, change.member];
}

export function changesFromWire(value: unknown): MembershipChange[] | undefined {
  return decodeArray(value, maxMembershipChanges, changeFromWire);
}

function changeFromWire(value: unknown): MembershipChange | undefined {
  if (!Array.isArray(value)) return undefined;
  const [position, member, endpoint]: readonly unknown[] = value;
  const kind = enumAt(changeKinds, position);
  if (kind === "setTargetVoters")
    return isTuple(value, 2) && isInteger(value[1], 0) ? { kind, count: value[1] } : undefined;
  if (!isText(member, maxIdChars)) return undefined;
  switch (kind) {
    case undefined:
      return undefined;
    case "promote":
    case "demote":
    case "remove":
    case "leave":
    case "handOver":
      return isTuple(value, 2) ? { kind, member } : undefined;
    case "move":
      return isTuple(value, 3) && isText(endpoint, maxEndpointChars) ? { kind, member, endpoint } : undefined;
    default:
      return unreachable(kind);
  }
}

export function membershipToWire({
  clusterId,
  index,
  members,
  targetVoters,
  removed,
}: MembershipReport): unknown[] {
  return [clusterId, index, members.slice(0, maxReportedMembers).map(memberToWire), targetVoters, removed];
}

export function membershipFromWire(value: unknown): MembershipReport | undefined {
  if (!isTuple(value, 5)) return undefined;
  const [clusterId, index, , targetVoters] = value;
  const members = decodeArray(value[2], maxReportedMembers, memberFromWire);
  if (!isText(clusterId, maxIdChars) || !isInteger(index, 0) || members === undefined) return undefined;
  const removed = decodeArray(value[4], maxReportedMembers, (id) =>
    isText(id, maxIdChars) ? id : undefined,
  );
  if (!isInteger(targetVoters, 0) || removed === undefined) return undefined;
  return { clusterId, index, members, targetVoters, removed };
}

function memberToWire(report: MemberReport): unknown[] {
  const { id, member, endpoint, role, leaving, promotes, replaces } = report;
  return [id, member, endpoint, memberRoles.indexOf(role), leaving, promotes, replaces];
}

function memberFromWire(value: unknown): MemberReport | undefined {
  if (!isTuple(value, 7)) return undefined;
  const [id, member, endpoint, position, leaving, promotes, replaces] = value;
  const role = enumAt(memberRoles, position);
  if (!isText(id, maxIdChars) || !isText(member, maxIdChars) || !isText(replaces, maxIdChars))
    return undefined;
  if (!isText(endpoint, maxEndpointChars) || !isBoolean(leaving) || !isBoolean(promotes)) return undefined;
  return role === undefined ? undefined : { id, member, endpoint, role, leaving, promotes, replaces };
}

/** `fields` includes the three header fields of the request. */
export function snapshotRequestFromWire(
  kind: SnapshotRequest["kind"],
  fields: readonly unknown[],
): SnapshotRequest | undefined {
  if (kind === "takeSnapshot") return isTuple(fields, 3) ? { kind } : undefined;
  const [, , , snapshot, part] = fields;
  if (!isTuple(fields, 5) || !isText(snapshot, 2 * maxIdChars) || !isInteger(part, 0)) return undefined;
  return { kind, snapshot, part };
}

export function snapshotResponseFields(body: SnapshotResponse): unknown[] {
  if (body.kind === "snapshotPart") return [body.bytes];
  const { snapshot, index, term, revision, membership } = body;
  return [snapshot, index, term, revision, membershipToWire(membership)];
}

/** `fields` includes the two header fields of the response. */
export function snapshotResponseFromWire(
  kind: SnapshotResponse["kind"],
  fields: readonly unknown[],
): SnapshotResponse | undefined {
  if (kind === "snapshotPart") {
    const bytes = fields[2];
    return isTuple(fields, 3) && isBytes(bytes, maxSnapshotPartBytes)
      ? { kind, bytes: copyOf(bytes) }
      : undefined;
  }
  const [, , snapshot, index, term, revision] = fields;
  const membership = isTuple(fields, 7) ? membershipFromWire(fields[6]) : undefined;
  if (membership === undefined || !isText(snapshot, 2 * maxIdChars)) return undefined;
  if (!isInteger(index, 0) || !isInteger(term, 0) || !isInteger(revision, 0)) return undefined;
  return { kind, snapshot, index, term, revision, membership };
}
