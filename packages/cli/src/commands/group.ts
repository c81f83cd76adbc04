/** `quorate group` inspects service groups. */
import type { GroupMember } from "@quorate/client";
import { listGroups } from "@quorate/client/internal";
import { CommandFailure, exitCodes } from "../errors.ts";
import { limitOption } from "../optionValues.ts";
import type { ParsedOptions } from "../program.ts";
import { noteLimit, printRows } from "../textTable.ts";
import { connectionOptions, withCluster } from "./connection.ts";

const memberColumns: Readonly<Record<string, (member: GroupMember) => unknown>> = {
  ID: ({ id }) => id,
  TERM: ({ term }) => term,
  DATA: ({ data }) => JSON.stringify(data) ?? "-",
};

export async function runGroup(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [action, name = ""] = positionals;
  const limit = limitOption(options);
  await withCluster(connectionOptions(options), async (cluster) => {
    if (action === "list") {
      const groups = await listGroups(cluster, { prefix: name, limit });
      printRows(groups, { NAME: (group) => group.name, MEMBERS: (group) => group.members }, options);
      return noteLimit(groups, limit);
    }
    const members = await cluster.group(name).members();
    if (members.length > 0) return printRows(members, memberColumns, options);
    throw new CommandFailure(exitCodes.notFound, `Group ${JSON.stringify(name)} has no members.`);
  });
  return exitCodes.done;
}
