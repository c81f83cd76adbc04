/**
 * The transitions of a node that stops. It first transfers its leadership, and then tells the leader. With `leave`, the
 * leader removes the node, unless it is the only member. With `handOver`, the leader moves the node's vote to a spare,
 * and does not make the node a voter. The node stops even if these steps fail.
 */

import type { Departure } from "../../ports/index.ts";
import {
  type Action,
  addressesOf,
  type Facts,
  foundMembers,
  type Observation,
  type StandingState,
  type Stopping,
  type Transition,
  to,
} from "./contract.ts";

const retryMs = 25;
/** How long to wait for the response to a handover before checking again for a quorum, in election timeouts. */
const handOverTimeouts = 3;

const failures = {
  leave: "Could not leave the cluster. This node may still be a member.",
  handOver: "Could not tell the leader that this node is stopping. This node may still be a voter.",
};

export function startStopping(state: StandingState, wanted: Departure): Transition {
  const isNoMember = state.kind === "client" || state.kind === "removed" || state.kind === "rejoining";
  const members = foundMembers(state);
  return to(
    { kind: "stopping", step: "transferring", departure: isNoMember ? "none" : wanted, members },
    { kind: "cancel" },
    { kind: "transferLeadership" },
  );
}

export function whileStopping(state: Stopping, observation: Observation, facts: Facts): Transition {
  const { step, departure } = state;
  if (step === "transferring") {
    if (observation.kind !== "transferred") return to(state);
    return attempt(state, facts, 0, { kind: "setTimer", afterMs: facts.departureTimeoutMs });
  }
  if (step === "done" || departure === "none") return to(state);
  switch (observation.kind) {
    case "listed": {
      const mustDepart =
        step === "listing" && observation.self === "member" && observation.members.length > 1;
      return mustDepart
        ? to({ ...state, step: "departing" }, send(departure, state, facts, 0))
        : finish(state);
    }
    case "failed":
      // Retry even after a rejection, because the rejection may be temporary. For example, the only remaining voter
      // cannot leave until autopilot has promoted a spare.
      return attempt({ ...state, lastError: observation.error.message }, facts, retryMs);
    case "timer": {
      const message = `${failures[departure]} ${state.lastError ?? "No leader accepted the request in time."}`;
      return finish(state, { kind: "log", level: "warn", message });
    }
    default:
      return to(state);
  }
}

/** Each attempt starts with the member list, because an earlier attempt may have succeeded without a response. */
function attempt(state: Stopping, facts: Facts, afterMs: number, ...actions: readonly Action[]): Transition {
  const isPossible = state.departure === "leave" || (state.departure === "handOver" && facts.mayHandOver);
  if (!isPossible || !facts.sendsRequests || facts.others.length === 0) return finish(state);
  return to({ ...state, step: "listing" }, ...actions, send("list", state, facts, afterMs));
}

function send(kind: "list" | "leave" | "handOver", state: Stopping, facts: Facts, afterMs: number): Action {
  const { others, address, clusterId, departureTimeoutMs, electionTimeoutMaxMs } = facts;
  const timeoutMs =
    state.departure === "leave" ? departureTimeoutMs : handOverTimeouts * electionTimeoutMaxMs;
  // This node is still the leader if no other node took over.
  const addresses = [...addressesOf(others), address];
  return { kind: "send", request: { kind, addresses, clusterId, timeoutMs }, afterMs };
}

function finish(state: Stopping, ...actions: readonly Action[]): Transition {
  return to({ ...state, step: "done" }, ...actions, { kind: "cancel" }, { kind: "finishStop" });
}
