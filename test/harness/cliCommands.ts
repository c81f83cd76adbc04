import { nameOf, type Run, runOf } from "../../packages/cli/src/commandSpec.ts";
import { commandTable } from "../../packages/cli/src/table/index.ts";

/** Runs a group of commands in this process, through its rows in the table. The first word names the subcommand. */
export function commandGroup(group: string): Run {
  const command = commandTable.find((spec) => nameOf(spec) === group)!;
  return async ([name, ...words], options) => {
    const run = await runOf(command, command.subcommands!.find((spec) => nameOf(spec) === name)!);
    return (await run(words, options)) ?? 0;
  };
}
