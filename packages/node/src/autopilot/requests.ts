/**
 * Handles membership requests by translating between node names and members. The Raft core decides which
 * changes are allowed.
 */

import { invalidArgument, type Notice, QuorateError, unreachable } from "@quorate/base";
import {
  type KnownVersions,
  type MemberRequest,
  type MembershipService,
  membershipReport,
  notLeader,
} from "@quorate/kv";
import type { MembershipReport } from "@quorate/protocol";
import {
  asIndex,
  type Configuration,
  isMemberId,
  type MemberId,
  maxVoters,
  membersOf,
  nodeIdOf,
  type RaftNode,
} from "@quorate/raft";
import { parseAddress } from "@quorate/transport/links";
import {
  Autopilot,
  type AutopilotPorts,
  confirmPeers,
  type LeaderOptions,
  peersWarning,
} from "./autopilot.ts";
import { type Command, commandChanges } from "./policy.ts";

type MemberNode = Pick<RaftNode<unknown>, "status" | "readIndex" | "readMembers" | "changeMembers">;

interface Decisions extends Pick<Autopilot, "admit" | "handOver"> {
  confirmPeers(): Promise<void>;
}

/** Lets the autopilot of the current term decide the membership requests that the server receives. */
export function membershipService(
  ports: AutopilotPorts & { readonly node: MemberNode },
  options: LeaderOptions,
): MembershipService & { warnings(): readonly Notice[] } {
  let current: Autopilot | undefined;
  // The term can change while a request waits, so each decision looks up the autopilot.
  const leading = (): Autopilot => {
    if (current === undefined) throw notLeader();
    return current;
  };
  const autopilot: Decisions = {
    admit: (...request) => leading().admit(...request),
    handOver: (...request) => leading().handOver(...request),
    confirmPeers: () => confirmPeers(ports, options),
  };
  return {
    createAutopilot(scope) {
      scope.onEnd(() => {
        current = undefined;
      });
      current = new Autopilot(ports, options, scope);
      return current;
    },
    warnings: () =>
      [peersWarning(ports, options), current?.evictions.warnings, current?.risk.warning].flatMap(
        (each) => each ?? [],
      ),
    handle: (request, versions) => handleMemberRequest(ports.node, request, versions, autopilot),
  };
}

/** Rejects with a `QuorateError`. */
export async function handleMemberRequest(
  node: MemberNode,
  request: MemberRequest,
  versions: KnownVersions,
  autopilot: Decisions,
): Promise<MembershipReport> {
  switch (request.kind) {
    case "listMembers":
      await node.readMembers();
      break;
    case "changeMembers":
      await change(node, request, autopilot);
      break;
    case "joinCluster":
      await admitNode(node, request, versions, autopilot);
      break;
    default:
      return unreachable(request);
  }
  return membershipReport(node.status());
}

async function change(
  node: MemberNode,
  { changes, ifIndex }: Extract<MemberRequest, { kind: "changeMembers" }>,
  autopilot: Decisions,
): Promise<void> {
  if (changes.some(({ kind }) => kind === "remove" || kind === "demote" || kind === "leave")) {
    await autopilot.confirmPeers();
  }
  const configuration = configurationOf(node);
  const [first] = changes;
  if (first?.kind === "handOver" && changes.length === 1) {
    return autopilot.handOver(configuration, memberNamed(configuration, first.member));
  }
  const commands = changes.map((one): Command => {
    if (one.kind === "handOver") throw invalidArgument("handOver cannot be combined with other changes");
    if (one.kind === "setTargetVoters") {
      if (one.count >= 1 && one.count <= maxVoters) return one;
      throw invalidArgument(
        `The target number of voters must be from 1 to ${maxVoters}, but is ${one.count}`,
      );
    }
    const id = memberNamed(configuration, one.member);
    return one.kind === "move"
      ? { kind: "move", id, address: checkedAddress(one.endpoint) }
      : { kind: one.kind, id };
  });
  await node.changeMembers(
    commandChanges(configuration, commands),
    ifIndex < 0 ? {} : { ifIndex: asIndex(ifIndex) },
  );
}

/**
 * Adds a joining node if the cluster needs it. The function must be idempotent, because the joining node retries until
 * it gets a response.
 */
async function admitNode(
  node: MemberNode,
  request: Extract<MemberRequest, { kind: "joinCluster" }>,
  { supported, required }: KnownVersions,
  autopilot: Decisions,
): Promise<void> {
  const { member: id } = request;
  if (!isMemberId(id)) throw invalidArgument(`${JSON.stringify(id)} is not a valid member id`);
  await node.readIndex();
  if (supported < required()) {
    const message =
      `${nodeIdOf(id)} supports cluster version ${supported}, but the cluster requires ` +
      `version ${required()}. Start it with a newer release.`;
    throw new QuorateError("MEMBERSHIP_CHANGE_REJECTED", message);
  }
  // A joining node may dial no member. This response is then its only way to learn of the refusal.
  if (node.status().peers.some(({ member, isRolledBack }) => member === id && isRolledBack)) {
    throw new QuorateError(
      "DATA_LOST",
      `The data directory of ${id} is an older copy from before the node joined. Start the node with its most ` +
        "recent data directory, or with an empty one.",
    );
  }
  const member = { id, address: checkedAddress(request.endpoint) };
  const changes = autopilot.admit(configurationOf(node), member, request.votes);
  const { configurationIndex, commitIndex } = node.status();
  // A new leader could overwrite an uncommitted change, and both answers are final. After a success, the joining node
  // would wait forever to be added. After a removal, it would stop although it is still a member.
  if ((changes === "removed" || changes.length === 0) && configurationIndex > commitIndex) {
    const message = "The latest membership change is not committed yet. Try again.";
    throw new QuorateError("MEMBERSHIP_CHANGE_REJECTED", message, { retryable: true });
  }
  if (changes === "removed") {
    throw new QuorateError(
      "REMOVED",
      `An operator removed ${id}. To add the node again, empty its data directory.`,
    );
  }
  if (changes === "idInUse") throw idInUse(id, node.status().member);
  if (changes === "unlisted") throw unlisted(id, node.status().member);
  if (changes.length > 0) await node.changeMembers(changes);
}

/** The error is retryable if the id belongs to a follower, because that follower may have just stopped. */
function idInUse(joining: MemberId, leader: MemberId): QuorateError {
  const id = nodeIdOf(joining);
  const retryable = id !== nodeIdOf(leader);
  const message = retryable
    ? `The node id "${id}" is in use by a member that responded recently. The joining node can replace that member after the member has stopped.`
    : `The node id "${id}" is in use by the running leader. Join with a different id.`;
  return new QuorateError("MEMBERSHIP_CHANGE_REJECTED", message, { retryable });
}

function unlisted(joining: MemberId, leader: MemberId): QuorateError {
  const id = nodeIdOf(joining);
  const own = nodeIdOf(leader);
  return new QuorateError(
    "MEMBERSHIP_CHANGE_REJECTED",
    `${own} is the only member of its cluster, and its peers option does not list ${id}. If ${own} admitted ${id} and ` +
      `later lost its data, it could bootstrap a second cluster. Restart ${own} with peers that list all nodes, or ` +
      "with bootstrap set to false.",
  );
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
    throw invalidArgument(`There is no member ${JSON.stringify(name)}; the members are ${names}`);
  }
  if (other === undefined) return only.id;
  const all = found.map((member) => member.id).join(" and ");
  throw invalidArgument(`${JSON.stringify(name)} matches the members ${all}. Use the full member id`);
}

function checkedAddress(address: string): string {
  parseAddress(address);
  return address;
}
