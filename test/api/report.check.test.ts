/** Compares the built declarations of every public entry point with its recorded report. */

import { readdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { CompilerState, Extractor, ExtractorConfig, ExtractorLogLevel } from "@microsoft/api-extractor";
import { expect, it, vi } from "vitest";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { root } from "../tidy/repoFiles.ts";

const advice = `The public types have changed.
- A patch release changes no stable type.
- A minor release may add exports, optional options, and members of the types that only Quorate implements.
- A minor release may change the core of quorate/raft, which is unstable.
- Any release may change @quorate/sim, which is experimental except for virtualCluster and checkSafety.
- A patch release may add to the simulator's lists of names, such as the invariants and the kinds of faults.
- Any other change needs a major release (before 1.0, a minor release) and an entry in CHANGELOG.md.
See docs/reference/compatibility.md. To record an intended change, run: pnpm api -u
`;

const entryPoints = ["quorate", "sim", "nestjs"].flatMap((name) => {
  const folder = join(root, "packages", name);
  const manifest = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  return Object.entries<{ types: string }>(manifest.exports)
    .filter(([subpath]) => !/internal|package\.json/.test(subpath))
    .map(([subpath, { types }]) => ({
      name: manifest.name + subpath.slice(1),
      folder,
      file: join(folder, types),
    }));
});
const files = entryPoints.map(({ file }) => file);
const reportName = (name: string): string => `${name.replace("@quorate/", "").replaceAll("/", "-")}.txt`;

/** Hides docstrings from the compiler, because API Extractor would report those inside a union. */
function compile(config: ExtractorConfig): CompilerState {
  const { sys } = createRequire(createRequire(import.meta.url).resolve("@microsoft/api-extractor"))(
    "typescript",
  );
  const { readFile } = sys;
  using _ = vi.spyOn(sys, "readFile").mockImplementation((path) => {
    const text: string | undefined = readFile(path);
    if (!/\/packages\/[\w-]+\/dist\//.test(String(path))) return text;
    return text?.replace(/\s*\/\*\*.*?\*\//gs, "");
  });
  return CompilerState.create(config);
}

let compilerState: CompilerState | undefined;

function reportOf(folder: string, file: string): string {
  const output = temporaryDirectory();
  const compilerOptions = {
    module: "nodenext",
    strict: true,
    lib: ["es2023", "esnext.disposable"],
    types: ["node"],
  };
  const config = ExtractorConfig.prepare({
    configObjectFullPath: undefined,
    packageJsonFullPath: join(folder, "package.json"),
    configObject: {
      projectFolder: folder,
      mainEntryPointFilePath: file,
      bundledPackages: readdirSync(join(root, "packages")).map((name) => `@quorate/${name}`),
      compiler: { overrideTsconfig: { compilerOptions, files } },
      newlineKind: "lf",
      apiReport: {
        enabled: true,
        includeForgottenExports: true,
        reportFileName: "report",
        reportFolder: output,
        reportTempFolder: output,
      },
      messages: { compilerMessageReporting: { default: { logLevel: ExtractorLogLevel.Error } } },
    },
  });
  compilerState ??= compile(config);
  const errors: string[] = [];
  Extractor.invoke(config, {
    compilerState,
    localBuild: true,
    messageCallback(message) {
      message.handled = true;
      if (message.logLevel === ExtractorLogLevel.Error) errors.push(message.formatMessageWithLocation(root));
    },
  });
  expect(errors).toEqual([]);
  const [, code = ""] = readFileSync(join(output, "report.api.md"), "utf8").split(/^```.*/m);
  // The remaining comments only mark everything as public and undocumented.
  return `${code.replace(/^ *\/\/.*\n/gm, "").trim()}\n`;
}

const reports = new Map<string, string>();

function reportFor(name: string): string {
  const { folder, file } = entryPoints.find((each) => each.name === name)!;
  if (!reports.has(name)) reports.set(name, reportOf(folder, file));
  return reports.get(name)!;
}

it.each(entryPoints)("$name has the recorded public types", async ({ name }) => {
  await expect(reportFor(name), advice).toMatchFileSnapshot(`testdata/${reportName(name)}`);
});

/** These only compute or abbreviate other types. */
const helpers = [
  "ArgumentOf",
  "Branded",
  "Change",
  "DataObject",
  "JsonResult",
  "Latencies",
  "QueryArguments",
  "ResultOf",
  "TxnResults",
];

/** Returns the types of a report that it exports, or those that it only mentions. */
function typesIn(name: string, areExported: boolean): string[] {
  const report = reportFor(name);
  const declarations = [...report.matchAll(/^(export )?(?:abstract )?(?:interface|type|class) (\w+)/gm)];
  const renamed = new Set([...report.matchAll(/^export \{ (\w+) as/gm)].map(([, type]) => type));
  return declarations.flatMap(([, mark, type = ""]) =>
    (mark !== undefined || renamed.has(type)) === areExported ? type : [],
  );
}

// A user's own declarations must be able to name every type that the user passes or receives.
it.each(entryPoints.filter(({ name }) => !name.startsWith("@quorate/sim")))(
  "$name exports the types that it mentions",
  ({ name }) => {
    const known = [...typesIn("quorate", true), ...helpers];
    expect(typesIn(name, false).filter((type) => !known.includes(type))).toEqual([]);
  },
);

it("has no internal member in any declaration", () => {
  const declarations = readdirSync(join(root, "packages")).flatMap((name) => {
    const dist = join(root, "packages", name, "dist");
    const all = readdirSync(dist, { recursive: true, encoding: "utf8" });
    // The bundle has copies of these, and the declarations of libraries.
    return all.filter((file) => /^(?!package\/).*\.d\.ts$/.test(file)).map((file) => join(dist, file));
  });
  expect(declarations.length).toBeGreaterThan(500);
  expect(declarations.filter((file) => readFileSync(file, "utf8").includes("@internal"))).toEqual([]);
});

it.each(entryPoints)("$name states the stability that the compatibility page lists", ({ name, file }) => {
  const docstring = /^\/\*\*.*?\*\//s.exec(readFileSync(file, "utf8"))?.[0];
  const page = readFileSync(join(root, "docs/reference/compatibility.md"), "utf8");
  const row = new RegExp(`^\\|[^|]*\`${name}\`[^|]*\\| (Stable|Experimental)\\b`, "m");
  expect(page).toMatch(row);
  expect(docstring).toContain(`Stability: ${row.exec(page)?.[1]}`);
  // Without this tag, TypeDoc ignores the docstring.
  expect(docstring).toContain("@module");
});

it("has an entry point for every report", () => {
  const expected = entryPoints.map(({ name }) => reportName(name));
  const recorded = readdirSync(join(root, "test/api/testdata"));
  expect(
    recorded.filter((name) => !expected.includes(name)),
    advice,
  ).toEqual([]);
});
