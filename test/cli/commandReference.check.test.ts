import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { exitCodesOf, runOf } from "../../packages/cli/src/commandSpec.ts";
import { parseConfig } from "../../packages/cli/src/node/configFile.ts";
import { nodeFlags } from "../../packages/cli/src/node/flags.ts";
import { optionTable } from "../../packages/cli/src/optionTable.ts";
import { commandTable } from "../../packages/cli/src/table/index.ts";

const page: string = readFileSync(
  join(import.meta.dirname, "..", "..", "docs", "reference", "command.md"),
  "utf8",
);

describe("the command's reference page", () => {
  it("has a section or a line for every command", () => {
    for (const name of commandTable.map(({ usage }) => usage.split(" ")[0])) {
      expect(page).toMatch(new RegExp(`^\\| \\[\`${name}\\b`, "m"));
    }
  });

  it("documents exactly the options that exist", () => {
    const documented = new Set([...page.matchAll(/--([a-z][a-z-]+)/g)].map(([, name]) => name));
    const known = new Set([...Object.keys({ ...optionTable, ...nodeFlags }), "help", "version"]);
    expect([...documented].filter((name) => !known.has(name ?? ""))).toEqual([]);
    expect([...known].filter((name) => !documented.has(name))).toEqual([]);
  });

  it("documents every exit code", () => {
    const commands = commandTable.flatMap((spec) => spec.subcommands ?? spec);
    const codes = new Set(commands.flatMap((spec) => Object.keys(exitCodesOf(spec))));
    const table = /^## Exit codes.*?^## /ms.exec(page)?.[0];
    expect(new Set(table?.match(/(?<=^\| )\d+/gm))).toEqual(codes);
  });

  it("shows a valid config file", () => {
    const file = /```json\n([\s\S]*?)```/.exec(page)?.[1] ?? "";
    expect(parseConfig(file, "node.json").id).toBe("a");
  });
});

it.each(commandTable)("has a function for each row of $usage", async (command) => {
  const rows = command.subcommands ?? [command];
  const functions = await Promise.all(rows.map((row) => runOf(command, row)));
  expect(functions).toEqual(rows.map(() => expect.any(Function)));
});
