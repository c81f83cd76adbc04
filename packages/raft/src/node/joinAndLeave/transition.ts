/** The state machine of a node's standing. Its functions are pure, and `StandingDriver` performs their actions. */

import { unreachable } from "@quorate/base";
import { type Facts, type Observation, type StandingState, type Transition, to } from "./contract.ts";
import { whileBootstrapping, whileSearching } from "./joining.ts";
import { startRunning, whileRunning } from "./removal.ts";
import { startStopping, whileStopping } from "./stopping.ts";

/** An observation that means nothing in the current standing leaves it unchanged, and causes no action. */
export function transition(state: StandingState, observation: Observation, facts: Facts): Transition {
  if (state.kind === "closed") return to(state);
  if (observation.kind === "closed") {
    return to({ kind: "closed" }, { kind: "cancel" }, { kind: "finishStop" });
  }
  if (state.kind === "stopping") return whileStopping(state, observation, facts);
  if (observation.kind === "stopRequested") return startStopping(state, observation.departure);
  if (observation.kind === "initialized" && awaitsBootstrapRecord(state)) {
    return to({ kind: "starting" }, { kind: "cancel" });
  }

  switch (state.kind) {
    case "bootstrapping":
      return whileBootstrapping(state, observation, facts);
    case "joining":
    case "client":
    case "added":
      return whileSearching(state, observation, facts);
    case "recovering":
      return to(state);
    case "starting":
      return observation.kind === "configured" ? startRunning(observation.as, facts) : to(state);
    case "unconfirmed":
    case "learner":
    case "voter":
      return whileRunning(state, observation, facts);
    case "removed":
      return observation.kind === "timer" ? to(state, { kind: "fail", error: state.error }) : to(state);
    case "rejoining":
      return observation.kind === "timer" ? to(state, { kind: "rejoin", members: facts.others }) : to(state);
    default:
      return unreachable(state);
  }
}

function awaitsBootstrapRecord(state: StandingState): boolean {
  return state.kind === "bootstrapping" || state.kind === "recovering" || "search" in state;
}
