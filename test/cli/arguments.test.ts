import { describe, expect, it } from "vitest";
import { type CommandSpec, nameOf } from "../../packages/cli/src/commandSpec.ts";
import { completionScript } from "../../packages/cli/src/commands/completion.ts";
import { connectionOptions } from "../../packages/cli/src/commands/connection.ts";
import { UsageError } from "../../packages/cli/src/errors.ts";
import { nodeFlags } from "../../packages/cli/src/node/flags.ts";
import { errorContextOf, type Invocation, parseInvocation } from "../../packages/cli/src/program.ts";
import { commandTable } from "../../packages/cli/src/table/index.ts";
import { commandGroup } from "../harness/cliCommands.ts";

const runRole = commandGroup("role");

function parse(...args: string[]): Invocation {
  return parseInvocation(args, nodeFlags);
}

describe("the command line", () => {
  it.each<[string[], object]>([
    [["put", "greeting", "hello"], { command: "put", positionals: ["greeting", "hello"], options: {} }],
    [["put", "k", "-"], { command: "put", positionals: ["k", "-"] }],
    [["put", "--", "-k", "--v"], { command: "put", positionals: ["-k", "--v"] }],
    [["get", "k", "--json"], { options: { json: true } }],
    [["--endpoints", "ws://h:1", "get", "k"], { command: "get", options: { endpoints: "ws://h:1" } }],
    [["get", "k", "--endpoints=ws://h:1"], { options: { endpoints: "ws://h:1" } }],
    [["put", "k", "v", "--if-revision", "7"], { options: { "if-revision": "7" } }],
    [["get", "-5"], { positionals: ["-5"] }],
    [
      ["--json", "lease", "--limit", "1", "list", "--", "-x"],
      { positionals: ["-x"], options: { json: true, limit: "1" } },
    ],
    [["list"], { command: "list", positionals: [] }],
    [["list", "jobs/", "--keys-only"], { positionals: ["jobs/"], options: { "keys-only": true } }],
    [["cluster", "--nodes", "5", "--ephemeral"], { options: { nodes: "5", ephemeral: true } }],
    [["put", "k", "-1.5"], { positionals: ["k", "-1.5"] }],
    [
      ["lock", "--try", "n", "--", "rm", "--json"],
      { positionals: ["n", "rm", "--json"], options: { try: true } },
    ],
  ])("parses %j", (args, expected) => {
    const parsed = parse(...args);
    expect({ ...parsed, command: parsed.kind === "command" && nameOf(parsed.spec) }).toMatchObject(expected);
  });

  it("accepts the common ways to request help and the version", () => {
    expect(parse("--version")).toEqual({ kind: "version" });
    for (const args of [["--help"], ["-h"], ["help"]]) {
      expect(parse(...args)).toEqual({
        kind: "help",
        text: expect.stringContaining("Usage: quorate [options]"),
      });
    }
    for (const args of [
      ["put", "--help"],
      ["--help", "put"],
      ["help", "put"],
      ["put", "-h"],
    ]) {
      expect(parse(...args)).toEqual({ kind: "help", text: expect.stringContaining("Usage: quorate put") });
    }
  });

  it.each([
    [[], "No command given"],
    [["frobnicate"], "unknown command 'frobnicate'"],
    [["stauts"], "Did you mean status?"],
    [["member", "add"], "quorate node --seeds"],
    [["get"], "missing required argument 'KEY'"],
    [["lock", "x"], "missing required argument 'CMD'"],
    [["lock", "--", "x", "y"], "quorate lock [options] <NAME> -- <CMD...>"],
    [["lock", "my", "job", "--", "rm", "x"], "only NAME before --"],
    [["lock", "x", "y"], "Put the command after --"],
    [["elect", "x", "--", "y"], "Use quorate lock NAME --reacquire"],
    [["lease", "acquire", "x", "--ttl", "5s"], "Use quorate lock NAME"],
    [["lease", "history", "x"], "Use quorate lease show"],
    [["schedule", "x", "@daily", "--", "y"], "quorate schedule run NAME"],
    [["sim", "--seeds", "1..2"], "Did you mean --seed?"],
    [["watch", "k", "--prev-kv"], "Use --json"],
    [["watch", "--prefix", ""], "--prefix needs a value"],
    [["put", "k"], "argument 'VALUE'"],
    [["get", "k", "--endpoints", ""], "--endpoints needs a value"],
    [["put", "k", "v", "--if-revision", ""], "--if-revision needs a value"],
    [["put", "k", "v", "--if-revision", "--json"], "--if-revision needs a value"],
    [["put", "--if-revision", "7", "v"], "argument 'VALUE'"],
    [["delete", "--prefix", ""], "--all"],
    [["delete", "--prefix="], "--prefix needs a value"],
    [["import", "etcd", "http://h:1", "--prefix", ""], "--prefix needs a value"],
    [["get", "k", "extra"], "Expected 1 argument but got 2"],
    [["status", "extra"], "Expected 0 arguments"],
    [["get", "k", "--frob"], "unknown option '--frob'"],
    [["get", "-k"], "Put -- before"],
    [["get", "j/", "--prefix"], "use quorate list PREFIX"],
    [["endpoint", "health"], "Use quorate health"],
    [["get", "k", "--ephemeral"], "unknown option '--ephemeral'"],
    [["demo", "billing", "--json"], "unknown option '--json'"],
    [["get", "k", "--timeout"], "'--timeout <TIME>' argument missing"],
    [["node", "--listen", "--peers", "a=ws://h:1"], "--listen needs a value"],
    [["sim", "--minimize", "f.json"], "Shrink it with --replay FILE"],
    [["sim", "--minimize=f.json"], "Shrink it with --replay FILE --minimize."],
    [["get", "k", "--json=yes"], "unknown option '--json=…'"],
    [["get", "k", "--json", "--json"], "--json is given twice"],
    [["set", "k", "v"], "unknown command 'set'\nUse quorate put."],
  ])("rejects %j with an explanation", (args, message) => {
    expect(() => parse(...args)).toThrow(UsageError);
    expect(() => parse(...args)).toThrow(message);
  });

  it("finds the command and --json in any position, even in invalid arguments", () => {
    expect(errorContextOf(["--ttl", "5s", "lock", "n", "--", "cmd", "--json"])).toEqual({
      command: "lock",
      json: false,
    });
    expect(errorContextOf(["get", "--json", "--frob"])).toEqual({ command: "get", json: true });
    expect(errorContextOf([])).toEqual({ command: undefined, json: false });
  });

  it("has no duplicate options and puts optional arguments last", () => {
    for (const spec of commandTable.flatMap((spec): readonly CommandSpec[] => spec.subcommands ?? [spec])) {
      expect(new Set(spec.options).size).toBe(spec.options?.length ?? 0);
      const isOptional = spec.usage.split(" ").map((name) => name.startsWith("["));
      expect(isOptional).toEqual([...isOptional].sort());
    }
  });

  it.each(commandTable)("shows valid examples for $usage", ({ usage }) => {
    const help = parse("help", ...usage.split(" ", 1));
    const examples = help.kind === "help" ? (help.text.match(/(?<=^ {2}quorate ).*/gm) ?? []) : [];
    expect(examples).not.toEqual([]);
    for (const example of examples) expect(parse(...example.split(" ")).kind).not.toBe("help");
  });

  it.each(["bash", "zsh", "fish"])("lists subcommand options in the %s completion", (shell) => {
    expect(completionScript(commandTable, shell)).toMatch(/"lease break .*--delay --force/);
  });

  it("accepts endpoints without a scheme", () => {
    expect(connectionOptions({ endpoints: "a:1,[::1]:2" }, {}).endpoints).toEqual([
      "ws://a:1",
      "ws://[::1]:2",
    ]);
  });
});

it("refuses to grant a role the empty prefix without --all", async () => {
  const granting = runRole(["grant", "app", "write", ""], {
    endpoints: "127.0.0.1:1",
    timeout: "50ms",
  });
  await expect(granting).rejects.toThrow(UsageError);
});
