/**
 * The transitions of a node without data. The node surveys the addresses that it knows, chooses a cluster, and asks
 * the leader to add it. It repeats these steps until a member sends it the bootstrap record. A plain client also keeps
 * asking, so that it joins as soon as the cluster needs another member.
 */

import { afterEffect, type Notice, notice, QuorateError } from "@quorate/base";
import { maxVoters, nodeIdOf } from "../../core/index.ts";
import type { MemberListing, PeerAddress, Survey, SurveyedNode } from "../../ports/index.ts";
import {
  type Action,
  addressesOf,
  type Bootstrapping,
  type Facts,
  type Observation,
  type Search,
  type Searching,
  type Settings,
  surveyTimeoutMs,
  type Transition,
  to,
} from "./contract.ts";

/** How long a node with a deadline waits for the leader's answer. */
export const joinTimeoutMs = 30_000;
/** How long it then waits for a member to contact it, in election timeouts. That is long enough for an election. */
const contactTimeouts = 10;
/** How long to wait for the response to one join request, in election timeouts. */
const requestTimeouts = 6;
/** The pause between the requests of a plain client, in election timeouts. It applies after as many equal answers. */
const clientPollTimeouts = 5;
/**
 * A member with an outdated log can report a lost quorum by mistake, so the joining node gives up only if such reports
 * continue for this many election timeouts.
 */
const quorumLostTimeouts = 15;

export const newSearch: Search = {
  reason: notice(
    "JOINING",
    "This node is not a member yet, and is looking for its existing cluster. " +
      "To create a new cluster instead, start all peers with empty data directories.",
  ),
  members: [],
  hasDeadline: false,
};

export const joinOnly: readonly Action[] = [{ kind: "ruleOutBootstrap" }, { kind: "stopDialling" }];

export function whileBootstrapping(state: Bootstrapping, observation: Observation, facts: Facts): Transition {
  const joining: Searching = { kind: "joining", search: newSearch };
  switch (observation.kind) {
    case "reached":
      if (state.step !== "unreached") return to(state);
      return to({ ...state, step: "delaying" }, { kind: "setTimer", afterMs: facts.bootstrapDelayMs });
    case "timer":
      if (state.step !== "delaying") return to(state);
      return to({ ...state, step: "coordinating" }, { kind: "coordinateBootstrap" });
    case "contacted":
      return facts.hasAutopilot ? contacted(joining, observation.by) : to(state);
    case "surveyed":
      if (candidates(observation.nodes, newSearch, facts).length > 0) {
        return surveyed(joining, observation, facts);
      }
      return to(state, survey(newSearch, facts));
    default:
      return to(state);
  }
}

export function whileSearching(state: Searching, observation: Observation, facts: Facts): Transition {
  const { search } = state;
  switch (observation.kind) {
    case "contacted":
      // A node that was given seeds joins their cluster, even if another one has a member at its address.
      return facts.hasAutopilot && !search.hasDeadline ? contacted(state, observation.by) : to(state);
    case "surveyed":
      return surveyed(state, observation, facts);
    case "listed":
      return answered(state, observation, facts);
    case "failed":
      return failed(state, observation.error, facts);
    case "connectionLost":
      // Members are stopping. The cluster may need this node, and may soon have none of the members that it knows.
      if (state.kind !== "client" || state.polls < clientPollTimeouts) return to(state);
      return to({ ...state, polls: 0 }, join(search, facts, 0));
    case "timer":
      return search.hasDeadline ? to(state, { kind: "fail", error: timeoutError(state, facts) }) : to(state);
    default:
      return to(state);
  }
}

/** A hello from a member proves that the cluster exists, and may be the only way to learn a member's address. */
function contacted(state: Searching, by: PeerAddress): Transition {
  const others = state.search.members.filter(({ nodeId }) => nodeId !== by.nodeId).slice(0, maxVoters);
  return to(
    { ...state, search: { ...state.search, members: [by, ...others] } },
    { kind: "ruleOutBootstrap" },
  );
}

function surveyed(state: Searching, { nodes, error }: Survey, facts: Facts): Transition {
  const { search } = state;
  const found = candidates(nodes, search, facts);
  const [clusterId, ...otherIds] = new Set(found.map((node) => node.clusterId));
  if (clusterId === undefined) {
    if (error !== undefined && (search.hasDeadline || !error.retryable)) return failed(state, error, facts);
    if (nodes[0] === undefined || !nodes.every(({ isUnrelated }) => isUnrelated)) {
      return to(state, survey(search, facts));
    }
    const message =
      `This node cannot reach its cluster ${search.clusterId}, and does not join the unrelated cluster ` +
      `${nodes[0].clusterId}. Restore its cluster, or restart this node.`;
    return retry(state, { reason: notice("JOINING", message) }, facts, "warn");
  }
  const members = found.map(({ nodeId, address }) => ({ nodeId, address }));
  if (otherIds.length > 0) {
    const message =
      `This node cannot join, because its peers belong to the clusters ${[clusterId, ...otherIds].join(" and ")}. ` +
      "Stop the nodes of the cluster that lacks your data.";
    return retry(state, { reason: notice("JOINING", message), members }, facts, "warn", ...joinOnly);
  }

  // A plain client had no data to lose, so it keeps waiting.
  const loss = wasClient(state) ? undefined : quorumLoss(found, facts);
  const quorumLostSinceMs = loss && (search.quorumLostSinceMs ?? facts.nowMs);
  const lostForMs = facts.nowMs - (quorumLostSinceMs ?? facts.nowMs);
  if (loss !== undefined && lostForMs >= quorumLostTimeouts * facts.electionTimeoutMaxMs) {
    return to(state, { kind: "fail", error: loss });
  }

  const first = { reason: notice("JOINING", "This node is joining an existing cluster."), members };
  const next = { ...search, quorumLostSinceMs, ...(search.members.length === 0 && first) };
  return to(
    { ...state, search: next },
    ...joinOnly,
    ...logChange(search, next, "info"),
    join({ members, clusterId }, facts, 0),
  );
}

/**
 * Returns the nodes of the clusters that this node may be meant to join. If a node with an unexpected id responds at a
 * peer's address, that node may be in an unrelated cluster. Only the nodes with the expected ids count in that case.
 * A cluster with a leader takes precedence, because nodes of a replaced cluster may still run.
 */
function candidates(all: readonly SurveyedNode[], { members }: Search, { peers }: Settings): SurveyedNode[] {
  const nodes = all.filter(({ isUnrelated }) => !isUnrelated);
  const isExpected = (node: SurveyedNode): boolean =>
    [...peers, ...members].some(({ nodeId, address }) => nodeId === node.nodeId && address === node.address);
  const isMisplaced = (node: SurveyedNode): boolean =>
    !isExpected(node) && peers.some(({ address }) => address === node.address);
  const inClustersOf = (some: readonly SurveyedNode[]): SurveyedNode[] =>
    nodes.filter((node) => some.some(({ clusterId }) => clusterId === node.clusterId));
  const trusted = nodes.some(isMisplaced) ? inClustersOf(nodes.filter(isExpected)) : nodes;
  const leaders = trusted.filter(({ isLeader }) => isLeader);
  return leaders.length > 0 ? inClustersOf(leaders) : trusted;
}

/** Returns an error if the members have no leader, and report that too many voters have lost their data. */
function quorumLoss(members: readonly SurveyedNode[], { self }: Settings): QuorateError | undefined {
  const isQuorumLost = ({ code }: Notice): boolean => code === "QUORUM_LOST";
  const survivors = members.filter(({ warnings }) => warnings.some(isQuorumLost));
  const cause = survivors[0]?.warnings.find(isQuorumLost);
  if (cause === undefined || members.some(({ isLeader }) => isLeader)) return undefined;
  return new QuorateError(
    "DATA_LOST",
    `Node ${nodeIdOf(self)} has no data and cannot join. ${cause.message} ` +
      `Reported by: ${survivors.map(({ nodeId }) => nodeId).join(", ")}.`,
    { cause },
  );
}

function answered(
  state: Searching,
  { clusterId, index, members, self }: MemberListing,
  facts: Facts,
): Transition {
  const { reason, hasDeadline } = state.search;
  if (self === "member") return awaitContact({ reason, hasDeadline, clusterId, members }, facts);
  const notNeeded = notice("JOINING", "The cluster has enough members, so this node is a plain client.");
  const search = { reason: notNeeded, hasDeadline: false, clusterId, members };
  const polls = state.kind === "client" && state.index === index ? state.polls + 1 : 0;
  const client: Searching = { kind: "client", search, index, polls };
  const pauseMs = (polls < clientPollTimeouts ? 1 : clientPollTimeouts) * facts.electionTimeoutMaxMs;
  return to(client, ...logChange(state.search, search, "info"), join(search, facts, pauseMs));
}

/**
 * If the cluster removes an added node before a member has contacted it, nobody tells the node. It therefore keeps
 * asking, or gives up if it has a deadline.
 */
export function awaitContact(before: Search, settings: Settings): Transition {
  const message = `This node was added, and waits for a member to contact it at ${settings.address}.`;
  const search = { ...before, reason: notice("JOINING", message) };
  const giveUp: Action = { kind: "setTimer", afterMs: contactTimeouts * settings.electionTimeoutMaxMs };
  const next = search.hasDeadline ? giveUp : survey(search, settings);
  return to({ kind: "added", search }, ...logChange(before, search, "info"), next);
}

function failed(state: Searching, error: QuorateError, facts: Facts): Transition {
  const { code, retryable } = error;
  if (code === "REMOVED" || code === "DATA_LOST") return to(state, { kind: "fail", error });
  const mayBeAdded = state.search.mayBeAdded || error.outcome === "unknown";
  if (state.search.hasDeadline && !retryable) {
    const final = mayBeAdded ? afterEffect(error, "An earlier request may have added the node.") : error;
    return to(state, { kind: "fail", error: final });
  }
  // The cause of a timeout is the last answer, if there was one.
  const answer = code === "TIMED_OUT" && error.cause instanceof QuorateError ? error.cause : error;
  const detail = answer.code === "TIMED_OUT" ? "No leader responds." : answer.message;
  const reason = notice("JOINING", `This node cannot join its cluster yet. ${detail}`);
  const wasRefused = answer.code === "MEMBERSHIP_CHANGE_REJECTED";
  // The members may be restarting. If that lasts, `LeaderlessWarning` reports this reason.
  const isUnanswered =
    answer.code === "TIMED_OUT" || answer.code === "UNAVAILABLE" || answer.code === "NOT_LEADER";
  const level = isUnanswered && !state.search.hasDeadline ? "info" : "warn";
  return retry(state, { reason, mayBeAdded, wasRefused }, facts, level);
}

/** Reports why the node cannot join, and starts over. A plain client is no longer one, because it has no cluster. */
function retry(
  state: Searching,
  news: Partial<Search>,
  facts: Facts,
  level: "info" | "warn",
  ...actions: readonly Action[]
): Transition {
  const search = { ...state.search, ...news };
  return to(
    { kind: state.kind === "added" ? "added" : "joining", search },
    ...actions,
    ...logChange(state.search, search, level),
    survey(search, facts),
  );
}

function timeoutError({ kind, search }: Searching, settings: Settings): QuorateError {
  const id = nodeIdOf(settings.self);
  if (kind === "added") {
    const message =
      `${id} was added to cluster ${search.clusterId}, but no member contacted it within ` +
      `${contactTimeouts * settings.electionTimeoutMaxMs} ms. Either no member can reach it at ${settings.address}, ` +
      `or it was removed again. Restart it with a reachable listen address, or remove member ${id} if it is still listed.`;
    return new QuorateError("TIMED_OUT", message, { retryable: true });
  }
  const message = `${id} did not join within ${joinTimeoutMs} ms. ${search.reason.message}`;
  // Once the node has found members, a join request may be under way.
  const outcome = search.members.length === 0 ? "none" : "unknown";
  const code = search.wasRefused ? "MEMBERSHIP_CHANGE_REJECTED" : "TIMED_OUT";
  return new QuorateError(code, message, { retryable: true, outcome });
}

function wasClient({ kind, search }: Searching): boolean {
  return kind !== "added" && search.clusterId !== undefined;
}

function logChange(before: Search, { reason }: Search, level: "info" | "warn"): Action[] {
  return reason.message === before.reason.message ? [] : [{ kind: "log", level, message: reason.message }];
}

export function survey(
  { members, clusterId }: Search,
  settings: Settings,
  afterMs: number = settings.electionTimeoutMaxMs,
): Action {
  const target = { addresses: addressesOf(members), clusterId };
  return { kind: "send", request: { kind: "survey", ...target, timeoutMs: surveyTimeoutMs }, afterMs };
}

function join(
  { members, clusterId }: Pick<Search, "members" | "clusterId">,
  settings: Settings,
  afterMs: number,
): Action {
  const target = { addresses: addressesOf(members), clusterId };
  const timeoutMs = requestTimeouts * settings.electionTimeoutMaxMs;
  return { kind: "send", request: { kind: "join", ...target, timeoutMs }, afterMs };
}
