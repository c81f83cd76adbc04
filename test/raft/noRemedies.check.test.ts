import { join } from "node:path";
import { expect, it } from "vitest";
import { filesBelow, root } from "../tidy/repoFiles.ts";

const commandOrVariable = /(?<![@/\w])quorate [a-z]|QUORATE_|(?<![\w-])--[a-z]/;

it("the Raft package names no command, flag or environment variable", () => {
  const files = filesBelow(join(root, "packages/raft/src"));
  const found = files.flatMap(({ path, text }) =>
    text.split("\n").flatMap((line, at) => (commandOrVariable.test(line) ? `${path}:${at + 1}` : [])),
  );
  expect(files.length).toBeGreaterThan(20);
  expect(found).toEqual([]);
});

it.each(['Run "quorate status".', "`quorate rebuild`", "Set QUORATE_PEERS.", "Pass --force."])(
  "the check finds %s",
  (line) => {
    expect(line).toMatch(commandOrVariable);
  },
);
