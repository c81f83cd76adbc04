/** The first standing of a node. */

import { notice } from "@quorate/base";
import { nodeIdOf } from "../../core/index.ts";
import type { Lifecycle, PeerAddress } from "../../ports/index.ts";
import { type Action, type Search, type Settings, type Transition, to } from "./contract.ts";
import { awaitContact, joinOnly, joinTimeoutMs, newSearch, survey } from "./joining.ts";

/** What decides the first standing. See `StartOptions` and `MembershipOptions`. */
export interface Origin {
  readonly directory: Lifecycle;
  readonly joins: string | undefined;
  readonly bootstrap: boolean;
  readonly hasSeeds: boolean;
  readonly formerMembers: readonly PeerAddress[] | undefined;
}

const ruledOut = notice(
  "JOINING",
  "This node has no data, and waits for an existing cluster because its bootstrap option is false. " +
    "Check the data directory and the peers. If all data is lost, restore a backup. " +
    "To create a new cluster instead, restart all peers without that option.",
);

const joiningAgain = notice(
  "JOINING",
  "This node is no longer a member. It is joining again as a new member.",
);

export function firstStanding(origin: Origin, settings: Settings): Transition {
  const { directory, joins, formerMembers } = origin;
  if (directory.kind === "initialized") return to({ kind: "starting" });
  if (directory.kind === "metadataLost") return to({ kind: "recovering" });
  if (joins !== undefined) {
    return awaitContact({ ...newSearch, hasDeadline: true, clusterId: joins }, settings);
  }

  const looks = (search: Search): Action[] =>
    settings.hasAutopilot || origin.hasSeeds ? [survey(search, settings, 0)] : [];
  const joining = (search: Search, ...actions: readonly Action[]): Transition =>
    to({ kind: "joining", search }, ...actions, ...looks(search));
  const ordinal = settings.peers.findIndex(({ nodeId }) => nodeId === nodeIdOf(settings.self));

  if (formerMembers !== undefined) {
    const search = { ...newSearch, reason: joiningAgain, members: formerMembers };
    return joining(search, ...joinOnly, { kind: "log", level: "warn", message: joiningAgain.message });
  }
  if (origin.hasSeeds) {
    return joining({ ...newSearch, hasDeadline: true }, { kind: "setTimer", afterMs: joinTimeoutMs });
  }
  if (directory.isJoinOnly || ordinal < 0) return joining(newSearch, ...joinOnly);
  if (!origin.bootstrap) {
    return joining(
      { ...newSearch, reason: ruledOut },
      { kind: "log", level: "warn", message: ruledOut.message },
    );
  }
  if (ordinal > 0) return to({ kind: "bootstrapping", step: "promising" }, ...looks(newSearch));
  if (settings.bootstrapDelayMs > 0) {
    return to({ kind: "bootstrapping", step: "unreached" }, ...looks(newSearch));
  }
  return to(
    { kind: "bootstrapping", step: "coordinating" },
    { kind: "coordinateBootstrap" },
    ...looks(newSearch),
  );
}
