/** Administrative calls: members, sessions, leadership transfer and snapshots. */

import {
  type Clock,
  invalidArgument,
  propertiesOf,
  QuorateError,
  rejectUnknownOptions,
  showValue,
} from "@quorate/base";
import { listOf, parseValue, satisfying } from "@quorate/base/options";
import {
  type Command,
  type CommandResult,
  encodeProposal,
  type MembershipChange,
  type MembershipReport,
  maxStartRevision,
  membershipChange,
  type RequestBody,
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
} from "./api/cluster.ts";
import type { RequestOptions } from "./api/types.ts";
import { requireRevision } from "./encoding/lists.ts";
import { collect, pacedRequests } from "./encoding/paging.ts";
import { checkOptions } from "./options.ts";
import type { BoundOptions } from "./rpc/context.ts";
import {
  type CallPolicy,
  type CallResult,
  type RequestPorts,
  reading,
  runCall,
  type SuccessBody,
  unexpectedResponse,
} from "./rpc/retry.ts";
import { errorOfResult, executedOf, type Writer } from "./session/writer.ts";

const listing: CallPolicy = { target: "leader", resend: "always", hasEffect: false };
const changing: CallPolicy = { target: "leader", resend: "ifNone", hasEffect: true };

const withKind = satisfying("an object with a kind", (value) => typeof propertiesOf(value).kind === "string");

export function clusterMembers(ports: RequestPorts): ClusterMembers {
  const change = async (
    name: keyof ClusterMembers,
    actions: readonly MembershipChange[],
    options: MemberChangeOptions = {},
  ): Promise<MemberList> => {
    const { ifIndex } = checkOptions(`members.${name}`, options);
    if (ifIndex !== undefined && !(Number.isSafeInteger(ifIndex) && ifIndex >= 0)) {
      throw invalidArgument(`ifIndex is ${ifIndex}; it must be the index returned by members.list().`);
    }
    parseValue(listOf(withKind), actions, "actions");
    for (const action of actions) {
      if (action.kind === "setTargetVoters" && !(Number.isSafeInteger(action.count) && action.count > 0)) {
        throw invalidArgument(
          `The target number of voters must be a positive integer, but is ${showValue(action.count)}.`,
        );
      }
      const problem = membershipChange.validate(action, "action");
      if (problem !== undefined) throw invalidArgument(`Invalid membership change: ${problem}.`);
    }
    return requestMembers(
      ports,
      { kind: "changeMembers", changes: actions.map((action) => ({ ...action })), ifIndex: ifIndex ?? -1 },
      { ...changing, clusterId: ports.retrier.clusterId },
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
    setTargetVoters: (count, options) =>
      change("setTargetVoters", [{ kind: "setTargetVoters", count }], options),
    change: (actions, options) => change("change", actions, options),
  };
}

/** Sends a request that returns the member list. */
export async function requestMembers(
  ports: RequestPorts,
  body: RequestBody,
  policy: CallPolicy,
  options: RequestOptions,
): Promise<MemberList> {
  return membersIn(await runCall(ports, options, (context) => ports.retrier.call(body, policy, context)));
}

function membersIn({ body }: CallResult): MemberList {
  if (body.kind !== "members") throw unexpectedResponse("a membership request", body, "unknown");
  return memberList(body.membership);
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

/** Closing is idempotent. Session ids are never reused, so a resent request cannot close a different session. */
const closing: CallPolicy = {
  target: "leader",
  resend: "always",
  hasEffect: true,
};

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
  if (!Number.isSafeInteger(cursor + 1) || cursor < 0) {
    throw invalidArgument(`The "cursor" option must be a session id, not ${cursor}.`);
  }
  const request = pacedRequests(ports.clock, options);
  const items = await collect<SessionReport>(limit, async (last, wanted) => {
    const from = (last?.session ?? cursor) + 1;
    const query = { kind: "listSessions", from, limit: wanted, consistency: "linearizable" } as const;
    const { body } = await runCall(ports, request(), (context) =>
      ports.retrier.call(query, reading, context),
    );
    if (body.kind !== "sessions") throw unexpectedResponse("a read", body, "none");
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
  const reply = await runCall(ports, options, (context) =>
    ports.retrier.call(
      { kind: "execute", proposal },
      { ...closing, clusterId: ports.retrier.clusterId },
      context,
    ),
  );
  const { result } = executedOf(reply);
  if (result.kind === "refused") {
    throw new QuorateError("IN_USE", result.reason, {
      retryable: true,
      outcome: reply.earlierUnanswered ? "unknown" : "none",
    });
  }
  if (result.kind !== "sessionClosed") throw errorOfResult(result, reply.earlierUnanswered);
  return result.existed || reply.earlierUnanswered;
}

function infoOf(report: SessionReport): SessionInfo {
  return { ...report, holder: textOfByteString(report.holder) };
}

export function transferLeadership(ports: RequestPorts, options: TransferOptions): Promise<TransferResult> {
  const { target = "" } = options;
  return runCall(ports, options, async (context) => {
    // Resend only if the request had no effect, because a second transfer could move leadership away from the new
    // leader.
    const policy = { target: "leader", resend: "ifNone", hasEffect: true } as const;
    const { body } = await ports.retrier.call({ kind: "transfer", target }, policy, context);
    if (body.kind === "transferred") return { leader: body.leader, raftTerm: body.term };
    throw unexpectedResponse("a leadership transfer", body, "unknown");
  });
}

export function upgrade(ports: RequestPorts, options: RequestOptions): Promise<number> {
  return runCall(ports, options, async (context) => {
    const policy = { target: "leader", resend: "always", hasEffect: true } as const;
    const { body } = await ports.retrier.call({ kind: "upgrade" }, policy, context);
    if (body.kind === "upgraded") return body.version;
    throw unexpectedResponse("an upgrade", body, "unknown");
  });
}

const snapshotPolicy: CallPolicy = {
  target: "home",
  resend: "always",
  hasEffect: false,
};

/**
 * All parts must come from the same point-in-time copy of the store, which only one node has. If that node restarts or
 * the client switches to another node, the caller must take a new snapshot.
 */
export async function takeSnapshot(ports: RequestPorts, options: RequestOptions): Promise<StoreSnapshot> {
  const header = await requestSnapshot(ports, { kind: "takeSnapshot" }, options);
  if (header.kind !== "snapshotTaken") throw unexpectedResponse("a snapshot request", header, "none");
  const { snapshot, index, term, revision, membership, pinned = { voters: [], learners: [] } } = header;
  let isStarted = false;
  async function* parts(): AsyncGenerator<Uint8Array, void> {
    for (let part = 0; ; part += 1) {
      const response = await requestSnapshot(
        ports,
        { kind: "snapshotPart", snapshot, part },
        options,
        membership.clusterId,
      );
      if (response.kind !== "snapshotPart") {
        throw unexpectedResponse("a snapshot chunk request", response, "none");
      }
      if (response.bytes.length === 0) return;
      yield response.bytes;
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

async function requestSnapshot(
  ports: RequestPorts,
  body: RequestBody,
  options: RequestOptions,
  clusterId?: string,
): Promise<SuccessBody> {
  return (
    await runCall(ports, options, (context) =>
      ports.retrier.call(body, { ...snapshotPolicy, clusterId }, context),
    )
  ).body;
}

type Maintenance = Pick<Cluster, "compact" | "raiseRevision" | "setLimits" | "skipGracePeriod">;

/** The calls that act on the whole store, and that a namespace therefore lacks. */
export function maintenanceMethods(ports: RequestPorts & { readonly writer: Writer }): Maintenance {
  async function execute<Kind extends CommandResult["kind"]>(
    command: Command,
    expected: Kind,
    options: BoundOptions,
  ): Promise<Extract<CommandResult, { kind: Kind }>> {
    const { result, earlierUnanswered } = await runCall(ports, options, (call) =>
      ports.writer.execute(command, call),
    );
    if (result.kind === expected) return result as never;
    throw errorOfResult(result, earlierUnanswered);
  }
  return {
    async compact(revision, given = {}) {
      // A revision is valid only in the cluster that issued it.
      const options = { ...checkOptions("cluster.compact", given), clusterId: ports.retrier.clusterId };
      requireRevision("revision", revision);
      return { revision: (await execute({ kind: "compact", revision }, "done", options)).revision };
    },
    async raiseRevision(revision, given = {}) {
      const options = checkOptions("cluster.raiseRevision", given);
      if (requireRevision("revision", revision) > maxStartRevision) {
        throw invalidArgument(`revision is ${revision}; it must be at most ${maxStartRevision}.`);
      }
      return { revision: (await execute({ kind: "raiseRevision", revision }, "done", options)).revision };
    },
    async setLimits(limits, given = {}) {
      const options = checkOptions("cluster.setLimits", given);
      rejectUnknownOptions(limits ?? null, {
        call: "the limits of cluster.setLimits()",
        names: storeLimitBounds,
      });
      const problem = storeLimitProblem(limits);
      if (problem !== undefined) throw invalidArgument(`Invalid store limits: ${problem}.`);
      return (await execute({ kind: "setLimits", limits: { ...limits } }, "limitsSet", options)).limits;
    },
    async skipGracePeriod(given = {}) {
      const options = checkOptions("cluster.skipGracePeriod", given);
      return (await execute({ kind: "skipGracePeriod" }, "gracePeriod", options)).forMs > 0;
    },
  };
}
