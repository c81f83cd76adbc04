/**
 * Handles membership requests by translating between node names and members. The Raft core decides which
 * changes are allowed.
 */

import type { MemberReport, MembershipChange, MembershipReport, RequestBody } from "@quorate/protocol";
import {
  admission,
  asIndex,
  type Configuration,
  isMemberId,
  type Member,
  type MemberChange,
  type MemberId,
  membersOf,
  type NodeStatus,
  nodeIdOf,
  QuorateError,
  type RaftNode,
} from "@quorate/raft";
import { parseAddress } from "@quorate/transport/links";
import { notLeader } from "../errors.ts";

type MemberRequest = Extract<RequestBody, { readonly kind: "listMembers" | "changeMembers" | "joinCluster" }>;
type MemberNode = Pick<RaftNode<unknown>, "status" | "readIndex" | "changeMembers">;

/** The state machine version that a joining node supports, and the version that the cluster requires. */
export interface KnownVersions {
  readonly supported: number;
  readonly required: () => number;
}

/** Rejects with a `QuorateError`. */
export async function handleMemberRequest(
  node: MemberNode,
  request: MemberRequest,
  versions: KnownVersions,
): Promise<MembershipReport> {
  switch (request.kind) {
    case "listMembers":
      await node.readIndex();
      break;
    case "changeMembers":
      await change(node, request.changes, request.ifIndex);
      break;
    case "joinCluster":
      await admitNode(node, request, versions);
      break;
  }
  return membershipReport(node.status());
}

async function change(
  node: MemberNode,
  changes: readonly MembershipChange[],
  ifIndex: number,
): Promise<void> {
  const configuration = configurationOf(node);
  const resolved = changes.map((one): MemberChange => {
    const id = memberNamed(configuration, one.member);
    return one.kind === "move"
      ? { kind: "move", id, address: checkedAddress(one.endpoint) }
      : { kind: one.kind, id };
  });
  await node.changeMembers(resolved, ifIndex < 0 ? {} : { ifIndex: asIndex(ifIndex) });
}

/** Idempotent, because a joining node retries until it gets a response. */
async function admitNode(
  node: MemberNode,
  request: Extract<MemberRequest, { kind: "joinCluster" }>,
  { supported, required }: KnownVersions,
): Promise<void> {
  const { member: id } = request;
  if (!isMemberId(id)) throw invalid(`${JSON.stringify(id)} is not a valid member id`);
  await node.readIndex();
  if (supported < required()) {
    const message =
      `${nodeIdOf(id)} supports state machine version ${supported}, but the cluster requires ` +
      `version ${required()}. Start it with a newer release.`;
    throw new QuorateError("MEMBERSHIP_CHANGE_REJECTED", message);
  }
  const member = { id, address: request.endpoint };
  const change = admission(configurationOf(node), member, request.votes);
  if (change === undefined) {
    const { configurationIndex, commitIndex } = node.status();
    if (configurationIndex <= commitIndex) return;
    // The change could still be overwritten, and the joining node would then wait forever to be initialized.
    throw new QuorateError(
      "MEMBERSHIP_CHANGE_REJECTED",
      "The change that adds the node is not committed yet. Try again.",
      {
        retryable: true,
      },
    );
  }
  if (change.kind === "replace" && nodeIdOf(id) === nodeIdOf(node.status().member)) {
    // The leader cannot replicate to a peer with its own node id, so the replacement would never finish.
    throw new QuorateError(
      "MEMBERSHIP_CHANGE_REJECTED",
      `The node id "${nodeIdOf(id)}" is in use by the running leader. Join with a different id.`,
    );
  }
  parseAddress(member.address);
  await node.changeMembers([change]);
}

/** Throws unless this node is the leader, because changes are validated against the leader's configuration. */
function configurationOf(node: MemberNode): Configuration {
  const { configuration, role } = node.status();
  if (configuration !== undefined && role === "leader") return configuration;
  throw notLeader();
}

function memberNamed(configuration: Configuration, name: string): MemberId {
  const members = membersOf(configuration);
  const found = members.filter((member) => member.id === name || nodeIdOf(member.id) === name);
  const [only, other] = found;
  if (only === undefined) {
    const names = members.map((member) => nodeIdOf(member.id)).join(", ");
    throw invalid(`There is no member ${JSON.stringify(name)}; the members are ${names}`);
  }
  if (other === undefined) return only.id;
  const all = found.map((member) => member.id).join(" and ");
  throw invalid(`${JSON.stringify(name)} matches the members ${all}. Use the full member id`);
}

function checkedAddress(address: string): string {
  parseAddress(address);
  return address;
}

export function membershipReport(status: NodeStatus): MembershipReport {
  const { clusterId = "", configuration, configurationIndex: index } = status;
  const members = configuration === undefined ? [] : membersOf(configuration);
  return { clusterId, index, members: members.map((member) => memberReport(member, configuration)) };
}

function memberReport({ id, address }: Member, configuration: Configuration | undefined): MemberReport {
  const learner = configuration?.learners.find((one) => one.id === id);
  const isStaying = configuration?.voters.some((voter) => voter.id === id) === true;
  return {
    id: nodeIdOf(id),
    member: id,
    endpoint: address,
    role: learner === undefined ? "voter" : "learner",
    leaving: learner === undefined && !isStaying,
    promotes: learner?.promotes === true,
    replaces: learner?.replaces ?? "",
  };
}

function invalid(message: string): QuorateError {
  return new QuorateError("INVALID_ARGUMENT", `${message}.`);
}
