/**
 * The transitions of a node whose core runs. Its log decides between learner and voter, but cannot prove a removal: a
 * node that was removed and added again replays the old removal while it catches up. A node that was offline during its
 * removal never receives that entry.
 *
 * The node therefore asks the members if its log contains its removal, or if it has no leader. It is removed only if
 * it is missing from a committed configuration of the same cluster.
 */

import { QuorateError } from "@quorate/base";
import type { MemberListing, SurveyedNode } from "../../ports/index.ts";
import {
  type Action,
  addressesOf,
  type Facts,
  type Observation,
  type Running,
  surveyTimeoutMs,
  type Transition,
  to,
} from "./contract.ts";

/** The interval between checks, in election timeouts. It is shorter with autopilot, which removes nodes often. */
const checkTimeouts = { manual: 10, autopilot: 4 };
const listTimeoutMs = 5_000;

export function startRunning(kind: Running["kind"], facts: Facts): Transition {
  const state = { kind, wasLeaderless: false, asked: undefined };
  if (!facts.sendsRequests) return to(state);
  return facts.removedAt === undefined ? checkLater(state, facts) : ask(state, facts);
}

export function whileRunning(state: Running, observation: Observation, facts: Facts): Transition {
  const { asked } = state;
  const isRemovedInLog = facts.removedAt !== undefined;
  if (observation.kind === "configured") {
    const next = { ...state, kind: observation.as };
    return facts.sendsRequests && isRemovedInLog && asked === undefined ? ask(next, facts) : to(next);
  }
  if (asked === undefined) {
    if (observation.kind !== "timer") return to(state);
    // A single check may coincide with an election, so a member asks only if two in a row find no leader.
    const isCutOff = !facts.hasLeader && (state.wasLeaderless || state.kind === "unconfirmed");
    const next = { ...state, wasLeaderless: !facts.hasLeader };
    return isCutOff || isRemovedInLog ? ask(next, facts) : checkLater(next, facts);
  }
  switch (observation.kind) {
    case "surveyed":
      return to({ ...state, asked: observation.nodes }, send("list", listTimeoutMs, facts));
    case "listed":
      return provesRemoval(observation, asked, facts)
        ? removed(observation, facts)
        : checkLater(state, facts);
    case "failed":
      return checkLater(state, facts);
    default:
      return to(state);
  }
}

function checkLater(state: Running, { hasAutopilot, electionTimeoutMaxMs }: Facts): Transition {
  const afterMs = checkTimeouts[hasAutopilot ? "autopilot" : "manual"] * electionTimeoutMaxMs;
  return to({ ...state, asked: undefined }, { kind: "cancel" }, { kind: "setTimer", afterMs });
}

/** The survey comes first, so that its commit indexes are older than the list. */
function ask(state: Running, facts: Facts): Transition {
  return to({ ...state, asked: [] }, send("survey", surveyTimeoutMs, facts));
}

function send(kind: "survey" | "list", timeoutMs: number, { others, clusterId }: Facts): Action {
  const request = { kind, addresses: addressesOf(others), clusterId, timeoutMs };
  return { kind: "send", request, afterMs: 0 };
}

function provesRemoval(list: MemberListing, asked: readonly SurveyedNode[], facts: Facts): boolean {
  if (list.self === "member" || list.clusterId !== facts.clusterId) return false;
  const members = asked
    .filter(({ clusterId }) => clusterId === list.clusterId)
    .filter((node) => list.members.some(({ nodeId }) => nodeId === node.nodeId));
  return [facts, ...members].some(({ commitIndex }) => commitIndex >= list.index);
}

/** The node waits before it acts, so that it can still respond to the request that removed it. */
function removed({ self, index }: MemberListing, facts: Facts): Transition {
  const actions: Action[] = [{ kind: "cancel" }, { kind: "setTimer", afterMs: facts.electionTimeoutMaxMs }];
  if (facts.hasAutopilot && self !== "removed") return to({ kind: "rejoining" }, ...actions);
  const evidence =
    facts.removedAt === undefined
      ? `the other members report that the membership at entry ${index} excludes it`
      : `entry ${facts.removedAt} of its log removes it, and the other members confirm this`;
  const message =
    `${facts.self} was removed from cluster ${facts.clusterId}: ${evidence}. ` +
    "The node cannot rejoin with this data directory. " +
    "To add the node again, empty the directory and start the node again.";
  return to({ kind: "removed", error: new QuorateError("REMOVED", message) }, ...actions);
}
