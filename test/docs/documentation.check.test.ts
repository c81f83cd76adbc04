import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { clientOptions, type OptionsByCall } from "@quorate/client/internal";
import * as protocol from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { nodeOptions } from "../../packages/node/src/options.ts";
import { excuses } from "../../packages/sim-cluster/src/phases/liveness/excuses.ts";
import { root } from "../tidy/repoFiles.ts";
import { allCodeBlocks, allDocstringExamples, codeBlocksOf, examplesOf } from "./codeBlocks.ts";
import { compile } from "./compile.ts";
import { anchorOf, localLinks, resolves } from "./links.ts";

interface DocumentedOption {
  readonly option: string;
  /** The calls that accept the option. Empty if almost all calls do. */
  readonly of: readonly string[];
}

const quoted = (text: string): string[] =>
  [...text.matchAll(/`([\w.]+)`/g)].map(([, name]) => name as string);

/** Parses the option tables. The calls are named in the line before a table, or in its second column. */
function documentedOptions(page: string): DocumentedOption[] {
  const rows: DocumentedOption[] = [];
  let tableCalls: readonly string[] = [];
  for (const line of page.split("\n")) {
    if (/ takes?:$/.test(line)) tableCalls = quoted(line);
    else if (line.startsWith("## ")) tableCalls = [];
    const [, names, of = ""] = /^\| (`[^|]+) \| ([^|]*)\|/.exec(line) ?? [];
    if (names === undefined) continue;
    const calls = tableCalls.length > 0 ? tableCalls : of.startsWith("all") ? [] : quoted(of);
    for (const option of quoted(names)) rows.push({ option: option.split(".")[0] as string, of: calls });
  }
  return rows;
}

function appliesTo({ of }: DocumentedOption, call: string): boolean {
  return of.length === 0 || of.includes(call);
}

describe("the documentation", () => {
  it("has no broken links, and neither do the alerts, messages and comments", () => {
    const links = localLinks();
    expect(links.length).toBeGreaterThan(20);
    expect(links.filter((link) => !resolves(link))).toEqual([]);
  });

  it("has code that compiles with the project's strict options", async () => {
    const programs = allCodeBlocks().filter(({ language }) => language === "ts");
    const { folder, errors } = await compile([...programs, ...allDocstringExamples()]);
    rmSync(folder, { recursive: true });
    expect(errors).toBe("");
  });

  it("has an example in the docstring of each main call", () => {
    const examples = allDocstringExamples();
    const calls = ["connect", "join", "put", "txn", "watch", "lock", "election", "once", "queue", "schedule"];
    const hasExample = (call: string) =>
      examples.some(({ of, text }) => of === call && text.includes(`${call}(`));
    expect(calls.filter((call) => !hasExample(call))).toEqual([]);
  });

  it("has no TypeScript on the pages that a new user pastes from", () => {
    const pages = /^(README|packages\/quorate\/README|docs\/guide\/getting-started)\.md/;
    const languages = allCodeBlocks().flatMap(({ place, language }) => (pages.test(place) ? [language] : []));
    expect(new Set(languages)).toEqual(new Set(["js", "sh", "text"]));
  });

  it("leads from each common task to a section with an example in JavaScript that runs", () => {
    const read = (path: string): string => readFileSync(join(root, "docs", path), "utf8");
    const links = [
      ...(/^## Common tasks.*?^## /ms.exec(read("README.md"))?.[0] ?? "").matchAll(/\((\S+)#(\S+)\)/g),
    ];
    expect(links.length).toBeGreaterThan(10);
    for (const [link, path, anchor] of links) {
      const section = read(path!)
        .split(/^#+ /m)
        .find((each) => anchorOf(each.split("\n", 1)[0]!) === anchor);
      expect(section, link).toMatch(/^```js run/m);
    }
  });

  it("lists every excuse of the liveness checks", () => {
    const text = readFileSync(join(root, "docs/internals/simulator.md"), "utf8");
    const table = /^\| Excuse .*?\n\n/ms.exec(text)?.[0] ?? "";
    expect(table.match(/(?<=^\| `)[^`]+/gm)).toEqual(Object.keys(excuses));
  });

  it("lists the actual protocol limits", () => {
    const text = readFileSync(join(root, "docs/reference/limits.md"), "utf8");
    const rows = [...text.matchAll(/<!-- (\w+) --> \| ([\d,.]+)(?: (\w+))? \|$/gm)];
    expect(rows.length).toBeGreaterThan(20);
    const constants: Readonly<Record<string, unknown>> = protocol;
    for (const [, name, number, unit = ""] of rows) {
      const value = Number(number!.replaceAll(",", "")) * 1_024 ** ["", "KiB", "MiB"].indexOf(unit);
      expect(constants[name!], name).toBe(value);
    }
  });
});

describe("the options reference", () => {
  const calls: OptionsByCall = { ...clientOptions, ...nodeOptions };
  const page = readFileSync(join(root, "docs/reference/options.md"), "utf8");
  const documented = documentedOptions(page);

  it("has every option of every call", () => {
    const missing = Object.entries(calls).flatMap(([call, options]) =>
      Object.keys(options.entries)
        .filter((option) => !documented.some((row) => row.option === option && appliesTo(row, call)))
        .map((option) => `${call}: ${option}`),
    );
    // Only the project's own tests replace the network, the clock and the random numbers.
    expect(missing).toEqual(
      ["connect", "join"].flatMap((call) => ["network", "clock", "random"].map((name) => `${call}: ${name}`)),
    );
  });

  it("lists only options that exist", () => {
    expect(documented.length).toBeGreaterThan(60);
    const unknownOptions = documented.flatMap(({ option, of }) =>
      of.filter((call) => calls[call]?.entries[option] === undefined).map((call) => `${call}: ${option}`),
    );
    expect(unknownOptions).toEqual([]);
  });
});

describe("codeBlocksOf", () => {
  it("returns the language, run mode and location of each block", () => {
    const blocks = codeBlocksOf(
      "a.md",
      "text\n```ts run\na();\n```\n```sh\nb\n```\n```ts run SIGTERM\nc();\n```\n",
    );
    expect(blocks).toEqual([
      { place: "a.md:2", language: "ts", run: true, endsBy: "itself", text: "a();\n" },
      { place: "a.md:5", language: "sh", run: false, endsBy: "itself", text: "b\n" },
      { place: "a.md:8", language: "ts", run: true, endsBy: "SIGTERM", text: "c();\n" },
    ]);
  });

  it("rejects an unterminated block", () => {
    expect(() => codeBlocksOf("a.md", "```ts\na();\n")).toThrow(/a.md:1/);
  });
});

describe("examplesOf", () => {
  it("returns the code and the declaration of each example", () => {
    const source =
      "/**\n * @example\n * ```js\n * a();\n *\n *   b();\n * ```\n */\nexport function a() {}\n";
    expect(examplesOf("a.ts", source)).toEqual([
      { place: "a.ts:2", language: "js", run: true, endsBy: "itself", text: "a();\n\n  b();\n", of: "a" },
    ]);
  });

  it("rejects an example that it cannot run", () => {
    expect(() => examplesOf("a.ts", "/** @example a(); */\nfunction a() {}\n")).toThrow(/a.ts:1/);
  });
});
