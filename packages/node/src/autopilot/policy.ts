/**
 * The autopilot policy: pure functions that compute membership changes from a configuration and the health of its
 * members. The Raft core checks and commits these changes like any other membership changes, so the policy cannot break
 * consensus.
 *
 * A spare is a learner that autopilot may promote. A node is pinned if an operator chose its role, and autopilot does
 * not change that role. The directives are the part of the configuration that records the decisions of operators.
 */
import { targetVoters } from "@quorate/kv";
import {
  admission,
  type Configuration,
  type ConfigurationChange,
  type Directives,
  type Member,
  type MemberId,
  maxLearners,
  maxVoters,
  membersOf,
  nodeIdOf,
} from "@quorate/raft";
import type { AutopilotSettings } from "./options.ts";

/** A member as the leader sees it. */
export interface MemberHealth {
  /** How long the member has been both disconnected and silent. */
  readonly unreachableMs: number;
  /** How long the member has lacked committed entries without storing any. It may still respond to heartbeats. */
  readonly stalledMs: number;
  /** How long the member has responded and kept up with the log. */
  readonly healthyMs: number;
  /** True if the member has announced that it is stopping. */
  readonly isStopping: boolean;
  /** True if the member loses its data when it stops. */
  readonly isVolatile?: boolean;
  /**
   * Members with a higher rank are preferred as voters. An ordinary node has rank 0. The rank is negative if the node
   * has no disk, is low on space or lacks the code of a machine.
   */
  readonly rank: number;
}

export interface ClusterView {
  readonly configuration: Configuration;
  readonly initialVoters: number;
  readonly leader: MemberId;
  readonly healthOf: (member: MemberId) => MemberHealth;
}

export const noDirectives: Directives = {
  targetVoters: 0,
  pinnedVoters: [],
  pinnedLearners: [],
  removed: [],
  stopping: [],
};
/** The maximum length of each list in the directives. */
const maxRemembered = 64;

function pinOf({ directives = noDirectives }: Configuration, id: MemberId): "voter" | "learner" | undefined {
  if (directives.pinnedVoters.includes(nodeIdOf(id))) return "voter";
  return directives.pinnedLearners.includes(nodeIdOf(id)) ? "learner" : undefined;
}

/** Returns the number of voters after all pending promotions. */
function plannedVoters({ voters, learners }: Configuration): number {
  return voters.length + learners.filter((one) => one.promotes && one.replaces === undefined).length;
}

export function sparesOf(configuration: Configuration): Member[] {
  return configuration.learners.filter(
    ({ id, promotes }) => !promotes && pinOf(configuration, id) !== "learner",
  );
}

/** Returns the spare that is most preferred as a voter, among those for which `isUsable` is true. */
function bestSpare(view: ClusterView, isUsable: (spare: Member) => boolean): Member | undefined {
  const rankOf = ({ id }: Member): number => view.healthOf(id).rank;
  return sparesOf(view.configuration)
    .filter(isUsable)
    .sort((a, b) => rankOf(b) - rankOf(a))[0];
}

/**
 * Returns the changes of the next atomic step towards the target number of healthy voters. Returns an empty list if no
 * step is needed or possible now. A spare and a voter exchange roles in one step, because an additional voter would
 * raise the quorum while one of the voters is already of no use.
 *
 * A stalled voter is demoted but not removed. Its process still runs, and it catches up if its disk recovers.
 */
export function nextChanges(view: ClusterView, settings: AutopilotSettings): readonly ConfigurationChange[] {
  const { configuration, healthOf, leader } = view;
  const { voters, learners } = configuration;
  const target = targetVoters(view);
  const isDead = ({ id }: Member): boolean => healthOf(id).unreachableMs >= settings.deadAfterMs;
  const isStalled = ({ id }: Member): boolean => healthOf(id).stalledMs >= settings.deadAfterMs;
  const isStable = ({ id }: Member): boolean =>
    healthOf(id).healthyMs >= settings.stableAfterMs && !healthOf(id).isStopping;
  const isPinned = ({ id }: Member): boolean => pinOf(configuration, id) === "voter";
  const rankOf = ({ id }: Member): number => healthOf(id).rank;

  const removable = (voters.length > target ? [...voters, ...learners] : learners).find(isDead);
  if (removable !== undefined) return [{ kind: "remove", id: removable.id }];
  if (learners.some(({ id, promotes }) => promotes && healthOf(id).healthyMs > 0)) return [];

  const hasStopped = ({ id }: Member): boolean =>
    healthOf(id).isStopping && handOverChanges(view, id, isStable).length > 0;
  const failed = voters.find(isDead) ?? voters.find(isStalled);
  const mayDemote = learners.length < maxLearners;
  if (failed !== undefined && voters.length > target && mayDemote) return [{ kind: "demote", id: failed.id }];
  const spare = bestSpare(view, isStable);
  if (failed !== undefined && spare !== undefined && voters.length >= target) {
    return [{ kind: "swap", id: failed.id, by: spare.id }];
  }
  const stopped = voters.find(hasStopped);
  if (stopped !== undefined && voters.length >= target) return handOverChanges(view, stopped.id, isStable);
  const wanted = voters.length < target ? spare : bestSpare(view, (one) => isStable(one) && isPinned(one));
  if (wanted !== undefined && plannedVoters(configuration) < maxVoters) {
    return [{ kind: "promote", id: wanted.id }];
  }

  // The remaining steps are optional, so they wait until every voter is healthy.
  if (!voters.every(isStable)) return [];
  const unpinned = voters
    .filter((voter) => !isPinned(voter))
    .sort((a, b) => rankOf(b) - rankOf(a) || Number(b.id === leader) - Number(a.id === leader));
  const last = unpinned.at(-1);
  if (last === undefined || unpinned.length < target) return [];
  if (unpinned.length > target) return mayDemote ? [{ kind: "demote", id: last.id }] : [];
  return spare !== undefined && rankOf(spare) > rankOf(last)
    ? [{ kind: "swap", id: last.id, by: spare.id }]
    : [];
}

/**
 * Returns the change that records that a member is stopping. The configuration holds this fact, because the leader
 * changes often while several members stop.
 */
export function announcement(
  configuration: Configuration,
  id: MemberId,
  bootCount: number,
): ConfigurationChange {
  const { directives = noDirectives } = configuration;
  const others = membersOf(configuration).filter((member) => member.id !== id);
  const kept = directives.stopping.filter((item) =>
    others.some((member) => item.startsWith(`${member.id}/`)),
  );
  return { kind: "setDirectives", directives: { ...directives, stopping: [...kept, `${id}/${bootCount}`] } };
}

/**
 * Returns the changes that move the vote of a stopping member to a spare for which `isUsable` is true. Returns an empty
 * list if there is no such spare, or if the member has no vote that autopilot may move.
 */
export function handOverChanges(
  view: ClusterView,
  id: MemberId,
  isUsable: (spare: Member) => boolean,
): readonly ConfigurationChange[] {
  const { configuration } = view;
  if (!configuration.voters.some((voter) => voter.id === id) || pinOf(configuration, id) === "voter") {
    return [];
  }
  const spare = bestSpare(view, (one) => {
    const { isStopping, isVolatile } = view.healthOf(one.id);
    // If the whole cluster is stopping, votes on nodes without disks would be lost.
    return isUsable(one) && !isStopping && (!isVolatile || view.healthOf(id).isVolatile === true);
  });
  return spare === undefined ? [] : [{ kind: "swap", id, by: spare.id }];
}

/**
 * Either the list of changes needed to add a node, or the reason for refusing the node. The list of changes is empty if
 * the node is already a member or is not needed.
 */
export type Admission = readonly ConfigurationChange[] | "idInUse" | "removed" | "unlisted";

export interface AdmissionRules {
  readonly replaceAfterMs: number;
  /** Undefined if autopilot is off. A node then gets the role that it requests. */
  readonly maxSpares?: number;
  readonly deadAfterMs?: number;
  /** The ids of the nodes with which the leader would bootstrap if it lost its data. Undefined if it never would. */
  readonly bootstrapsWith?: readonly string[] | undefined;
}

/**
 * Decides on a join request.
 *
 * The only member of a cluster admits only a node that is in its `peers`. Otherwise that member could lose its data
 * and bootstrap a second cluster without asking any member of the first.
 */
export function admit(
  view: ClusterView,
  member: Member,
  votes: boolean,
  { replaceAfterMs, maxSpares, deadAfterMs = Infinity, bootstrapsWith }: AdmissionRules,
): Admission {
  const { configuration, healthOf } = view;
  const { directives = noDirectives, voters, learners } = configuration;
  if (directives.removed.includes(member.id)) return "removed";
  const change = admission(configuration, member, votes);
  if (change === undefined) return [];
  const isAlone = voters.length + learners.length === 1;
  if (isAlone && bootstrapsWith?.includes(nodeIdOf(member.id)) === false) return "unlisted";
  if (change.kind === "replace") {
    const former = [...voters, ...learners].filter(({ id }) => nodeIdOf(id) === nodeIdOf(member.id));
    if (former.some(({ id }) => healthOf(id).unreachableMs < replaceAfterMs)) return "idInUse";
  }
  if (change.kind !== "add" || maxSpares === undefined) return [change];
  if (!votes) {
    return [
      change,
      { kind: "setDirectives", directives: record(directives, { kind: "demote", id: member.id }) },
    ];
  }
  const pin = pinOf(configuration, member.id);
  const spares = sparesOf(configuration).filter(({ id }) => healthOf(id).stalledMs < deadAfterMs);
  const stopped = spares.filter(({ id }) => healthOf(id).unreachableMs > 0);
  // During a scale-down, the next voter that stops needs a spare long before the stopped spares count as dead.
  const isUrgent = spares.every((one) => stopped.includes(one) || healthOf(one.id).isStopping);
  const spare = { ...change, promotes: false };
  if (learners.length >= maxLearners) {
    return isUrgent && stopped[0] !== undefined ? [{ kind: "remove", id: stopped[0].id }, spare] : [];
  }
  const limit = pin === "voter" ? maxVoters : targetVoters(view);
  if (pin !== "learner" && plannedVoters(configuration) < limit) return [change];
  const isWanted = pin !== undefined || healthOf(member.id).rank > 0 || spares.length < maxSpares;
  return isWanted || isUrgent ? [spare] : [];
}

/** An explicit request from an operator, or from a node that is leaving the cluster. */
export type Command =
  | { readonly kind: "promote" | "demote" | "remove" | "leave"; readonly id: MemberId }
  | { readonly kind: "move"; readonly id: MemberId; readonly address: string }
  | { readonly kind: "setTargetVoters"; readonly count: number };

/**
 * Returns the changes that execute the commands and record them as directives. The directives stop autopilot from
 * undoing the commands.
 */
export function commandChanges(
  configuration: Configuration,
  commands: readonly Command[],
): readonly ConfigurationChange[] {
  const changes = commands.flatMap((command): ConfigurationChange[] => {
    if (command.kind === "setTargetVoters") return [];
    if (command.kind === "move") return [command];
    const { kind, id } = command;
    // Demoting a spare only pins it.
    if (kind === "demote" && sparesOf(configuration).some((spare) => spare.id === id)) return [];
    return [{ kind: kind === "leave" ? "remove" : kind, id }];
  });
  const before = configuration.directives ?? noDirectives;
  const directives = commands.reduce(record, before);
  return directives === before ? changes : [...changes, { kind: "setDirectives", directives }];
}

function record(directives: Directives, command: Command): Directives {
  if (command.kind === "setTargetVoters") {
    return { ...directives, targetVoters: command.count, pinnedVoters: [] };
  }
  const { kind, id } = command;
  if (kind === "move" || kind === "leave") return directives;
  return {
    ...directives,
    pinnedVoters: withItem(directives.pinnedVoters, nodeIdOf(id), kind === "promote"),
    pinnedLearners: withItem(directives.pinnedLearners, nodeIdOf(id), kind === "demote"),
    removed: withItem(directives.removed, id, kind === "remove"),
  };
}

function withItem<Item>(list: readonly Item[], item: Item, isPresent: boolean): readonly Item[] {
  const others = list.filter((other) => other !== item);
  return isPresent ? [...others, item].slice(-maxRemembered) : others;
}
