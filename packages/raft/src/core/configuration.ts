/**
 * Computes the configuration that results from a membership change.
 *
 * A new voter always starts as a learner and votes only once it has caught up. Adding an unreachable node therefore
 * never prevents the cluster from reaching a quorum (Dissertation §4.2.1).
 */
import { isRecord, unreachable } from "@quorate/base/pure";
import { membersOf } from "./quorum.ts";
import {
  type Configuration,
  type Directives,
  isMemberId,
  isNodeId,
  type Learner,
  type Member,
  type MemberId,
  maxLearners,
  maxVoters,
  nodeIdOf,
} from "./types.ts";

/** A change of the members. Each `id` is a member id, such as `node.member`, and not the id of a node. */
export type MemberChange =
  /** Adds a learner. If `promotes` is true, the learner becomes a voter once it has caught up. */
  | { readonly kind: "add"; readonly member: Member; readonly promotes: boolean }
  /** Makes a learner a voter once it has caught up. */
  | { readonly kind: "promote"; readonly id: MemberId }
  /** Makes a voter a learner, or cancels a learner's pending promotion. */
  | { readonly kind: "demote"; readonly id: MemberId }
  | { readonly kind: "remove"; readonly id: MemberId }
  /** Adds `by` as a learner. When `by` is promoted, the same configuration change removes `id`. */
  | { readonly kind: "replace"; readonly id: MemberId; readonly by: Member }
  /** Makes the learner `by` a voter and the voter `id` a learner, at once. `by` must have caught up already. */
  | { readonly kind: "swap"; readonly id: MemberId; readonly by: MemberId }
  | { readonly kind: "move"; readonly id: MemberId; readonly address: string };

export type ConfigurationChange =
  | MemberChange
  /** Used by autopilot. */
  | { readonly kind: "setDirectives"; readonly directives: Directives };

export type MemberChangeRefusal =
  /** The node is already a member. */
  | "isMember"
  /** Another member has the same node id. That member must be replaced or removed. */
  | "nameTaken"
  | "unknownMember"
  /** The change would have no effect. */
  | "unchanged"
  | "noVoterLeft"
  | "tooManyMembers";

interface Draft {
  voters: Member[];
  learners: Learner[];
  directives?: Directives;
}

/** Applies all changes atomically. Neither the input nor the result is a joint configuration. */
export function changeMembers(
  configuration: Configuration,
  changes: readonly ConfigurationChange[],
): Configuration | MemberChangeRefusal {
  const draft: Draft = {
    ...configuration,
    voters: [...configuration.voters],
    learners: [...configuration.learners],
  };
  if (changes.length === 0) return "unchanged";
  for (const change of changes) {
    const refusal = applyChange(draft, change);
    if (refusal !== undefined) return refusal;
  }
  const { voters, learners } = draft;
  if (voters.length === 0) return "noVoterLeft";
  const voting = voters.length + learners.filter((one) => one.promotes && one.replaces === undefined).length;
  if (voting > maxVoters || learners.length > maxLearners) return "tooManyMembers";
  return { ...draft, outgoing: [] };
}

function applyChange(draft: Draft, change: ConfigurationChange): MemberChangeRefusal | undefined {
  switch (change.kind) {
    case "add":
      return add(draft, { ...plain(change.member), promotes: change.promotes, replaces: undefined });
    case "promote":
      return editLearner(draft, change.id, true);
    case "demote":
      return demote(draft, change.id);
    case "remove":
      return remove(draft, change.id);
    case "replace":
      return replace(draft, change.id, change.by);
    case "swap":
      return swap(draft, change.id, change.by);
    case "move":
      return move(draft, change.id, change.address);
    case "setDirectives":
      draft.directives = change.directives;
      return undefined;
    default:
      return unreachable(change);
  }
}

function plain({ id, address }: Member): Member {
  return { id, address };
}

function add(draft: Draft, learner: Learner): MemberChangeRefusal | undefined {
  for (const { id } of [...draft.voters, ...draft.learners]) {
    if (id === learner.id) return "isMember";
    // A wiped node rejoins under the same node id. The old incarnation is removed when the new one is
    // promoted.
    if (nodeIdOf(id) === nodeIdOf(learner.id) && id !== learner.replaces) return "nameTaken";
  }
  draft.learners.push(learner);
  return undefined;
}

function editLearner(draft: Draft, id: MemberId, promotes: boolean): MemberChangeRefusal | undefined {
  const at = draft.learners.findIndex((learner) => learner.id === id);
  const learner = draft.learners[at];
  if (learner === undefined) return hasVoter(draft, id) ? "unchanged" : "unknownMember";
  if (learner.promotes === promotes) return "unchanged";
  draft.learners[at] = { ...learner, promotes };
  return undefined;
}

function demote(draft: Draft, id: MemberId): MemberChangeRefusal | undefined {
  const voter = draft.voters.find((member) => member.id === id);
  if (voter === undefined) return editLearner(draft, id, false);
  draft.voters = draft.voters.filter((member) => member.id !== id);
  draft.learners.push({ ...plain(voter), promotes: false, replaces: undefined });
  return undefined;
}

function remove(draft: Draft, id: MemberId): MemberChangeRefusal | undefined {
  const { voters, learners } = draft;
  draft.voters = voters.filter((member) => member.id !== id);
  draft.learners = learners.filter((member) => member.id !== id);
  const isGone = draft.voters.length < voters.length || draft.learners.length < learners.length;
  return isGone ? undefined : "unknownMember";
}

function replace(draft: Draft, id: MemberId, by: Member): MemberChangeRefusal | undefined {
  if (hasVoter(draft, id)) return add(draft, { ...plain(by), promotes: true, replaces: id });
  const learner = draft.learners.find((member) => member.id === id);
  if (learner === undefined) return "unknownMember";
  draft.learners = draft.learners.filter((member) => member.id !== id);
  return add(draft, { ...plain(by), promotes: learner.promotes, replaces: learner.replaces });
}

function swap(draft: Draft, id: MemberId, by: MemberId): MemberChangeRefusal | undefined {
  const learner = draft.learners.find((member) => member.id === by);
  if (learner === undefined || !hasVoter(draft, id)) return "unknownMember";
  draft.learners = draft.learners.filter((member) => member !== learner);
  draft.voters.push(plain(learner));
  return demote(draft, id);
}

function move(draft: Draft, id: MemberId, address: string): MemberChangeRefusal | undefined {
  const { voters, learners } = draft;
  const known = [...voters, ...learners].find((member) => member.id === id);
  if (known === undefined) return "unknownMember";
  if (known.address === address) return "unchanged";
  draft.voters = voters.map((member) => (member.id === id ? { ...member, address } : member));
  draft.learners = learners.map((member) => (member.id === id ? { ...member, address } : member));
  return undefined;
}

function hasVoter({ voters }: Draft, id: MemberId): boolean {
  return voters.some((member) => member.id === id);
}

/**
 * Returns the change that admits a joining node. Returns undefined if the node is already a member with the same
 * address.
 *
 * If a known member joins from a new address, the change updates the member's address. If a new incarnation of a node
 * joins, the change replaces the member that has the same node id. If a voter is wiped and rejoins, its old incarnation
 * remains a voter while its new incarnation is a learner, so two members have the same node id. If the node is wiped
 * again before that learner is promoted, the newest incarnation replaces the learner.
 */
export function admission(
  configuration: Configuration,
  member: Member,
  promotes: boolean,
): ConfigurationChange | undefined {
  const members = membersOf(configuration);
  const known = members.find(({ id }) => id === member.id);
  if (known?.address === member.address) return undefined;
  if (known !== undefined) return { kind: "move", id: member.id, address: member.address };
  const hasSameNodeId = ({ id }: Member): boolean => nodeIdOf(id) === nodeIdOf(member.id);
  const before = configuration.learners.find(hasSameNodeId) ?? members.find(hasSameNodeId);
  return before === undefined
    ? { kind: "add", member, promotes }
    : { kind: "replace", id: before.id, by: member };
}

/** Makes a learner a voter, and removes the voter that the learner replaces, if any. */
export function promote(configuration: Configuration, learner: Learner): Configuration {
  const staying = configuration.voters.filter((voter) => voter.id !== learner.replaces);
  return {
    ...configuration,
    voters: [...staying, plain(learner)],
    outgoing: [],
    learners: configuration.learners.filter((other) => other.id !== learner.id),
  };
}

/**
 * Returns the next step from `current` to `next`. If at most one voter is added or removed, every old majority overlaps
 * every new majority, so the step is `next` itself (Dissertation §4.1). Otherwise the step is the joint configuration.
 */
export function nextConfiguration(current: Configuration, next: Configuration): Configuration {
  const added = missingFrom(current.voters, next.voters);
  const removed = missingFrom(next.voters, current.voters);
  return added + removed <= 1 ? next : { ...next, outgoing: current.voters };
}

function missingFrom(these: readonly Member[], those: readonly Member[]): number {
  return those.filter((member) => !these.some((other) => other.id === member.id)).length;
}

/** Returns the configuration that follows a joint one. */
export function leaveJoint(configuration: Configuration): Configuration {
  return { ...configuration, outgoing: [] };
}

// Encodes a configuration for `configuration` entries and the bootstrap record.
//
// The format is ASCII-only JSON, so the core needs no text codec. Empty lists are omitted. Decoding validates
// every field, because an unknown format must never be misread as a different configuration.

const maxAddressLength = 512;

export function encodeConfiguration({ voters, outgoing, learners, directives }: Configuration): Uint8Array {
  const value = {
    voters: voters.map(plainMember),
    ...(outgoing.length === 0 ? {} : { outgoing: outgoing.map(plainMember) }),
    ...(learners.length === 0 ? {} : { learners: learners.map(plainLearner) }),
    ...(directives === undefined ? {} : { directives: plainDirectives(directives) }),
  };
  const text = JSON.stringify(value).replace(/[^ -~]/g, escapeUnit);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at += 1) bytes[at] = text.charCodeAt(at);
  return bytes;
}

function plainMember({ id, address }: Member): Record<string, unknown> {
  return { id, address };
}

function plainLearner({ id, address, promotes, replaces }: Learner): Record<string, unknown> {
  return { id, address, promotes, ...(replaces === undefined ? {} : { replaces }) };
}

function plainDirectives(directives: Directives): Record<string, unknown> {
  const { targetVoters, pinnedVoters, pinnedLearners, removed, stopping } = directives;
  return {
    targetVoters,
    pinnedVoters,
    pinnedLearners,
    removed,
    ...(stopping.length === 0 ? {} : { stopping }),
  };
}

/** Returns undefined if the bytes are not a valid configuration. Unstable, like `createCore`. */
export function decodeConfiguration(bytes: Uint8Array): Configuration | undefined {
  let text = "";
  for (const byte of bytes) {
    if (byte > 0x7e) return undefined;
    text += String.fromCharCode(byte);
  }
  const value = parse(text);
  if (!isRecord(value) || !hasOnly(value, ["voters", "outgoing", "learners", "directives"])) return undefined;
  const voters = asList(value.voters, asMember);
  const outgoing = value.outgoing === undefined ? [] : asList(value.outgoing, asMember);
  const learners = value.learners === undefined ? [] : asList(value.learners, asLearner);
  if (voters === undefined || outgoing === undefined || learners === undefined) return undefined;
  const learnerIds = new Set(learners.map((learner) => learner.id));
  if (voters.some((voter) => learnerIds.has(voter.id))) return undefined;
  if (value.directives === undefined) return { voters, outgoing, learners };
  const directives = asDirectives(value.directives);
  return directives && { voters, outgoing, learners, directives };
}

function asDirectives(value: unknown): Directives | undefined {
  if (
    !isRecord(value) ||
    !hasOnly(value, ["targetVoters", "pinnedVoters", "pinnedLearners", "removed", "stopping"])
  ) {
    return undefined;
  }
  const { targetVoters, pinnedVoters, pinnedLearners, removed, stopping = [] } = value;
  if (typeof targetVoters !== "number" || !Number.isInteger(targetVoters) || targetVoters < 0) {
    return undefined;
  }
  if (!areIds(pinnedVoters, isNodeId) || !areIds(pinnedLearners, isNodeId)) return undefined;
  if (!areIds(removed, isMemberId) || !areIds(stopping, isRun)) return undefined;
  return { targetVoters, pinnedVoters, pinnedLearners, removed, stopping };
}

function isRun(text: string): text is string {
  return isMemberId(/^(.*)\/\d{1,16}$/.exec(text)?.[1] ?? "");
}

function areIds<Id extends string>(value: unknown, isId: (text: string) => text is Id): value is Id[] {
  return Array.isArray(value) && value.every((item) => typeof item === "string" && isId(item));
}

/** Returns undefined if the list is empty or contains a malformed or duplicate member. */
function asList<T extends Member>(
  value: unknown,
  asItem: (item: unknown) => T | undefined,
): readonly T[] | undefined {
  if (!Array.isArray(value) || value.length === 0) return undefined;
  const list: T[] = [];
  const seen = new Set<MemberId>();
  for (const candidate of value as readonly unknown[]) {
    const item = asItem(candidate);
    if (item === undefined || seen.has(item.id)) return undefined;
    seen.add(item.id);
    list.push(item);
  }
  return list;
}

function asMember(value: unknown): Member | undefined {
  if (!isRecord(value) || !hasOnly(value, ["id", "address"])) return undefined;
  const { id, address } = value;
  if (typeof id !== "string" || !isMemberId(id)) return undefined;
  if (typeof address !== "string" || address.length > maxAddressLength) return undefined;
  return { id, address };
}

function asLearner(value: unknown): Learner | undefined {
  if (!isRecord(value) || !hasOnly(value, ["id", "address", "promotes", "replaces"])) return undefined;
  const { id, address, promotes, replaces } = value;
  const member = asMember({ id, address });
  if (member === undefined || typeof promotes !== "boolean") return undefined;
  if (replaces === undefined) return { ...member, promotes, replaces };
  return typeof replaces === "string" && isMemberId(replaces) ? { ...member, promotes, replaces } : undefined;
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined; // The caller reports the error, because it knows the source of the bytes.
  }
}

function hasOnly(value: Record<string, unknown>, keys: readonly string[]): boolean {
  return Object.keys(value).every((key) => keys.includes(key));
}

function escapeUnit(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
}
