import { type ErrorCode, errorCodes, QuorateError } from "@quorate/base";
import { describe, expect, it } from "vitest";
import {
  CommandFailure,
  errorCodeOf,
  errorMessage,
  exitCodeOf,
  outcomeOf,
  UsageError,
} from "../../packages/cli/src/errors.ts";
import { parseInvocation } from "../../packages/cli/src/program.ts";
import { commandTable } from "../../packages/cli/src/table/index.ts";

function helpText(command: string | undefined): string {
  const parsed = parseInvocation(["help", ...(command?.split(" ") ?? [])]);
  return parsed.kind === "help" ? parsed.text.replace(/\n {10,}/g, " ") : "";
}

describe("exit codes", () => {
  it("imply the outcome none only if the command cannot have had an effect", () => {
    const errors = [
      new UsageError(""),
      new CommandFailure(5, ""),
      new CommandFailure(121, ""),
      new Error("ENOSPC"),
    ];
    expect(errors.map(outcomeOf)).toEqual(["none", "none", "unknown", "unknown"]);
  });

  it.each<[ErrorCode, number]>([
    ["CONFLICT", 4],
    ["TIMED_OUT", 3],
    ["UNAVAILABLE", 3],
    ["NOT_LEADER", 3],
    ["OVERLOADED", 3],
    ["INVALID_ARGUMENT", 2],
    ["DATA_LOST", 70],
    ["STORAGE_FAILED", 70],
    ["REMOVED", 6],
    ["WRONG_DIRECTORY", 1],
    ["UNAUTHENTICATED", 1],
    ["PROTOCOL_MISMATCH", 1],
    ["IN_USE", 1],
    ["NOT_FOUND", 5],
    ["TOO_LARGE", 1],
    ["INVARIANT_VIOLATED", 1],
  ])("map %s to %d", (code, exitCode) => {
    expect(exitCodeOf(new QuorateError(code, "Something."))).toBe(exitCode);
  });

  it("are never 0 for an error", () => {
    for (const code of errorCodes) {
      expect(exitCodeOf(new QuorateError(code, "Something."))).toBeGreaterThan(0);
    }
    for (const error of [new Error("x"), new TypeError("x"), undefined, "text"]) {
      expect(exitCodeOf(error)).toBe(1);
    }
    expect(exitCodeOf(new UsageError("x"))).toBe(2);
    expect(exitCodeOf(new CommandFailure(5, "x"))).toBe(5);
  });

  it.each([
    ["list", [0, 1, 2, 3]],
    ["get", [0, 1, 2, 3, 5]],
    ["put", [0, 1, 2, 3, 4]],
    ["queue cancel", [0, 1, 2, 3, 5]],
    ["cert ca", [0, 1, 2]],
    ["sim", [0, 1, 2]],
    ["node", [0, 1, 2, 3, 6, 70]],
    ["lock", [0, 120, 121, 125, 126, 127]],
  ])("in the help of %s are %j", (command, codes) => {
    const [, listed = ""] = helpText(command).split("Exit codes:");
    expect(listed.match(/^ +\d+/gm)?.map(Number)).toEqual(codes);
  });
});

describe("--help", () => {
  it("lists the first steps first, and each command under one task", () => {
    const [, first, ...others] = helpText(undefined)
      .split(/\n\n(?=Options|First|Read|Examples)/)
      .slice(1);
    expect(first).toMatch(/^First steps:\n {2}cluster /);
    const listed = [first, ...others.slice(0, -1)].join("\n").match(/(?<=^ {2})\w[\w-]*/gm);
    expect(listed?.sort()).toEqual([...commandTable.map(({ usage }) => usage.split(" ")[0]), "help"].sort());
  });

  it("separates each command's usage from its description", () => {
    expect(helpText("session list")).toMatch(/--limit <N> .*default: all/);
    expect(helpText("lease list")).toMatch(/--limit <N> .*default: all/);
    expect(helpText("demo")).toMatch(/^Usage: quorate demo \[options\] <STORY>\n/);
    const lines = helpText(undefined).split("\n");
    for (const { usage, about } of commandTable) {
      const name = usage.split(" ")[0];
      expect(lines.find((line) => line.startsWith(`  ${name} `))?.endsWith(`  ${about}`)).toBe(true);
    }
  });

  it("shows options before -- and the child command after it", () => {
    expect(helpText(undefined)).toContain("lock <NAME> -- <CMD...>");
    expect(helpText("lock")).toContain("Usage: quorate lock [options] <NAME> -- <CMD...>\n");
    expect(helpText("member move")).toContain("Usage: quorate member move [options] <ID> <ENDPOINT>\n");
  });
});

describe("an error message", () => {
  it.each([
    ["put", /unknown: use .*--if-absent/],
    ["delete", /unknown: use .*--if-revision/],
    ["txn", /add a comparison/],
    ["member", /--if-index/],
    ["node", /quorate member list/],
    ["transfer", /quorate status/],
    ["lease", /quorate lease show/],
    ["session", /quorate session list/],
    ["limits", /quorate limits/],
    ["demo", /safe to run twice/],
  ])("gives advice if the outcome of %s is unknown", (command, advice) => {
    const error = new QuorateError("TIMED_OUT", "No answer within 5 s.", { outcome: "unknown" });
    const message = errorMessage(error, command);
    expect(message).toMatch(/^No answer within 5 s\. The outcome is unknown: /);
    expect(message).toMatch(advice);
    expect(message).not.toContain("read the");
  });

  it("does not call a definite failure unknown", () => {
    expect(errorMessage(new QuorateError("TIMED_OUT", "No answer."))).toBe("No answer.");
    expect(errorMessage(new Error("Plain."))).toBe("Plain.");
  });
});

it("gives a command's failure the code of its reason, or NOT_FOUND for exit code 5", () => {
  const reason = { code: "GRACE_PERIOD", message: "", retryable: true, outcome: "none" } as const;
  const failures = [
    new CommandFailure(120, "", reason),
    new CommandFailure(5, ""),
    new CommandFailure(1, ""),
  ];
  expect(failures.map((failure) => [errorCodeOf(failure), failure.retryable])).toEqual([
    ["GRACE_PERIOD", true],
    ["NOT_FOUND", false],
    ["FAILED", false],
  ]);
});
