/** Administrative calls: members, sessions, leadership transfer and snapshots. */
import { QuorateError } from "@quorate/raft";
import { type CallPolicy, type CallResult, unexpectedResponse } from "./caller.ts";
import type {
  ClusterMembers,
  MemberAction,
  MemberChangeOptions,
  MemberList,
  RequestOptions,
} from "./cluster.ts";
import { callOptions, type RequestPorts } from "./kv.ts";
import { checkOptions } from "./optionNames.ts";
import type { MembershipReport, RequestBody } from "./protocol/index.ts";

export interface JoinRequest {
  readonly member: string;
  readonly endpoint: string;
  readonly votes: boolean;
}

const advice = "list the members to check";
const listing: CallPolicy = { target: "leader", resend: "always", hasEffect: false, advice };
const once: CallPolicy = { target: "leader", resend: "ifNone", hasEffect: true, advice };
/** Joining is idempotent. */
const joining: CallPolicy = { target: "leader", resend: "always", hasEffect: true, advice };

export function clusterMembers(ports: RequestPorts): ClusterMembers {
  const change = async (
    name: keyof ClusterMembers,
    actions: readonly MemberAction[],
    options: MemberChangeOptions = {},
  ): Promise<MemberList> => {
    const { ifIndex = -1 } = checkOptions(`members.${name}`, options);
    if (!Number.isSafeInteger(ifIndex) || ifIndex < -1) {
      throw new QuorateError(
        "INVALID_ARGUMENT",
        `ifIndex is ${ifIndex}; it must be the index returned by members.list().`,
      );
    }
    return requestMembers(
      ports,
      { kind: "changeMembers", changes: actions.map((action) => ({ ...action })), ifIndex },
      { ...once, clusterId: ports.retrier.clusterId },
      options,
    );
  };
  return {
    list: async (options = {}) =>
      requestMembers(ports, { kind: "listMembers" }, listing, checkOptions("members.list", options)),
    promote: (member, options) => change("promote", [{ kind: "promote", member }], options),
    demote: (member, options) => change("demote", [{ kind: "demote", member }], options),
    remove: (member, options) => change("remove", [{ kind: "remove", member }], options),
    move: (member, endpoint, options) => change("move", [{ kind: "move", member, endpoint }], options),
    change: (actions, options) => change("change", actions, options),
  };
}

/** Asks the leader to add a new node. */
export function requestJoin(
  ports: RequestPorts,
  request: JoinRequest,
  options: RequestOptions,
): Promise<MemberList> {
  return requestMembers(ports, { kind: "joinCluster", ...request }, joining, options);
}

async function requestMembers(
  { calls, retrier, requestTimeoutMs }: RequestPorts,
  body: RequestBody,
  policy: CallPolicy,
  options: RequestOptions,
): Promise<MemberList> {
  const contextOptions = callOptions(options, requestTimeoutMs);
  return listOf(await calls.run(contextOptions, (context) => retrier.call(body, policy, context)));
}

function listOf({ body }: CallResult): MemberList {
  if (body.kind !== "members") throw unexpectedResponse("a membership request", body, "unknown");
  return memberList(body.membership);
}

export function memberList({ clusterId, index, members }: MembershipReport): MemberList {
  return {
    clusterId,
    index,
    members: members.map((member) => ({
      ...member,
      replaces: member.replaces === "" ? null : member.replaces,
    })),
  };
}
