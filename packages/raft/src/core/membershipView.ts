/**
 * Reports the effective configuration and the nodes to stay connected to.
 *
 * A removed member stays in the list while its removal could be overwritten, and until the leader has
 * notified it.
 */
import type { MembershipView } from "./contract.ts";
import { type LogState, newestConfiguration, possibleConfigurations } from "./log.ts";
import { membersOf } from "./quorum.ts";
import type { Leaving } from "./state.ts";
import type { Index, Member, MemberId } from "./types.ts";

export function membershipView(
  log: LogState,
  commitIndex: Index,
  leaving: ReadonlyMap<MemberId, Leaving> | undefined,
): MembershipView {
  const peers = new Map<MemberId, Member>();
  const link = (member: Member): void => {
    if (!peers.has(member.id)) peers.set(member.id, member);
  };
  const open = possibleConfigurations(log, commitIndex);
  for (let at = open.length - 1; at >= 0; at -= 1) membersOf(open[at]!.configuration).forEach(link);
  for (const { member } of leaving?.values() ?? []) link(member);
  return { effective: newestConfiguration(log), peers: [...peers.values()] };
}

export function isSameView(one: MembershipView, other: MembershipView): boolean {
  if (one.effective !== other.effective || one.peers.length !== other.peers.length) return false;
  return one.peers.every((member, at) => member.id === other.peers[at]?.id);
}
