/** The shape of a row in the table of commands. */
import { type Flags, type OptionName, optionTable } from "./optionTable.ts";

export interface CommandSpec {
  /** The name and arguments, in commander's syntax. */
  readonly usage: string;
  readonly about: string;
  readonly options?: readonly OptionName[];
  /** Option descriptions that replace those in `optionTable`. */
  readonly optionDescriptions?: Readonly<Partial<Record<OptionName, string>>>;
  readonly notes?: string;
  /** Example arguments, one example per line. A group shows the examples of its subcommands. */
  readonly example?: string;
  /** The exit codes of this command, besides those that `exitCodesOf` adds. */
  readonly exitCodes?: Readonly<Record<number, string>>;
  readonly subcommands?: readonly CommandSpec[];
}

/** Returns the flags of a command. Most flags of `quorate node` derive from the options of `join()`. */
export function flagsOf(spec: Partial<CommandSpec>, nodeFlags: Flags): Flags {
  const own = (spec.options ?? []).map((name) => {
    const flag = optionTable[name];
    return [name, { ...flag, about: spec.optionDescriptions?.[name] ?? flag.about }];
  });
  return { ...(spec.usage === "node" ? nodeFlags : {}), ...Object.fromEntries(own) };
}
