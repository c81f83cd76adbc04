/** The shape of a row in the table of commands, and the parts that many rows share. */
import { type Flags, type OptionName, optionTable } from "./optionTable.ts";

export const inheritedCredential: string =
  "CMD inherits the environment, including a credential such as QUORATE_TOKEN or QUORATE_SECRET.\n" +
  "To withhold it, unset those variables, use --token-file, and run CMD as a user who cannot read that file.";

export const connection: readonly OptionName[] = [
  "endpoints",
  "timeout",
  "json",
  "token-file",
  "allow-plaintext-token",
  "secret-file",
  "tls-ca",
  "tls-cert",
  "tls-key",
];

export const writing: readonly OptionName[] = ["no-fence", ...connection];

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
