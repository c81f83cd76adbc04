/** The member list and the maintenance methods. */
import { notReadyText } from "@quorate/protocol";
import { membersOf, nodeIdOf } from "@quorate/raft";
import type { Backend } from "../backend.ts";
import { codes, EtcdError, etcdError } from "../errors.ts";
import type { RequestOf, ResponseOf } from "../wire/schema.ts";
import { type Context, numericId } from "./context.ts";

/**
 * The etcd version that Quorate reports. Kubernetes requests progress notifications for its watches only if the server
 * reports this version or a later one. The version has no suffix, because Patroni cannot parse a version with a suffix.
 */
export const etcdVersion = "3.5.13";

export async function memberList(
  context: Context,
  { linearizable }: RequestOf<"MemberList">,
): Promise<ResponseOf<"MemberList">> {
  const { backend } = context;
  if (linearizable) await backend.catchUp();
  return { header: context.header(0), members: membersIn(backend) };
}

/**
 * Lists the members for a caller that has not authenticated. Some clients list the members before they authenticate,
 * and replace their configured endpoints with the result. The response contains only the client URLs, which these
 * clients need for failover.
 */
export async function anonymousMemberList(backend: Backend): Promise<ResponseOf<"MemberList">> {
  return { members: membersIn(backend).map(({ clientURLs }) => ({ clientURLs })) };
}

function membersIn(backend: Backend) {
  const { configuration, member } = backend.node.status();
  if (configuration === undefined) throw etcdError("noLeader");
  return membersOf(configuration).map(({ id, address }) => {
    const url = id === member ? backend.clientUrl : backend.clientUrlOf(id);
    return {
      ID: numericId(id),
      name: nodeIdOf(id),
      peerURLs: [address],
      clientURLs: url === undefined ? [] : [url],
      isLearner: configuration.learners.some((each) => each.id === id),
    };
  });
}

/** Answers a gRPC health check with the node's readiness. */
export async function health(
  backend: Backend,
  { service }: RequestOf<"Check">,
): Promise<ResponseOf<"Check">> {
  if (service !== "") throw new EtcdError(codes.notFound, "unknown service");
  return { status: backend.node.status().notReadyReason === undefined ? "SERVING" : "NOT_SERVING" };
}

export async function status(context: Context): Promise<ResponseOf<"Status">> {
  const { backend } = context;
  const { member, leader, term, commitIndex, appliedIndex, standing, notReadyReason } = backend.node.status();
  return {
    header: context.header(),
    version: etcdVersion,
    // Report at least 1, because etcdctl divides by the size.
    dbSize: Math.max(1, backend.store.bytes),
    dbSizeInUse: Math.max(1, backend.store.bytes),
    leader: leader === undefined ? 0n : numericId(leader),
    raftIndex: commitIndex,
    raftTerm: term,
    raftAppliedIndex: appliedIndex,
    errors: [
      ...(leader === undefined ? [etcdError("noLeader").message] : []),
      ...(notReadyReason === undefined ? [] : [notReadyText(notReadyReason)]),
      ...(backend.isFull() ? [`memberID:${numericId(member)} alarm:NOSPACE`] : []),
    ],
    isLearner: standing === "learner",
  };
}

/** Lists alarms. The NOSPACE alarm is derived from the size of the store, so clients cannot set or clear it. */
export async function alarm(context: Context, request: RequestOf<"Alarm">): Promise<ResponseOf<"Alarm">> {
  if (request.action === "ACTIVATE") throw new EtcdError(codes.unimplemented, "Alarms cannot be activated.");
  await context.backend.catchUp();
  const header = context.header();
  const isListed = request.action === "GET" && request.alarm !== "CORRUPT" && context.backend.isFull();
  return { header, alarms: isListed ? [{ memberID: header.member_id, alarm: "NOSPACE" }] : [] };
}

/** Only checks the caller's permission, because the store does not need defragmentation. */
export async function defragment(context: Context): Promise<ResponseOf<"Defragment">> {
  await context.authorize("defragment", "admin");
  return {};
}

export async function moveLeader(
  context: Context,
  { targetID }: RequestOf<"MoveLeader">,
): Promise<ResponseOf<"MoveLeader">> {
  await context.authorize("transfer", "admin");
  const { role, member, configuration } = context.backend.node.status();
  if (role !== "leader") throw etcdError("notLeader");
  const target = configuration?.voters.find(({ id }) => numericId(id) === targetID);
  if (target === undefined) throw etcdError("badTransferee");
  if (target.id !== member) await context.leader.request({ kind: "transfer", target: nodeIdOf(target.id) });
  return {};
}
