/**
 * An independent quorum implementation, so that a counting bug in the core cannot fool the checks. A quorum
 * is a majority of the voters and, in a joint configuration, also of the outgoing voters.
 */
import type { Configuration, Member, MemberId } from "@quorate/raft";

export function isQuorum({ voters, outgoing }: Configuration, has: (id: MemberId) => boolean): boolean {
  return isMajority(voters, has) && (outgoing.length === 0 || isMajority(outgoing, has));
}

function isMajority(voters: readonly Member[], has: (id: MemberId) => boolean): boolean {
  return voters.filter(({ id }) => has(id)).length * 2 > voters.length;
}
