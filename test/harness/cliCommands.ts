import { nameOf, type Run } from "../../packages/cli/src/commandSpec.ts";
import { commandTable } from "../../packages/cli/src/table/index.ts";

/** Runs a group of commands in this process, through its rows in the table. The first word names the subcommand. */
export function commandGroup(group: string): Run {
  const rows = commandTable.find((spec) => nameOf(spec) === group)?.subcommands;
  return ([name, ...words], options) => {
    const row = rows?.find((spec) => nameOf(spec) === name);
    if (row === undefined || row.subcommands) throw new Error(`There is no command ${group} ${name}.`);
    return row.run(words, options);
  };
}
