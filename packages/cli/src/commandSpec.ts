/** The shape of a row in the table of commands, and the parts that many rows share. */
import { type Flags, type OptionName, optionTable, type ParsedOptions } from "./optionTable.ts";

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

export const conditionFailed = "the condition did not hold";
export const unknownWrite =
  "the cluster is unavailable or the command timed out; the write may have taken effect";
export const newerData = "the data needs a newer release";
export const storageFault: string = `a write or sync failed, data is lost, or ${newerData}`;

/** Runs a command with its positional arguments. Resolves with the exit code, or with nothing for success. */
export type Run = (words: readonly string[], options: ParsedOptions) => Promise<number> | Promise<void>;

/** The commands that the help lists under one heading. */
export interface Task {
  readonly heading: string;
  readonly commands: readonly TopCommand[];
}

/** A top-level command. */
export interface TopCommand extends CommandSpec {
  /** Loads the module that has the functions of the command, so that the others start quickly. See `runOf`. */
  readonly load: () => Promise<object>;
  /** The optional peer dependencies of `quorate` that the command needs. */
  readonly packages?: readonly string[];
}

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

export function nameOf({ usage }: CommandSpec): string {
  return usage.replace(/ .*/, "");
}

/** Loads the function of `row`, which is `command` or a subcommand. That of `revoke-token` is `runRevokeToken`. */
export async function runOf(command: TopCommand, row: CommandSpec): Promise<Run> {
  const name = `run-${nameOf(row)}`.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());
  return Reflect.get(await command.load(), name);
}

/** Returns the flags of a command. Most flags of `quorate node` derive from the options of `join()`. */
export function flagsOf(spec: Partial<CommandSpec>, nodeFlags: Flags): Flags {
  const own = (spec.options ?? []).map((name) => {
    const flag = optionTable[name];
    return [name, { ...flag, about: spec.optionDescriptions?.[name] ?? flag.about }];
  });
  return { ...(spec.usage === "node" ? nodeFlags : {}), ...Object.fromEntries(own) };
}

/** Returns the exit codes that a command can return, with their meanings. */
export function exitCodesOf({
  exitCodes: own,
  options,
  usage,
}: CommandSpec): Readonly<Record<number, string>> {
  // The low codes of `lock` are those of its child. See `runnerExitCodeOf`.
  if (usage.startsWith("lock ")) return own ?? {};
  // A command that runs a child waits for the cluster without a time limit.
  const canTimeOut = options?.includes("endpoints") && !usage.endsWith("<CMD...>");
  return {
    0: "success",
    1: "failure",
    2: "invalid usage",
    ...(canTimeOut && { 3: "the cluster is unavailable, or the command timed out" }),
    ...own,
  };
}
