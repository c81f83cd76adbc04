import type { Cluster, ClusterMember, MemberChangeOptions, MemberList } from "@quorate/client";
import type { ParsedOptions } from "../arguments.ts";
import { exitCodes } from "../exitCodes.ts";
import { checkAddress, textOption } from "../optionValues.ts";
import { textTable } from "../textTable.ts";
import { UsageError } from "../usageError.ts";
import { connectionOptions, withCluster } from "./clusterConnection.ts";

type Action = (cluster: Cluster) => Promise<MemberList>;

export async function runMember(positionals: readonly string[], given: ParsedOptions): Promise<number> {
  const action = actionOf(positionals, given);
  const list = await withCluster(connectionOptions(given), action);
  if (given.json) process.stdout.write(`${JSON.stringify(list)}\n`);
  else process.stdout.write(`${memberLines(list).join("\n")}\n`);
  return exitCodes.done;
}

function actionOf(positionals: readonly string[], given: ParsedOptions): Action {
  const [name, id = "", endpoint = ""] = positionals;
  const options = changeOptions(given);
  if (name === "list") return (cluster) => cluster.members.list();
  if (name === "promote" || name === "demote" || name === "remove")
    return (cluster) => cluster.members[name](id, options);
  const address = checkAddress(endpoint, "ENDPOINT");
  return (cluster) => cluster.members.move(id, address, options);
}

function changeOptions(given: ParsedOptions): MemberChangeOptions {
  const text = textOption(given, "if-index");
  if (text === undefined) return {};
  if (!/^\d{1,15}$/.test(text)) {
    throw new UsageError(`--if-index must be the index shown by quorate member list, but is "${text}".`);
  }
  return { ifIndex: Number(text) };
}

export function memberLines({ clusterId, index, members }: MemberList): readonly string[] {
  const rows = members.map((member) => [
    member.id,
    formatRole(member, members),
    member.endpoint,
    member.member,
  ]);
  return [
    `cluster ${clusterId}, membership index ${index}`,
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
