/**
 * Quorum calculations. A quorum is a majority of the voters. In a joint configuration it must also include a
 * majority of the outgoing voters (Dissertation §4.3).
 *
 * Only voters are consulted, so neither a learner nor a removed leader can ever count towards a quorum.
 */
import type { Configuration, Member, MemberId } from "./types.ts";

/** Returns a configuration that is not joint and has no learners. */
export function votersOnly(voters: readonly Member[]): Configuration {
  return { voters, outgoing: [], learners: [] };
}

export function isJoint(configuration: Configuration): boolean {
  return configuration.outgoing.length > 0;
}

/** Returns the size of a majority, for example 3 for 4 voters. */
export function majorityOf(voters: readonly Member[]): number {
  return Math.floor(voters.length / 2) + 1;
}

/** Returns true for a current or outgoing voter. */
export function isVoter({ voters, outgoing }: Configuration, id: MemberId): boolean {
  return includes(voters, id) || includes(outgoing, id);
}

export function isMember(configuration: Configuration, id: MemberId): boolean {
  return isVoter(configuration, id) || includes(configuration.learners, id);
}

function includes(members: readonly Member[], id: MemberId): boolean {
  return members.some((member) => member.id === id);
}

/** Returns the voters, outgoing voters and learners, without duplicates. */
export function membersOf(configuration: Configuration): readonly Member[] {
  const { voters, outgoing, learners } = configuration;
  if (outgoing.length === 0 && learners.length === 0) return voters;
  const members: Member[] = [];
  for (const member of voters.concat(learners, outgoing)) {
    if (!includes(members, member.id)) members.push(member);
  }
  return members;
}

/** Returns the current and outgoing voters, without duplicates. */
export function votersOf({ voters, outgoing }: Configuration): readonly Member[] {
  return outgoing.length === 0 ? voters : membersOf({ voters, outgoing, learners: [] });
}

/** Returns true if the voters that satisfy `has` form a quorum. */
export function hasQuorum({ voters, outgoing }: Configuration, has: (id: MemberId) => boolean): boolean {
  return hasMajority(voters, has) && (outgoing.length === 0 || hasMajority(outgoing, has));
}

function hasMajority(voters: readonly Member[], has: (id: MemberId) => boolean): boolean {
  let count = 0;
  for (const voter of voters) if (has(voter.id)) count += 1;
  return count >= majorityOf(voters);
}

/**
 * Returns the highest value that a quorum has reached, such as a match index or a contact time. The values
 * are sorted on every call, so there is no cached order that could become stale (openraft#1802).
 */
export function reachedByQuorum(
  { voters, outgoing }: Configuration,
  reached: (id: MemberId) => number,
): number {
  const value = reachedByMajority(voters, reached);
  return outgoing.length === 0 ? value : Math.min(value, reachedByMajority(outgoing, reached));
}

function reachedByMajority(voters: readonly Member[], reached: (id: MemberId) => number): number {
  const values: number[] = [];
  for (const voter of voters) insertDescending(values, reached(voter.id));
  return values[majorityOf(voters) - 1] ?? 0;
}

function insertDescending(values: number[], value: number): void {
  let at = values.length;
  values.push(value);
  while (at > 0 && values[at - 1]! < value) {
    values[at] = values[at - 1]!;
    at -= 1;
  }
  values[at] = value;
}
