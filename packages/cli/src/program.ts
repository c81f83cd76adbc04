/** Builds the commander program from the command table and parses the command line. */
import { isUtf8 } from "node:buffer";
import { existsSync, readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { pathProblem } from "@quorate/base";
import { Command, CommanderError } from "commander";
import { type CommandSpec, exitCodesOf, flagsOf, nameOf, type TopCommand } from "./commandSpec.ts";
import { UsageError } from "./errors.ts";
import { type Flags, optionTable, type ParsedOptions, valueSeparator } from "./optionTable.ts";
import { commandTable, tasks } from "./table/index.ts";

export type Invocation =
  | { readonly kind: "help"; readonly text: string }
  | { readonly kind: "version" }
  | {
      readonly kind: "command";
      readonly spec: TopCommand;
      /** The row of the subcommand, or `spec` if there is none. */
      readonly row: CommandSpec;
      readonly positionals: readonly string[];
      readonly options: ParsedOptions;
    };

/** The arguments that determine how errors are reported. They are available even if parsing fails. */
export interface ErrorContext {
  readonly command: string | undefined;
  readonly json: boolean;
}

export function errorContextOf(args: readonly string[], nodeFlags: Flags = {}): ErrorContext {
  const tokens = tokensOf(args, nodeFlags);
  const command = tokens.find((token) => token.kind === "positional");
  return {
    command: command?.value,
    json: tokens.some((token) => token.kind === "option" && token.name === "json"),
  };
}

/**
 * Rejects arguments that are not valid UTF-8. Node.js replaces invalid bytes with U+FFFD, which would change a key or a
 * value. If the system does not expose the original bytes, every argument that contains U+FFFD is rejected.
 */
export function requireUtf8(args: readonly string[]): void {
  const suspect = args.findIndex((argument) => argument.includes("\ufffd"));
  const original = "/proc/self/cmdline";
  if (suspect === -1 || (existsSync(original) && isUtf8(readFileSync(original)))) return;
  // The argument may be a credential.
  throw new UsageError(
    `Argument ${suspect + 1} is not valid UTF-8. Pass a binary value on standard input: quorate put KEY -.`,
  );
}

/**
 * Splits the arguments into tokens without validating them, so that the command name can be found even if the command
 * line is invalid.
 */
function tokensOf(args: readonly string[], nodeFlags: Flags) {
  const valued = Object.entries<Flags[string]>({ ...optionTable, ...nodeFlags }).filter(
    ([, { value }]) => value !== undefined,
  );
  const options = Object.fromEntries(valued.map(([name]) => [name, { type: "string" as const }]));
  return parseArgs({ args: [...args], options, strict: false, tokens: true }).tokens;
}

/** Moves the command name to the front, because commander accepts options only after the name. */
function commandFirst(args: readonly string[], nodeFlags: Flags): readonly string[] {
  const tokens = tokensOf(args, nodeFlags);
  const known = { ...optionTable, ...nodeFlags, help: {}, h: {} };
  // The word after an unknown option may be its value, as in `--token TOKEN`, so it must not be quoted as a command.
  const unknown = tokens.find((token) => token.kind === "option" && !(token.name in known));
  const words = tokens
    .slice(0, unknown && tokens.indexOf(unknown))
    .filter((token) => token.kind === "positional");
  if (words[0]?.value === "help") return [...words.slice(1).map(({ value }) => value), "--help"];
  const group = commandTable.find((spec) => spec.subcommands && spec.usage === words[0]?.value);
  const path = words.slice(0, group === undefined ? 1 : 2);
  return [
    ...path.map(({ value }) => value),
    ...args.filter((_, at) => !path.some(({ index }) => index === at)),
  ];
}

const firstExamples =
  "\nExamples:\n  quorate cluster\n  quorate put greeting hello\n  quorate sim --partition n1,n2";

/** Parses the arguments without running the command. Throws `UsageError` if they are invalid. */
export function parseInvocation(args: readonly string[], nodeFlags: Flags = {}): Invocation {
  let text = "";
  let invocation: Invocation | undefined;
  const write = (part: string): void => {
    text += part;
  };
  const program = new Command("quorate")
    .description("A linearizable key-value store with leases, replicated by Raft.")
    .version("", "--version", "print the version")
    .enablePositionalOptions()
    .exitOverride()
    .configureOutput({ writeOut: write, writeErr: write })
    .configureHelp({
      subcommandTerm: (command) => `${command.name()} ${command.usage().replace(/\[options\] ?/, "")}`,
    })
    .addHelpText("after", firstExamples);
  for (const { heading, commands } of tasks) {
    for (const spec of commands) {
      addCommand(program.commandsGroup(`${heading}:`), spec, args, nodeFlags, (row, positionals, options) => {
        invocation = { kind: "command", spec, row, positionals, options };
      });
    }
  }
  program.helpCommand("help [command]", "Show the options, examples and exit codes of a command");
  try {
    program.parse(commandFirst(args, nodeFlags), { from: "user" });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (error.code === "commander.version") return { kind: "version" };
    if (error.code === "commander.help" && error.exitCode !== 0) text = `No command given.\n\n${text}`;
    // The value in `--token=TOKEN` is a credential.
    for (const word of args) text = text.replace(`option '${word}'`, (found) => found.replace(/=.*/s, "=…'"));
    const hint = hintFor(error, commandFirst(args, nodeFlags));
    // Commander suggests a command with a similar spelling, which would contradict an equivalent.
    text = (hint.startsWith("Use ") ? text.replace(/^\(Did you mean.*\n/m, "") : text) + hint;
    if (error.exitCode !== 0) throw new UsageError(text.replace(/^error: /, "").trimEnd());
  }
  return invocation ?? { kind: "help", text };
}

/** The equivalents of commands and options that users of etcdctl, redis-cli or the library may try. */
const equivalents: Readonly<Record<string, string>> = {
  del: "Use quorate delete.",
  elect: "Use quorate lock NAME --reacquire -- CMD.",
  endpoint: "Use quorate health or quorate status.",
  incr: 'Use quorate txn with {"then": [{"increment": KEY}]}.',
  keys: "Use quorate list PREFIX --keys-only.",
  set: "Use quorate put.",
  "get --prefix": "To read all keys with a prefix, use quorate list PREFIX.",
  "lease acquire": "Use quorate lock NAME -- CMD.",
  "lease history": "Use quorate lease show NAME.",
  "list --prefix": "Use quorate list PREFIX.",
  "watch --prev-kv": "Use --json, which includes the previous value.",
};

/** Returns advice for a usage error, or an empty string. */
function hintFor({ code }: CommanderError, [command = "", ...rest]: readonly string[]): string {
  if (code !== "commander.unknownCommand" && code !== "commander.unknownOption") return "";
  const tried = [command, ...rest.map((word) => `${command} ${word}`)];
  const [, hint] = Object.entries(equivalents).find(([words]) => tried.includes(words)) ?? [];
  return (
    hint ??
    (code === "commander.unknownOption" ? "Put -- before a key or value that starts with a dash." : "")
  );
}

function examplesOf(parent: string, spec: CommandSpec): readonly string[] {
  const path = `${parent} ${nameOf(spec)}`;
  return (
    spec.subcommands?.flatMap((child) => examplesOf(path, child)) ??
    (spec.example ?? "").split("\n").map((example) => `  ${path} ${example}`.trimEnd())
  );
}

function addCommand(
  parent: Command,
  spec: CommandSpec,
  args: readonly string[],
  nodeFlags: Flags,
  accept: (row: CommandSpec, words: readonly string[], options: ParsedOptions) => void,
): void {
  const command = parent.command(spec.usage).description(spec.about);
  const group = parent.parent === null ? [] : [parent.name()];
  const prefix = ["quorate", ...group].join(" ");
  const options = addOptions(command, flagsOf(spec, nodeFlags), args);
  const runsProgram = spec.usage.endsWith("<CMD...>");
  const own = command.registeredArguments.slice(0, -1).map((argument) => argument.name());
  if (runsProgram) command.usage(`[options] <${own.join("> <")}> -- <CMD...>`);
  for (const child of spec.subcommands ?? []) addCommand(command, child, args, nodeFlags, accept);
  const usage = `Usage: ${prefix} ${command.name()} ${command.usage()}`;
  const notes = spec.notes ? `\n${spec.notes}\n` : "";
  command.showHelpAfterError(`${usage}${notes.trimEnd()}`);
  command.addHelpText("after", `${notes}\nExamples:\n${examplesOf(prefix, spec).join("\n")}`);
  if (spec.subcommands) return;
  const codes = Object.entries(exitCodesOf(spec)).map(([code, meaning]) => `${code.padStart(5)}  ${meaning}`);
  command.addHelpText("after", `\nExit codes:\n${codes.join("\n")}`);
  command.action(() => {
    // Require `--` directly before CMD. Otherwise, `lock my job -- rm x` would run "job" under the lock "my".
    if (runsProgram && args.indexOf("--") + 1 !== args.length - command.args.length + own.length) {
      command.error(`Specify only ${own.join(" and ")} before --. Put the command after --.`);
    }
    const words = command.args.map((word, at) => {
      const placeholder = command.registeredArguments[at]?.name() ?? "";
      return readWord(word, placeholder, placeholder);
    });
    accept(spec, words, options);
  });
}

/** Applies the rule for paths to each flag and argument whose placeholder says that it is one. */
function readWord(word: string, placeholder: string | undefined, source: string): string {
  if (placeholder !== "FILE" && placeholder !== "DIR") return word;
  const problem = pathProblem(word);
  if (problem !== undefined) throw new UsageError(`${source} must be ${problem}.`);
  return word.trim();
}

/** Registers the command's options. Returns an empty object, to which each given option is added during parsing. */
function addOptions(command: Command, flags: Flags, args: readonly string[]): ParsedOptions {
  const given: Record<string, string | true> = {};
  for (const [name, { value, about, isRepeatable }] of Object.entries(flags)) {
    command.option(value ? `--${name} <${value}>` : `--${name}`, about);
    command.on(`option:${name}`, (text?: string) => {
      if (name in given && !isRepeatable) command.error(`--${name} is given twice.`);
      // Reject a missing or empty value, which usually comes from an unset shell variable.
      const isOption = text?.startsWith("--") && !args.includes(`--${name}=${text}`);
      if (isOption || text === "") {
        command.error(`--${name} needs a value${value === "FILE" ? ", the path of a file" : ""}.`);
      }
      const word = text === undefined ? true : readWord(text, value, `--${name}`);
      given[name] = name in given ? `${given[name]}${valueSeparator}${word}` : word;
    });
  }
  return given;
}
