import type { Cluster, ClusterMember, MemberChangeOptions, MemberList } from "@quorate/client";
import type { Run } from "../commandSpec.ts";
import { UsageError } from "../errors.ts";
import type { ParsedOptions } from "../optionTable.ts";
import { addressIn, integerOption } from "../optionValues.ts";
import { print, textTable } from "../textTable.ts";
import { connected, connectionOptions } from "./connection.ts";

/** Every subcommand ends by listing the members. */
function listing(
  act: (members: Cluster["members"], words: readonly string[], given: ParsedOptions) => Promise<MemberList>,
): Run {
  return connected(async ({ members }, words, given) => {
    const list = await act(members, words, given);
    print(given, list, memberLines(list));
  });
}

export const runList: Run = listing((members) => members.list());
export const runPromote: Run = listing((members, [id = ""], given) => members.promote(id, condition(given)));
export const runDemote: Run = listing((members, [id = ""], given) => members.demote(id, condition(given)));
export const runRemove: Run = listing((members, [id = ""], given) => members.remove(id, condition(given)));

export const runTarget: Run = listing((members, [count = ""], given) => {
  if (!/^\d{1,3}$/.test(count)) throw new UsageError(`N must be a number of voters, but is "${count}".`);
  return members.setTargetVoters(Number(count), condition(given));
});

export const runMove: Run = listing((members, [id = "", endpoint = ""], given) => {
  const usesTls = connectionOptions(given).endpoints[0]?.startsWith("wss:") === true;
  return members.move(id, addressIn(endpoint, "ENDPOINT", usesTls), condition(given));
});

function condition(given: ParsedOptions): MemberChangeOptions {
  const ifIndex = integerOption(given, "if-index", { from: 0, to: Number.MAX_SAFE_INTEGER });
  return ifIndex === undefined ? {} : { ifIndex };
}

function memberLines({ clusterId, index, members, targetVoters }: MemberList): readonly string[] {
  const rows = members.map((member) => [
    member.id,
    formatRole(member, members),
    member.endpoint,
    member.member,
  ]);
  return [
    `cluster ${clusterId}, membership index ${index}, target voters ${targetVoters}`,
    "",
    ...textTable(["ID", "ROLE", "ENDPOINT", "MEMBER"], rows),
  ];
}

function formatRole(member: ClusterMember, members: readonly ClusterMember[]): string {
  if (member.leaving) return "voter, leaving";
  if (!member.promotes) return member.role;
  const replaced = members.find((other) => other.member === member.replaces);
  return replaced === undefined ? "learner, awaiting promotion" : `learner, replacing ${replaced.id}`;
}
