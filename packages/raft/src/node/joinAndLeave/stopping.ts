/**
 * The transitions of a node that stops. It first transfers its leadership, and then tells the leader. With `leave`, the
 * leader removes the node, unless it is the only member. With `handOver`, the leader moves the node's vote to a spare,
 * and does not make the node a voter. The node tries until its caller gives up, and then stops all the same.
 */

import { QuorateError } from "@quorate/base";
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
/**
 * How long to wait for a response before checking again for a quorum, in election timeouts. Each request that times
 * out adds as much again, because a host that is short of CPU may never respond in that time.
 */
const requestTimeouts = 3;

const failures = {
  leave: "Could not leave the cluster. This node may still be a member.",
  handOver:
    "Could not hand the vote of this node to a spare. The quorum may need it, so start this node again with its " +
    "data directory. An embedded node tries for longer if close() gets a higher timeoutMs.",
};

export function startStopping(state: StandingState, wanted: Departure): Transition {
  const isNoMember = state.kind === "client" || state.kind === "removed" || state.kind === "rejoining";
  const members = foundMembers(state);
  return to(
    { kind: "stopping", step: "transferring", departure: isNoMember ? "none" : wanted, members, timeouts: 0 },
    { kind: "cancel" },
    { kind: "transferLeadership" },
  );
}

export function whileStopping(state: Stopping, observation: Observation, facts: Facts): Transition {
  const { step, departure } = state;
  if (step === "transferring") {
    return observation.kind === "transferred" ? attempt(state, facts, 0) : to(state);
  }
  if (step === "done" || departure === "none") return to(state);
  switch (observation.kind) {
    case "listed": {
      const mustDepart =
        step === "listing" && observation.self === "member" && observation.members.length > 1;
      return mustDepart ? to({ ...state, step: "departing" }, send("leave", state, facts, 0)) : finish(state);
    }
    case "failed": {
      const { code, message } = observation.error;
      // The leader knows no such member, so there is no vote to hand over.
      if (departure === "handOver" && code === "INVALID_ARGUMENT") return finish(state);
      const timeouts = state.timeouts + Number(code === "TIMED_OUT");
      // Retry even after a rejection, because the rejection may be temporary. For example, the only remaining voter
      // cannot leave until autopilot has promoted a spare.
      return attempt({ ...state, lastError: message, timeouts }, facts, retryMs);
    }
    case "stopAborted": {
      if (departure === "handOver" && !facts.isVoter) return finish(state);
      const message = `${failures[departure]} ${state.lastError ?? "No leader accepted the request in time."}`;
      return finish(state, new QuorateError("TIMED_OUT", message, { outcome: "unknown" }));
    }
    default:
      return to(state);
  }
}

/**
 * Each attempt to leave starts with the member list, because an earlier attempt may have succeeded without a response.
 * A handover is safe to repeat.
 */
function attempt(state: Stopping, facts: Facts, afterMs: number): Transition {
  const isPossible = state.departure === "leave" || (state.departure === "handOver" && facts.mayHandOver);
  if (!isPossible || !facts.sendsRequests || facts.others.length === 0) return finish(state);
  return state.departure === "leave"
    ? to({ ...state, step: "listing" }, send("list", state, facts, afterMs))
    : to({ ...state, step: "departing" }, send("handOver", state, facts, afterMs));
}

function send(kind: "list" | "leave" | "handOver", state: Stopping, facts: Facts, afterMs: number): Action {
  const { others, address, clusterId, electionTimeoutMaxMs } = facts;
  const timeoutMs = (state.timeouts + 1) * requestTimeouts * electionTimeoutMaxMs;
  // This node is still the leader if no other node took over.
  const addresses = [...addressesOf(others), address];
  return { kind: "send", request: { kind, addresses, clusterId, timeoutMs }, afterMs };
}

function finish(state: Stopping, error?: QuorateError): Transition {
  const report: Action[] =
    error === undefined ? [] : [{ kind: "log", level: "warn", message: error.message }];
  return to({ ...state, step: "done" }, ...report, { kind: "cancel" }, { kind: "finishStop", error });
}
