import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { commandTable } from "../../packages/cli/src/commandTable.ts";
import { exitCodeMeanings } from "../../packages/cli/src/errors.ts";
import { parseConfig } from "../../packages/cli/src/node/configFile.ts";
import { nodeFlags } from "../../packages/cli/src/node/flags.ts";
import { optionTable } from "../../packages/cli/src/optionTable.ts";

const page: string = readFileSync(
  join(import.meta.dirname, "..", "..", "docs", "reference", "command.md"),
  "utf8",
);

describe("the command's reference page", () => {
  it("has a section or a line for every command", () => {
    for (const name of commandTable.map(({ usage }) => usage.split(" ")[0]))
      expect(page).toMatch(new RegExp(`^\\| \\[\`${name}\\b`, "m"));
  });

  it("documents exactly the options that exist", () => {
    const documented = new Set([...page.matchAll(/--([a-z][a-z-]+)/g)].map(([, name]) => name));
    const known = new Set([...Object.keys({ ...optionTable, ...nodeFlags }), "help", "version", "yes"]);
    expect([...documented].filter((name) => !known.has(name ?? ""))).toEqual([]);
    expect([...known].filter((name) => !documented.has(name))).toEqual([]);
  });

  it("documents every exit code", () => {
    for (const [code, meaning] of exitCodeMeanings) {
      expect(page.replaceAll("`", "")).toContain(`| ${code} | ${meaning} |`);
    }
  });

  it("shows a valid config file", () => {
    const file = /```json\n([\s\S]*?)```/.exec(page)?.[1] ?? "";
    expect(parseConfig(file, "node.json").id).toBe("a");
  });
});
