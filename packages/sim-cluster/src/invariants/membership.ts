/**
 * Checks membership changes. Changes must happen one at a time, and only after the leader has committed an entry of its
 * term. The old and new quorums must overlap. A leader must be elected by the voters. See the Raft dissertation §4, and
 * the single-server change bug of 2015.
 *
 * The configuration in force on a member is the newest one in its log.
 */
import {
  type Configuration,
  type ConfigurationAt,
  configurationOf,
  isJoint,
  isMember,
  isVoter,
  type Member,
  type MemberId,
  membersOf,
  newestConfiguration,
  nodeIdOf,
  type RaftState,
  termAt,
} from "@quorate/raft";
import type { History, MemberHistory } from "./history.ts";

/** Records the configuration with which a member starts. */
export function recordInitialConfiguration(
  history: History,
  member: MemberHistory,
  { log }: RaftState,
): void {
  member.effective = newestConfiguration(log);
  const first = log.configurations[0];
  if (history.configuration === undefined && first?.index === 0) history.settle(first);
}

/** Called after each step of a member, after all other checks. */
export function checkConfigurations(history: History, member: MemberHistory, state: RaftState): void {
  const effective = newestConfiguration(state.log);
  const before = member.effective;
  if (effective === before || before === undefined) return;
  member.effective = effective;
  // Installing a snapshot never reverts the configuration, so an install does not count as a truncation.
  if (effective.index <= before.index && effective.index > state.log.lastIncluded.index) {
    history.probe("configuration truncated");
  }
  if (state.role !== "leader") return;
  const { configurations } = state.log;
  for (const [at, one] of configurations.entries()) {
    const previous = configurations[at - 1];
    if (one.index > before.index && previous !== undefined) appended(history, state, previous, one);
  }
}

function appended(
  history: History,
  state: RaftState,
  previous: ConfigurationAt,
  next: ConfigurationAt,
): void {
  const leader = state.options.self;
  const noopIndex = state.leaderState?.noopIndex ?? 0;
  if (next.index < noopIndex) return; // appended by an earlier leader
  history.require(
    previous.index <= state.commitIndex,
    "membership",
    () => `${leader} appends configuration ${next.index} before configuration ${previous.index} is committed`,
  );
  history.require(
    noopIndex <= state.commitIndex,
    "membership",
    () =>
      `${leader} appends the configuration ${next.index} before an entry of its term ${state.currentTerm} is committed`,
  );
  const fault = transitionError(previous.configuration, next.configuration);
  history.require(
    fault === undefined,
    "membership",
    () => `${leader} appends the configuration ${next.index}, which ${fault}`,
  );
  probeAppended(history, state, previous, next);
  for (const id of removedBy(previous.configuration, next.configuration)) history.onRemoval?.(state, id);
}

/** Returns the members whose removal `next` begins. A replacement begins earlier, when the learner is added. */
function removedBy(previous: Configuration, next: Configuration): readonly MemberId[] {
  if (isJoint(previous)) return [];
  const remaining = { ...next, outgoing: [] };
  return membersOf(previous)
    .map(({ id }) => id)
    .filter((id) => !isMember(remaining, id) && !previous.learners.some(({ replaces }) => replaces === id));
}

/** Returns the reason why the transition is unsafe, or undefined if it is safe. */
function transitionError(previous: Configuration, next: Configuration): string | undefined {
  if (isJoint(previous)) {
    return isJoint(next) || differences(previous.voters, next.voters) > 0
      ? "does not complete the previous joint configuration"
      : undefined;
  }
  if (isJoint(next)) {
    return differences(previous.voters, next.outgoing) > 0
      ? "has outgoing voters that differ from the previous voters"
      : undefined;
  }
  const changed = differences(previous.voters, next.voters);
  return changed > 1 ? `changes ${changed} voters at once and is not joint` : undefined;
}

function differences(these: readonly Member[], those: readonly Member[]): number {
  return missingFrom(these, those) + missingFrom(those, these);
}

function missingFrom(these: readonly Member[], those: readonly Member[]): number {
  return those.filter(({ id }) => !these.some((other) => other.id === id)).length;
}

function probeAppended(
  history: History,
  state: RaftState,
  previous: ConfigurationAt,
  { configuration }: ConfigurationAt,
): void {
  const leader = state.options.self;
  if (isJoint(configuration)) {
    history.probe("joint configuration");
    history.onPhase?.("jointAppended", leader);
  } else if (isJoint(previous.configuration)) {
    if (termAt(state.log, previous.index) !== state.currentTerm) {
      history.probe("joint change completed by another leader");
    }
    history.onPhase?.("leaveAppended", leader);
  }
  for (const { id, replaces } of previous.configuration.learners) {
    if (!configuration.voters.some((voter) => voter.id === id)) continue;
    history.probe("learner promoted");
    if (replaces === undefined) continue;
    const isSameNode = nodeIdOf(replaces) === nodeIdOf(id);
    history.probe(isSameNode ? "wiped node rejoined" : "member replaced");
  }
}

/** Called when `member` is the first to commit the entry at `index`. */
export function committedConfiguration(
  history: History,
  member: MemberHistory,
  { log }: RaftState,
  index: number,
): void {
  const { configurations } = log;
  for (let at = configurations.length - 1; at >= 0; at -= 1) {
    const one = configurations[at] as ConfigurationAt;
    if (one.index < index) return;
    if (one.index > index) continue;
    history.settle(one);
    if (isJoint(one.configuration)) history.onPhase?.("jointCommitted", member.member);
  }
}

/** A new leader must have durable votes from a quorum, and must not know that its own removal is committed. */
export function checkElected(history: History, member: MemberHistory, state: RaftState): void {
  const { log, currentTerm: term } = state;
  const effective = configurationOf(log);
  history.require(
    isQuorum(effective, (id) => history.members.get(id)?.votes.get(term) === member.member),
    "membership",
    () =>
      `${member.member} leads term ${term} without the votes of a quorum of the configuration ` +
      `${newestConfiguration(log).index}`,
  );
  // A removed member may have to win an election in order to commit its removal (§4.2.2). In that election, the removed
  // member's own vote does not count.
  const known = knownCommitted(member, log.configurations);
  const may = log.configurations.some(
    ({ index, configuration }) => index >= known && isVoter(configuration, member.member),
  );
  history.require(
    may,
    "membership",
    () =>
      `${member.member} leads term ${term}, but is not a voter in committed configuration ${known} or any later one`,
  );
}

/** Returns the index of the newest configuration that the member knew to be committed before its last step. */
function knownCommitted({ seenCommit }: MemberHistory, configurations: readonly ConfigurationAt[]): number {
  let newest = 0;
  for (const { index } of configurations) if (index <= seenCommit) newest = index;
  return newest;
}

/**
 * Returns true if the members for which `has` is true form a quorum. This function does not reuse the core's quorum
 * code, so that the checks can detect a counting bug in the core. A quorum is a majority of the voters and, in a joint
 * configuration, also of the outgoing voters.
 */
export function isQuorum({ voters, outgoing }: Configuration, has: (id: MemberId) => boolean): boolean {
  return isMajority(voters, has) && (outgoing.length === 0 || isMajority(outgoing, has));
}

function isMajority(voters: readonly Member[], has: (id: MemberId) => boolean): boolean {
  return voters.filter(({ id }) => has(id)).length * 2 > voters.length;
}
