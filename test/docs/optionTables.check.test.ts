/**
 * Generates the tables of a node's options from their schema and docstrings. After changing an option, update the pages
 * with `vitest run test/docs/optionTables -u`.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { AnySchema } from "@quorate/base/options";
import { joinOptions, settings } from "@quorate/node/internal/environment";
import { expect, it } from "vitest";
import { configFields } from "../../packages/cli/src/node/configFile.ts";
import { optionTable } from "../../packages/cli/src/optionTable.ts";
import { root } from "../tidy/repoFiles.ts";

const read = (path: string): string => readFileSync(join(root, path), "utf8");

/** Returns the docstring of each field of an interface, on one line. */
function docstrings(file: string, name: string, prefix = ""): [string, string][] {
  const body = new RegExp(`interface ${name}\\b[^]*?\\n}`).exec(read(`packages/${file}.ts`))?.[0] ?? "";
  return [...body.matchAll(/\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\s*readonly (\w+)/g)].map(
    ([, text = "", field]) => [
      `${prefix}${field}`,
      text
        .replace(/\n\s*\*( -)?/g, " ")
        .replace(/\s+/g, " ")
        .trim(),
    ],
  );
}

const described = new Map([
  ...docstrings("node/src/options", "JoinOptions"),
  ...docstrings("node/src/raftAdapter/tuning", "TuningOptions"),
  ...docstrings("node/src/raftAdapter/tuning", "SnapshotOptions", "snapshots."),
  ...docstrings("node/src/etcdOptions", "EtcdOptions", "etcd."),
  ...docstrings("node/src/environment", "EnvironmentOptions"),
  ...docstrings("transport/src/network/credentialOptions", "CredentialOptions"),
]);

/** The guides that say more about an option. */
const guides: Readonly<Record<string, string>> = {
  bootstrap: "[the checklist](../guide/production.md)",
  autopilot: "[Autopilot](options.md#autopilot)",
  isolation: "[Isolate the node](../guide/embedding.md#isolate-the-node)",
  secret: "[Security](../guide/security.md)",
  tls: "[Security](../guide/security.md)",
  minRevision: "[After a restore](../guide/backups.md#after-a-restore)",
  machines: "[State machines](../guide/state-machines.md)",
};

const row = (...cells: readonly string[]): string => `| ${cells.join(" | ")} |`.replaceAll("  ", " ");
const code = (text: string | undefined): string => (text === undefined ? "" : `\`${text}\``);
const withGuide = (name: string, text: string): string =>
  guides[name] === undefined ? text : `${text.replace(/\.?$/, ".")} See ${guides[name]}.`;

/** Writes a default as a docstring does. */
function showDefault(value: unknown): string {
  if (typeof value === "object") return Object.values(value as object).join(" to ");
  const mebibytes = Number(value) / 2 ** 20;
  if (mebibytes >= 1 && Number.isInteger(mebibytes)) return `${mebibytes} MiB`;
  return (value as number).toLocaleString("en-US");
}

function optionRows(name: string, { byDefault, entries = {} }: AnySchema): string[] {
  const docstring = described.get(name);
  if (docstring === undefined) return [];
  const [sentence = "", stated = ""] = / Default:? (.*?)\.(?= |$)/.exec(docstring) ?? [];
  if (byDefault !== undefined) {
    expect(stated, `the default in the docstring of ${name}`).toMatch(
      new RegExp(`^${showDefault(byDefault)}( |$)`),
    );
  }
  return [
    row(code(name), stated, withGuide(name, docstring.replace(sentence, ""))),
    ...Object.entries(entries).flatMap(([field, schema]) => optionRows(`${name}.${field}`, schema)),
  ];
}

function variableRows(): string[] {
  const formats = settings.map(({ schema }) => schema.format?.expected ?? "text");
  return [...new Set(formats)].map((format) => {
    const variables = settings
      .filter((_, at) => formats[at] === format)
      .map(({ variable }) => code(variable));
    return row(format.replace(/a=\S+/, code), variables.join(", "));
  });
}

/** The config fields that are named after their flags. */
const renamed: Readonly<Record<string, string>> = {
  "tls.certFile": "tls.cert",
  "tls.keyFile": "tls.key",
  "tls.caFile": "tls.ca",
};

function flagRows(): string[] {
  const fields = settings.flatMap(({ path, schema: { setting } }) => {
    const name = path.join(".");
    const field = renamed[name] ?? name;
    return configFields.entries[field.split(".")[0] as string] === undefined
      ? []
      : [{ name, field, setting }];
  });
  const derived = fields.flatMap(({ name, field, setting }) => {
    if (setting?.flag === undefined) return [];
    return [
      row(code(setting.flag), code(field), withGuide(name, setting.help || (described.get(name) ?? ""))),
    ];
  });
  const withoutFlag = fields
    .filter(({ setting }) => setting?.flag === undefined)
    .map(({ field }) => code(field));
  const rest = row(
    "",
    withoutFlag.join(", "),
    `See [Options](options.md#joinoptions) and ${guides.autopilot}`,
  );
  const own = (["leave-on-stop", "log-level", "config"] as const).map((name) => {
    const { value, about } = optionTable[name];
    const field = name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());
    return row(
      code(`--${name} ${value ?? ""}`.trim()),
      field in configFields.entries ? code(field) : "",
      about,
    );
  });
  return [...derived, ...own, rest].map((line) =>
    line.replace(/(?<=\| )[a-z](?=[^|]*\|$)(?!s:|ebug)/, (first) => first.toUpperCase()),
  );
}

/** Replaces the rows of the first table after `anchor`. */
function withRows(page: string, anchor: string, rows: readonly string[]): string {
  const at = page.indexOf(anchor);
  expect(at, anchor).toBeGreaterThan(0);
  const table = /(\|---[-|]*\n)(?:\|.*\n)*/;
  return page.slice(0, at) + page.slice(at).replace(table, (_, rule) => `${rule}${rows.join("\n")}\n`);
}

it("the options reference has the current options and variables of join()", async () => {
  const path = "docs/reference/options.md";
  const options = Object.entries<AnySchema>(joinOptions.entries).flatMap(([name, schema]) =>
    optionRows(name, schema),
  );
  const page = withRows(withRows(read(path), "`join` takes:", options), "| format |", variableRows());
  await expect(page).toMatchFileSnapshot(join(root, path));
});

it("the command reference has the current flags and config fields of quorate node", async () => {
  const path = "docs/reference/command.md";
  await expect(withRows(read(path), "\n## node\n", flagRows())).toMatchFileSnapshot(join(root, path));
});
