/** What an operator asks of a simulated cluster: joins, membership changes and transfers. */
import type { MembershipChange } from "@quorate/client";
import type { ConfigurationChange } from "@quorate/raft";
import { acceptError } from "../invariants/errors.ts";
import type { SimulatedCluster } from "./cluster.ts";
import type { JoinPlan, SimulatedHost } from "./host.ts";

function actionsOf(change: ConfigurationChange): readonly MembershipChange[] {
  const isAction = change.kind === "remove" || change.kind === "promote" || change.kind === "demote";
  return isAction ? [{ kind: change.kind, member: change.id }] : [];
}

/**
 * Makes the host join the cluster. If the host is running but is not a member, it is restarted, because a node reads
 * its join plan only at startup.
 */
export function joinCluster(cluster: SimulatedCluster, host: SimulatedHost, plan: JoinPlan): void {
  if (host.isUp && host.member?.isInitialized === true) return;
  if (host.autopilot === undefined) {
    if (host.isUp && !host.isJoining) cluster.crash(host, false);
    host.joins = plan;
  }
  host.isSpare = false;
  cluster.start(host);
}

/** Sends the node one request that contains all of `changes`. A probe records the result. */
export function changeMembers(
  cluster: SimulatedCluster,
  host: SimulatedHost,
  changes: readonly ConfigurationChange[],
): void {
  const { history } = cluster.checks;
  // Only a client's request is recorded as an operator's decision, which autopilot must not undo.
  const changed: Promise<unknown> | undefined =
    host.autopilot === undefined
      ? host.running?.raft.changeMembers(changes)
      : host.running?.store?.members.change(changes.flatMap(actionsOf));
  if (changed === undefined) return;
  const request = { process: host.process };
  cluster.requests.add(request);
  changed
    .finally(() => cluster.requests.delete(request))
    .then(
      () => history.probe("membership changed on request"),
      (error: unknown) => {
        const own = ["INVALID_ARGUMENT", "MEMBERSHIP_CHANGE_REJECTED"] as const;
        if (!acceptError(history, host.name, error, own)) return;
        if (error.code === "MEMBERSHIP_CHANGE_REJECTED") history.probe("change refused");
      },
    );
}

/** Returns true if a request of one of `hosts` may still change the voters, although no log shows it yet. */
export function isChangeRequested(
  cluster: SimulatedCluster,
  hosts: readonly SimulatedHost[] = cluster.hosts,
): boolean {
  return [...cluster.requests].some(({ process }) =>
    hosts.some((host) => host.isUp && host.process === process),
  );
}

/** Requests a leadership transfer to `target`, or to any node. A probe records the result. */
export function requestTransfer(
  cluster: SimulatedCluster,
  host: SimulatedHost,
  target: string | undefined,
): void {
  const { history } = cluster.checks;
  host.running?.raft.transferLeadership(target === undefined ? {} : { target }).then(
    ({ leader }) => {
      if (leader !== host.name) history.probe("leadership transferred");
    },
    (error: unknown) => {
      acceptError(history, host.name, error, ["INVALID_ARGUMENT", "TRANSFER_FAILED"]);
      history.probe("transfer failed");
    },
  );
}
