/** Members are looked up at injection time. Steps that no longer apply are skipped, so that schedules can shrink. */
import { type Member, type MemberChange, membersOf, nodeIdOf } from "@quorate/raft";
import type { MemberPhase } from "../invariants/history.ts";
import { addressOf } from "../network/network.ts";
import type { MemberStep, MembershipFault } from "./fault.ts";
import type { FaultyCluster, FaultyHost } from "./faultyCluster.ts";
import { areQuorum, isRemoved } from "./memberships.ts";
import type { FaultContext, Injectors } from "./strikes.ts";

export const memberInjectors: Injectors<MembershipFault["kind"]> = {
  member(context, { steps, crashAt, forMs }) {
    const { cluster } = context;
    if (crashAt !== "never") crashLeaderAt(context, crashAt, forMs);
    const changes = steps.flatMap((step): readonly MemberChange[] => {
      const change = begin(context, cluster.host(step.node), step, forMs);
      return change === undefined ? [] : [change];
    });
    const leader = cluster.leader();
    if (leader !== undefined && changes.length > 0) cluster.changeMembers(leader, changes);
  },
};

/** Starts a step. Returns the change to send to the leader, or undefined if the node joins by itself. */
function begin(
  { cluster, later }: FaultContext,
  host: FaultyHost,
  step: MemberStep,
  forMs: number,
): MemberChange | undefined {
  const joins = (replaces: string | undefined): void => {
    const votes = step.action !== "addLearner";
    later(forMs, () => {
      if (cluster.detectsRemoval && isRemoved(cluster, host)) cluster.wipe(host);
      cluster.join(host, { votes, replaces });
    });
  };
  switch (step.action) {
    case "rejoin":
      if (!mayLose(cluster, host)) return undefined;
      cluster.wipe(host, { votes: true, replaces: undefined });
      later(forMs, () => cluster.start(host));
      return undefined;
    case "rejoinAfterRefusal":
      if (!mayLose(cluster, host)) return undefined;
      cluster.wipe(host, "bootstrap");
      cluster.start(host);
      joins(undefined);
      return undefined;
    case "add":
    case "addLearner": {
      const member = memberOf(cluster, host);
      if (member !== undefined) return { kind: "add", member, promotes: step.action === "add" };
      joins(undefined);
      return undefined;
    }
    case "replace": {
      const by = memberOf(cluster, host);
      const id = memberNamed(cluster, step.of);
      if (id === undefined) return undefined;
      if (by !== undefined) return { kind: "replace", id, by };
      joins(step.of);
      return undefined;
    }
    default: {
      const id = memberNamed(cluster, step.node);
      return id === undefined ? undefined : { kind: step.action, id };
    }
  }
}

/** Returns true if the other intact hosts form a quorum in every configuration that may be in force. */
export function mayLose(cluster: FaultyCluster, host: FaultyHost): boolean {
  return areQuorum(cluster, (other) => other !== host && other.damage === "none");
}

/** Returns the member that an operator can add directly, or undefined if the node has to request to join. */
function memberOf(cluster: FaultyCluster, { name, member }: FaultyHost): Member | undefined {
  if (cluster.detectsRemoval) return undefined;
  return member?.isInitialized ? { id: member.member, address: addressOf(name) } : undefined;
}

function memberNamed({ checks }: FaultyCluster, name: string): Member["id"] | undefined {
  const { configuration } = checks.history.configuration ?? {};
  if (configuration === undefined) return undefined;
  return membersOf(configuration).find(({ id }) => nodeIdOf(id) === name)?.id;
}

function crashLeaderAt({ cluster, later }: FaultContext, crashAt: MemberPhase, forMs: number): void {
  const { history } = cluster.checks;
  history.onPhase = (phase, id) => {
    const host = cluster.hosts.find(({ member }) => member?.member === id);
    if (phase !== crashAt || host === undefined) return;
    history.onPhase = undefined;
    history.probe(`leader killed at ${phase}`);
    // Crash after the leader has sent its messages, but before any response arrives.
    later(0, () => {
      cluster.crash(host, false);
      later(forMs, () => cluster.start(host));
    });
  };
}
