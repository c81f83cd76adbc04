import type { GroupMember } from "@quorate/client";
import { listGroups } from "@quorate/client/internal";
import type { Run } from "../commandSpec.ts";
import { CommandFailure, exitCodes } from "../errors.ts";
import { limitOption } from "../optionValues.ts";
import { noteLimit, printRows } from "../textTable.ts";
import { connected } from "./connection.ts";

const memberColumns: Readonly<Record<string, (member: GroupMember) => unknown>> = {
  ID: ({ id }) => id,
  TERM: ({ term }) => term,
  DATA: ({ data }) => JSON.stringify(data) ?? "-",
};

export const runList: Run = connected(async (cluster, [prefix = ""], options) => {
  const limit = limitOption(options);
  const groups = await listGroups(cluster, { prefix, limit });
  printRows(groups, { NAME: (group) => group.name, MEMBERS: (group) => group.members }, options);
  noteLimit(groups, limit);
});

export const runShow: Run = connected(async (cluster, [name = ""], options) => {
  const members = await cluster.group(name).members();
  if (members.length > 0) return printRows(members, memberColumns, options);
  throw new CommandFailure(exitCodes.notFound, `Group ${JSON.stringify(name)} has no members.`);
});
