/** The membership and the status of a cluster, as they appear in administrative requests and responses. */
import {
  boolean,
  convert,
  type Field,
  listOf,
  nonNegative,
  oneOf,
  optional,
  positive,
  standings,
  struct,
  text,
  union,
  type ValueOf,
  type WarningCode,
} from "@quorate/base/pure";
import { maxEndpointChars, maxIdChars, maxMessageChars, maxReportedMembers, maxWarnings } from "../limits.ts";
import { truncatedText } from "../types.ts";

export const idField = text(maxIdChars);
export const endpointField = text(maxEndpointChars);
/** The handle of a snapshot that is being downloaded. */
export const snapshotHandle = text(2 * maxIdChars);

/** A list that the encoder truncates, because a decoder rejects the whole response if one field is too long. */
function truncatedList<Item>(item: Field<Item>, max: number): Field<readonly Item[]> {
  return convert(
    listOf(item, max, 0),
    (items: readonly Item[]) => items.slice(0, max),
    (items) => items,
  );
}

export const membershipChange = union({
  promote: { member: idField },
  demote: { member: idField },
  remove: { member: idField },
  move: { member: idField, endpoint: endpointField },
  leave: { member: idField },
  setTargetVoters: { count: nonNegative },
  handOver: { member: idField },
});

/** `member` is a node id. If two members share that id, `member` must include the incarnation. */
export type MembershipChange =
  | { readonly kind: "promote"; readonly member: string }
  | { readonly kind: "demote"; readonly member: string }
  | { readonly kind: "remove"; readonly member: string }
  | { readonly kind: "move"; readonly member: string; readonly endpoint: string }
  /** Like `remove`, but the node joins again if it keeps running or restarts. */
  | { readonly kind: "leave"; readonly member: string }
  | { readonly kind: "setTargetVoters"; readonly count: number }
  /**
   * Announces that the member is about to stop. If the member is a voter, it exchanges roles with a healthy spare. A
   * node sends this change when it closes. It cannot be combined with other changes.
   */
  | { readonly kind: "handOver"; readonly member: string };

const reportedMember = struct({ id: idField, endpoint: endpointField });
export type ReportedMember = ValueOf<typeof reportedMember>;

const memberReport = struct({
  id: idField,
  /** The node id with its incarnation. */
  member: idField,
  endpoint: endpointField,
  role: oneOf(["voter", "learner"]),
  /** True for a voter that the current membership change is removing. */
  leaving: boolean,
  /** True for a learner that will be promoted when it has caught up. */
  promotes: boolean,
  /** The `member` that is removed when this learner is promoted, or "". */
  replaces: idField,
});

export type MemberReport = ValueOf<typeof memberReport>;

export const membershipReport = struct({
  clusterId: idField,
  index: nonNegative,
  members: truncatedList(memberReport, maxReportedMembers),
  targetVoters: nonNegative,
  /** The members that an operator removed most recently. */
  removed: listOf(idField, maxReportedMembers, 0),
});

/** The membership defined by the configuration entry at `index`. */
export type MembershipReport = ValueOf<typeof membershipReport>;

const jobState = oneOf(["none", "running", "draining", "closed"]);
/** The state of the jobs of the application that embeds a node. After `closed`, the node is about to stop. */
export type JobState = ValueOf<typeof jobState>;

const maxReportedMachines = 64;
const reportedMachine = struct({
  name: idField,
  version: nonNegative,
  imageBytes: nonNegative,
  commandBytes: nonNegative,
});

/** The code is text, so that a client accepts the codes of a newer release. */
const warning = struct({ code: idField as Field<WarningCode>, message: truncatedText(maxMessageChars) });

export const reportedStatus = struct({
  id: idField,
  pid: nonNegative,
  standing: oneOf(standings),
  /** Empty while the node is uninitialized. */
  clusterId: idField,
  role: oneOf(["follower", "preCandidate", "candidate", "leader"]),
  term: nonNegative,
  /** The leader's node id, or "" if unknown. */
  leader: idField,
  commitIndex: nonNegative,
  appliedIndex: nonNegative,
  lastIndex: nonNegative,
  revision: nonNegative,
  recovering: boolean,
  /** Empty if the node is ready. */
  notReadyReason: truncatedText(maxMessageChars),
  members: truncatedList(reportedMember, maxReportedMembers),
  warnings: truncatedList(warning, maxWarnings),
  release: idField,
  /** The newest cluster version that `release` supports. */
  supportedVersion: positive,
  /** The cluster version, as far as the node knows it from the bootstrap and the applied log. */
  version: positive,
  /** Absent until the application starts a job or closes. */
  jobs: optional(jobState),
  /** Absent if there are no application-defined machines, or if the caller lacks `monitor` access. */
  machines: optional(truncatedList(reportedMachine, maxReportedMachines)),
});

/** A node's local view of itself and the cluster. */
export type ReportedStatus = ValueOf<typeof reportedStatus>;
