/**
 * The autopilot policy: pure functions that compute membership changes from a configuration and the health of its
 * members. The Raft core checks and commits these changes like any other membership changes, so the policy cannot break
 * consensus.
 *
 * A spare is a learner that autopilot may promote. A node is pinned if an operator chose its role, and autopilot does
 * not change that role. The directives are the part of the configuration that records the decisions of operators.
 */
import {
  admission,
  type Configuration,
  type Directives,
  type Member,
  type MemberChange,
  type MemberId,
  maxLearners,
  maxVoters,
  type NodeStatus,
  nodeIdOf,
} from "@quorate/raft";
import type { AutopilotSettings } from "./options.ts";

/** A member as the leader sees it. */
export interface MemberHealth {
  /** How long the member has been both disconnected and silent. */
  readonly unreachableMs: number;
  /** How long the member has responded and kept up with the log. */
  readonly healthyMs: number;
  /** Members with a higher rank are preferred as voters. An ordinary node has rank 0. */
  readonly rank: number;
}

export interface ClusterView {
  readonly configuration: Configuration;
  readonly initialVoters: number;
  readonly leader: MemberId;
  readonly healthOf: (member: MemberId) => MemberHealth;
}

const noDirectives: Directives = { targetVoters: 0, pinnedVoters: [], pinnedLearners: [], removed: [] };
/** The maximum length of each list in the directives. */
const maxRemembered = 64;

export function targetVoters({
  configuration,
  initialVoters,
}: Pick<NodeStatus, "configuration" | "initialVoters">): number {
  return configuration?.directives?.targetVoters || (initialVoters >= 5 ? 5 : 3);
}

function pinOf({ directives = noDirectives }: Configuration, id: MemberId): "voter" | "learner" | undefined {
  if (directives.pinnedVoters.includes(nodeIdOf(id))) return "voter";
  return directives.pinnedLearners.includes(nodeIdOf(id)) ? "learner" : undefined;
}

/** Returns the number of voters after all pending promotions. */
function plannedVoters({ voters, learners }: Configuration): number {
  return voters.length + learners.filter((one) => one.promotes && one.replaces === undefined).length;
}

function sparesOf(configuration: Configuration): Member[] {
  return configuration.learners.filter(
    ({ id, promotes }) => !promotes && pinOf(configuration, id) !== "learner",
  );
}

/**
 * Returns the changes of the next atomic step towards the target number of voters. Returns an empty list if no step is
 * needed or possible now. A voter is replaced in two steps: the first promotes a spare, and the second removes or
 * demotes the old voter.
 */
export function nextChanges(view: ClusterView, settings: AutopilotSettings): readonly MemberChange[] {
  const { configuration, healthOf, leader } = view;
  const { voters, learners } = configuration;
  const target = targetVoters(view);
  const isDead = ({ id }: Member): boolean => healthOf(id).unreachableMs >= settings.deadAfterMs;
  const isStable = ({ id }: Member): boolean => healthOf(id).healthyMs >= settings.stableAfterMs;
  const rankOf = ({ id }: Member): number => healthOf(id).rank;

  const removable = (voters.length > target ? [...voters, ...learners] : learners).find(isDead);
  if (removable !== undefined) return [{ kind: "remove", id: removable.id }];
  if (learners.some(({ id, promotes }) => promotes && healthOf(id).healthyMs > 0)) return [];

  const hasRoom = plannedVoters(configuration) < maxVoters;
  const [spare] = sparesOf(configuration)
    .filter(isStable)
    .sort((a, b) => rankOf(b) - rankOf(a));
  const dead = voters.find(isDead);
  if (spare !== undefined && (dead !== undefined || voters.length < target)) {
    if (hasRoom) return [{ kind: "promote", id: spare.id }];
    if (dead !== undefined)
      return [
        { kind: "remove", id: spare.id },
        { kind: "replace", id: dead.id, by: spare },
      ];
  }

  // The remaining steps are optional, so they wait until every voter is healthy.
  if (!voters.every(isStable) || learners.length >= maxLearners) return [];
  const unpinned = voters
    .filter(({ id }) => pinOf(configuration, id) !== "voter")
    .sort((a, b) => rankOf(b) - rankOf(a) || Number(b.id === leader) - Number(a.id === leader));
  const last = unpinned.at(-1);
  if (last === undefined || unpinned.length < target) return [];
  if (unpinned.length > target) return [{ kind: "demote", id: last.id }];
  return spare !== undefined && hasRoom && rankOf(spare) > rankOf(last)
    ? [{ kind: "promote", id: spare.id }]
    : [];
}

/**
 * Either the list of changes needed to add a node, or the reason for refusing the node. The list of changes is empty if
 * the node is already a member or is not needed.
 */
export type Admission = readonly MemberChange[] | "idInUse" | "removed";

/**
 * Decides on a join request. If autopilot is off, `maxSpares` is undefined and the node gets the role that it requests.
 */
export function admit(
  view: ClusterView,
  member: Member,
  votes: boolean,
  { replaceAfterMs, maxSpares }: { readonly replaceAfterMs: number; readonly maxSpares?: number },
): Admission {
  const { configuration, healthOf } = view;
  const { directives = noDirectives, voters, learners } = configuration;
  if (directives.removed.includes(member.id)) return "removed";
  const change = admission(configuration, member, votes);
  if (change === undefined) return [];
  if (change.kind === "replace") {
    const former = [...voters, ...learners].filter(({ id }) => nodeIdOf(id) === nodeIdOf(member.id));
    if (former.some(({ id }) => healthOf(id).unreachableMs < replaceAfterMs)) return "idInUse";
  }
  if (change.kind !== "add" || maxSpares === undefined) return [change];
  if (!votes)
    return [
      change,
      { kind: "setDirectives", directives: record(directives, { kind: "demote", id: member.id }) },
    ];
  if (learners.length >= maxLearners) return [];
  const pin = pinOf(configuration, member.id);
  const limit = pin === "voter" ? maxVoters : targetVoters(view);
  if (pin !== "learner" && plannedVoters(configuration) < limit) return [change];
  const isWanted =
    pin !== undefined || healthOf(member.id).rank > 0 || sparesOf(configuration).length < maxSpares;
  return isWanted ? [{ ...change, promotes: false }] : [];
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
): readonly MemberChange[] {
  const changes = commands.flatMap((command): MemberChange[] => {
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
  if (command.kind === "setTargetVoters")
    return { ...directives, targetVoters: command.count, pinnedVoters: [] };
  const { kind, id } = command;
  if (kind === "move" || kind === "leave") return directives;
  return {
    targetVoters: directives.targetVoters,
    pinnedVoters: withItem(directives.pinnedVoters, nodeIdOf(id), kind === "promote"),
    pinnedLearners: withItem(directives.pinnedLearners, nodeIdOf(id), kind === "demote"),
    removed: withItem(directives.removed, id, kind === "remove"),
  };
}

function withItem<Item>(list: readonly Item[], item: Item, isPresent: boolean): readonly Item[] {
  const others = list.filter((other) => other !== item);
  return isPresent ? [...others, item].slice(-maxRemembered) : others;
}
