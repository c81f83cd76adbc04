import { readFileSync } from "node:fs";
import { join } from "node:path";
import { closeCodes, errorCodes, problemCodes, refusalCodes, warningCodes } from "@quorate/base";
import { describe, expect, it } from "vitest";
import { layeringViolations, loadedWith, upwardImports } from "./layers.ts";
import { filesBelow, isCode, root } from "./repoFiles.ts";
import { documentedCodes, fileViolations } from "./rules.ts";

const files = filesBelow(root);
const code = files.filter(isCode);

describe("the repository", () => {
  it("has files to check", () => {
    expect(code.length).toBeGreaterThan(20);
    expect(files.some((file) => file.path === "package.json")).toBe(true);
  });

  it("follows the file rules", () => {
    // The sample services are written as their users would write them.
    const scripts = files.filter(
      ({ path }) => /\.(tsx|[cm]?js)$/.test(path) && !path.includes("/entries/services/"),
    );
    expect([...code, ...scripts].flatMap(fileViolations)).toEqual([]);
  });

  it("follows the layering rules", () => {
    expect(code.flatMap(layeringViolations)).toEqual([]);
  });

  it("has no folder that imports upwards", () => {
    expect(upwardImports(files)).toEqual([]);
  });

  it("does not load ws or LevelDB with the simulator", () => {
    expect(loadedWith("packages/sim/src/index.ts", new Set(["ws", "level"]), files)).toEqual([]);
  });

  it("loads fast-check only with the simulator's property tests", () => {
    expect(loadedWith("packages/sim/src/index.ts", new Set(["fast-check"]), files)).toEqual([]);
    expect(loadedWith("packages/sim/src/property.ts", new Set(["fast-check"]), files)).not.toEqual([]);
  });

  it("loads gRPC only with the etcd port and the import command", () => {
    const grpc = new Set(["@quorate/etcd", "@grpc/grpc-js"]);
    for (const entry of [
      "quorate/src/index",
      "cli/src/main",
      "cli/src/commands/kv",
      "cli/src/commands/maintenance",
      "cli/src/node/command",
      "node/src/internal",
      "node/src/nodeMain",
    ]) {
      expect(loadedWith(`packages/${entry}.ts`, grpc, files)).toEqual([]);
    }
    expect(loadedWith("packages/node/src/etcd/port.ts", grpc, files)).not.toEqual([]);
  });

  it("loads no native module with the client", () => {
    expect(loadedWith("packages/client/src/index.ts", new Set(["level"]), files)).toEqual([]);
  });

  it("documents exactly the existing error codes, in order", () => {
    const markdown = readFileSync(join(root, "docs/reference/errors.md"), "utf8");
    expect(documentedCodes(markdown)).toEqual([...errorCodes].sort());
  });

  const processWarnings = new Set(
    files
      .filter(({ path }) => /^packages\/[^/]+\/src\//.test(path))
      .flatMap(({ text }) => text.match(/(?<=(?:warn|emit\w*)\(\s*"|code: ")QUORATE_\w+/g) ?? []),
  );

  it.each([
    ["Process warnings", "docs/reference/errors.md", processWarnings],
    ["Problems", "docs/reference/errors.md", problemCodes],
    ["Warnings", "docs/reference/errors.md", warningCodes],
    ["Refusals", "docs/internals/wire.md", refusalCodes],
    ["Close reasons", "docs/internals/wire.md", closeCodes],
  ])("documents exactly the existing codes under %s", (heading, page, codes) => {
    const sections = readFileSync(join(root, page), "utf8").split("\n## ");
    const documented = sections.find((each) => each.startsWith(heading))?.match(/(?<=^\| `)[A-Z_]+(?=`)/gm);
    expect(documented?.sort()).toEqual([...codes].sort());
  });

  it("has a README and the license in every package", () => {
    const licence = readFileSync(join(root, "LICENSE"), "utf8");
    const manifests = files.filter(({ path }) => /^packages\/[^/]+\/package\.json$/.test(path));
    expect(manifests.length).toBeGreaterThan(5);
    for (const { path, text } of manifests) {
      const { name } = JSON.parse(text) as { name: string };
      const page = files.find((file) => file.path === path.replace("package.json", "README.md"));
      expect(page?.text.split("\n")[0], path).toBe(`# ${name}`);
      expect(readFileSync(join(root, path, "..", "LICENSE"), "utf8"), path).toBe(licence);
    }
  });

  it("pins every dependency to an exact version in the catalog", () => {
    const workspace = readFileSync(join(root, "pnpm-workspace.yaml"), "utf8");
    const catalog = /^catalog:\n((?: {2}.*\n)+)/m.exec(workspace)?.[1] ?? "";
    const loose = catalog.split("\n").filter((line) => line !== "" && !/: \d+\.\d+\.\d+$/.test(line));
    expect(loose).toEqual([]);
    const manifests = files.filter((file) => file.path.endsWith("package.json"));
    const outside = manifests.flatMap(({ path, text }) => {
      const manifest = JSON.parse(text) as Record<string, Record<string, string> | undefined>;
      const wanted = manifest.toolDependencies ?? { ...manifest.dependencies, ...manifest.devDependencies };
      // npm installs these packages, and knows no catalog.
      const isStandalone = path === "test/sim/service/entries/package.json";
      const pinned = isStandalone ? /^\d+\.\d+\.\d+$/ : /^(catalog:|workspace:.+)$/;
      return Object.entries(wanted)
        .filter(([, version]) => !pinned.test(version))
        .map(([name]) => `${path}: ${name}`);
    });
    expect(outside).toEqual([]);
    const isUsed = (name: string) => manifests.some(({ text }) => text.includes(`"${name}": "catalog:"`));
    expect(catalog.match(/[@\w./-]+(?="?: )/g)?.filter((name) => !isUsed(name))).toEqual([]);
  });

  it("gives an install from Git the version and the dependencies of the tarball", () => {
    const [ofGit, ofTarball] = [".", "packages/quorate/dist/package"].map((folder) => {
      const manifest = JSON.parse(readFileSync(join(root, folder, "package.json"), "utf8"));
      const { name, version, dependencies, optionalDependencies, devDependencies, exports } = manifest;
      const entryPoints = Object.keys(exports).filter((path) => !path.startsWith("./internal/"));
      return { name, version, dependencies, optionalDependencies, devDependencies, entryPoints };
    });
    expect(ofGit).toEqual(ofTarball);
  });
});
