/** Administrative calls: members, sessions, leadership transfer and snapshots. */

import {
  type Clock,
  invalidArgument,
  propertiesOf,
  QuorateError,
  rejectUnknownOptions,
  showValue,
} from "@quorate/base";
import { integer, listOf, parseValue, satisfying } from "@quorate/base/options";
import type { RequestOptions } from "@quorate/client-base";
import { collect, pacedRequests } from "@quorate/client-base/internal";
import {
  encodeProposal,
  type MembershipChange,
  type MembershipReport,
  maxStartRevision,
  membershipChange,
  type RequestOf,
  type SessionReport,
  storeLimitBounds,
  storeLimitProblem,
  textOfByteString,
} from "@quorate/protocol";
import type {
  Cluster,
  ClusterMembers,
  ClusterSessions,
  MemberChangeOptions,
  MemberList,
  SessionCloseOptions,
  SessionInfo,
  SessionListOptions,
  StoreSnapshot,
  TransferOptions,
  TransferResult,
} from "../api/cluster.ts";
import { checkOptions } from "../options.ts";
import type { BoundOptions } from "../rpc/context.ts";
import { query, type RequestPorts } from "../rpc/retry.ts";
import { execute, executedOf, expectResult, type Writer } from "../session/writer.ts";

const withKind = satisfying("an object with a kind", (value) => typeof propertiesOf(value).kind === "string");

export function clusterMembers(ports: RequestPorts): ClusterMembers {
  const change = async (
    name: keyof ClusterMembers,
    actions: readonly MembershipChange[],
    options: MemberChangeOptions = {},
  ): Promise<MemberList> => {
    const { ifIndex, ...request } = checkOptions(`members.${name}`, options);
    parseValue(listOf(withKind), actions, "actions");
    for (const action of actions) {
      if (action.kind === "setTargetVoters") {
        parseValue(integer(1), action.count, "The target number of voters");
      }
      const problem = membershipChange.validate(action, "action");
      if (problem !== undefined) throw invalidArgument(`Invalid membership change: ${problem}.`);
    }
    return requestMembers(
      ports,
      { kind: "changeMembers", changes: actions.map((action) => ({ ...action })), ifIndex: ifIndex ?? -1 },
      { ...request, clusterId: ports.retrier.clusterId },
    );
  };
  return {
    list: async (options = {}) =>
      requestMembers(ports, { kind: "listMembers" }, checkOptions("members.list", options)),
    promote: (member, options) => change("promote", [{ kind: "promote", member }], options),
    demote: (member, options) => change("demote", [{ kind: "demote", member }], options),
    remove: (member, options) => change("remove", [{ kind: "remove", member }], options),
    move: (member, endpoint, options) => change("move", [{ kind: "move", member, endpoint }], options),
    setTargetVoters: (count, options) =>
      change("setTargetVoters", [{ kind: "setTargetVoters", count }], options),
    change: (actions, options) => change("change", actions, options),
  };
}

/** Sends a request that returns the member list. */
export async function requestMembers(
  ports: RequestPorts,
  body: RequestOf<"listMembers" | "changeMembers" | "joinCluster">,
  options: BoundOptions,
): Promise<MemberList> {
  return memberList((await query(ports, body, options)).body.membership);
}

function memberList({ members, ...rest }: MembershipReport): MemberList {
  return {
    ...rest,
    members: members.map((member) => ({
      ...member,
      replaces: member.replaces === "" ? null : member.replaces,
    })),
  };
}

export function clusterSessions(ports: RequestPorts & { readonly clock: Clock }): ClusterSessions {
  return {
    list: async (options = {}) => listSessions(ports, checkOptions("sessions.list", options)),
    close: async (session, options = {}) =>
      closeSession(ports, session, checkOptions("sessions.close", options)),
  };
}

async function listSessions(
  ports: RequestPorts & { readonly clock: Clock },
  options: SessionListOptions,
): Promise<readonly SessionInfo[]> {
  const { cursor = 0, limit = Infinity } = options;
  const request = pacedRequests(ports.clock, options);
  const items = await collect<SessionReport>(limit, async (last, wanted) => {
    const from = (last?.session ?? cursor) + 1;
    const page = { from, limit: wanted, consistency: "linearizable" } as const;
    const { body } = await query(ports, { kind: "listSessions", ...page }, request());
    return { items: body.sessions, more: body.more };
  });
  return items.map(infoOf);
}

/**
 * Sends the `closeSession` command anonymously, not through this client's session, because that may be the session to
 * close. If a session closes itself, the cluster assumes that the client has stopped using that session's leases. This
 * client may still be using them.
 */
async function closeSession(
  ports: RequestPorts,
  session: number,
  options: SessionCloseOptions,
): Promise<boolean> {
  if (!Number.isSafeInteger(session) || session < 1) {
    throw invalidArgument(`Invalid session id ${showValue(session)}. List the sessions to find the id.`);
  }
  const proposal = encodeProposal({
    origin: { kind: "anonymous" },
    command: { kind: options.force === true ? "forceCloseSession" : "closeSession", session },
  });
  // Session ids are never reused, so a resent request cannot close a different session.
  const policy = { effect: "idempotent", clusterId: ports.retrier.clusterId } as const;
  const reply = executedOf(await query(ports, { kind: "execute", proposal }, options, policy));
  const { result } = reply;
  if (result.kind === "refused") {
    throw new QuorateError("IN_USE", result.reason, {
      retryable: true,
      outcome: reply.earlierUnanswered ? "unknown" : "none",
    });
  }
  return expectResult(reply, "sessionClosed").existed || reply.earlierUnanswered;
}

function infoOf(report: SessionReport): SessionInfo {
  return { ...report, holder: textOfByteString(report.holder) };
}

export async function transferLeadership(
  ports: RequestPorts,
  options: TransferOptions,
): Promise<TransferResult> {
  const { body } = await query(ports, { kind: "transfer", target: options.target ?? "" }, options);
  return { leader: body.leader, raftTerm: body.term };
}

export async function upgrade(ports: RequestPorts, options: RequestOptions): Promise<number> {
  return (await query(ports, { kind: "upgrade" }, options)).body.version;
}

/**
 * All parts must come from the same point-in-time copy of the store, which only one node has. If that node restarts or
 * the client switches to another node, the caller must take a new snapshot.
 */
export async function takeSnapshot(ports: RequestPorts, options: RequestOptions): Promise<StoreSnapshot> {
  const { body: header } = await query(ports, { kind: "takeSnapshot" }, options);
  const { snapshot, index, term, revision, membership, pinned = { voters: [], learners: [] } } = header;
  const bound = { ...options, clusterId: membership.clusterId };
  let isStarted = false;
  async function* parts(): AsyncGenerator<Uint8Array, void> {
    for (let part = 0; ; part += 1) {
      const { body } = await query(ports, { kind: "snapshotPart", snapshot, part }, bound);
      if (body.bytes.length === 0) return;
      yield body.bytes;
    }
  }
  return {
    index,
    raftTerm: term,
    revision,
    members: memberList(membership),
    pinned,
    content() {
      if (isStarted) throw new Error("The content of a snapshot can be read only once.");
      isStarted = true;
      return parts();
    },
  };
}

type Maintenance = Pick<Cluster, "compact" | "raiseRevision" | "setLimits" | "skipGracePeriod">;

/** The calls that act on the whole store, and that a namespace therefore lacks. */
export function maintenanceMethods(ports: RequestPorts & { readonly writer: Writer }): Maintenance {
  return {
    async compact(revision, given = {}) {
      // A revision is valid only in the cluster that issued it.
      const options = { ...checkOptions("cluster.compact", given), clusterId: ports.retrier.clusterId };
      parseValue(integer(1), revision, "revision");
      const executed = await execute(ports, { kind: "compact", revision }, options);
      return { revision: expectResult(executed, "done").revision };
    },
    async raiseRevision(revision, given = {}) {
      const options = checkOptions("cluster.raiseRevision", given);
      parseValue(integer(1, maxStartRevision), revision, "revision");
      const executed = await execute(ports, { kind: "raiseRevision", revision }, options);
      return { revision: expectResult(executed, "done").revision };
    },
    async setLimits(limits, given = {}) {
      const options = checkOptions("cluster.setLimits", given);
      rejectUnknownOptions(limits ?? null, {
        call: "the limits of cluster.setLimits()",
        names: storeLimitBounds,
      });
      const problem = storeLimitProblem(limits);
      if (problem !== undefined) throw invalidArgument(`Invalid store limits: ${problem}.`);
      const executed = await execute(ports, { kind: "setLimits", limits: { ...limits } }, options);
      return expectResult(executed, "limitsSet").limits;
    },
    async skipGracePeriod(given = {}) {
      const options = checkOptions("cluster.skipGracePeriod", given);
      return (
        expectResult(await execute(ports, { kind: "skipGracePeriod" }, options), "gracePeriod").forMs > 0
      );
    },
  };
}
