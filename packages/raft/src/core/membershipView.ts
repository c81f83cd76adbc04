/**
 * Reports the effective configuration and the nodes to stay connected to.
 *
 * A removed member stays in the list while its removal could be overwritten, and until the leader has
 * notified it.
 */
import type { MembershipView } from "./contract.ts";
import { type LogState, newestConfiguration, openConfigurations } from "./log.ts";
import { membersOf } from "./quorum.ts";
import type { Leaving } from "./state.ts";
import type { Index, Member, MemberId } from "./types.ts";

export function membershipView(
  log: LogState,
  commitIndex: Index,
  leaving: ReadonlyMap<MemberId, Leaving> | undefined,
): MembershipView {
  const linked = new Map<MemberId, Member>();
  const link = (member: Member): void => {
    if (!linked.has(member.id)) linked.set(member.id, member);
  };
  const open = openConfigurations(log, commitIndex);
  for (let at = open.length - 1; at >= 0; at -= 1) membersOf(open[at]!.configuration).forEach(link);
  for (const { member } of leaving?.values() ?? []) link(member);
  return { inForce: newestConfiguration(log), linked: [...linked.values()] };
}

export function isSameView(one: MembershipView, other: MembershipView): boolean {
  if (one.inForce !== other.inForce || one.linked.length !== other.linked.length) return false;
  return one.linked.every((member, at) => member.id === other.linked[at]?.id);
}
