/**
 * The allowed imports between packages and layers. Type imports count too.
 *
 *   nestjs ─▶ quorate ─▶ cli ─▶ sim ─▶ sim-cluster ─▶ node ─▶ kv, client, etcd ─▶ storage, transport
 *          ─▶ raft, protocol ─▶ base
 *
 *   client ─▶ recipes ─▶ client-base ─▶ protocol
 *
 * The simulators must not load ws or LevelDB.
 */
import { posix } from "node:path";
import type { RepoFile } from "./repoFiles.ts";
import { type Import, importsOf } from "./syntax.ts";

/** The allowed dependencies of each package folder. `node:` modules are allowed outside the pure layers. */
const packages: Readonly<Record<string, readonly string[]>> = {
  base: ["valibot"],
  raft: ["@quorate/base"],
  protocol: ["@quorate/base"],
  transport: ["@quorate/base", "@quorate/protocol", "@quorate/raft", "ws", "msgpackr"],
  storage: ["@quorate/base", "@quorate/raft", "crc-32", "level", "snappyjs"],
  "client-base": ["@quorate/base", "@quorate/protocol"],
  recipes: ["@quorate/base", "@quorate/client-base", "@quorate/protocol", "croner"],
  client: [
    "@quorate/base",
    "@quorate/client-base",
    "@quorate/protocol",
    "@quorate/recipes",
    "@quorate/transport",
  ],
  etcd: ["@quorate/base", "@quorate/protocol", "@quorate/raft", "@quorate/transport", "protobufjs"],
  kv: ["@quorate/base", "@quorate/protocol", "@quorate/raft", "@quorate/transport"],
  node: [
    "@quorate/base",
    "@quorate/client",
    "@quorate/etcd",
    "@quorate/kv",
    "@quorate/protocol",
    "@quorate/raft",
    "@quorate/storage",
    "@quorate/transport",
  ],
  "sim-cluster": [
    "@quorate/protocol",
    "@quorate/base",
    "@quorate/kv",
    "@quorate/node",
    "@quorate/client",
    "@quorate/storage",
    "@quorate/transport",
    "@quorate/raft",
  ],
  sim: [
    "@quorate/base",
    "@quorate/client",
    "@quorate/node",
    "@quorate/raft",
    "@quorate/sim-cluster",
    "fast-check",
    "get-tsconfig",
    "oxc-resolver",
    "oxc-transform",
    "pg",
  ],
  nestjs: ["quorate", "@nestjs/common", "@nestjs/core"],
  cli: [
    "@quorate/etcd",
    "@grpc/grpc-js",
    "@quorate/protocol",
    "@quorate/base",
    "@quorate/kv",
    "@quorate/node",
    "@quorate/client",
    "@quorate/storage",
    "@quorate/transport",
    "@quorate/raft",
    "@quorate/sim",
    "@electric-sql/pglite",
    "commander",
    "pino",
    "@peculiar/x509",
    "reflect-metadata",
  ],
  quorate: [
    "@quorate/base",
    "@quorate/cli",
    "@quorate/client",
    "@quorate/node",
    "@quorate/raft",
    "@quorate/storage",
    "@quorate/transport",
  ],
};

/**
 * The subfolders of each source folder that has several, lowest first. A subfolder may import only those before it.
 * The files beside the subfolders have no fixed place, but an import counts even if it passes through them.
 */
const folderOrder: Readonly<Record<string, string>> = {
  "cli/src": "lease node sim cluster commands demo table",
  "cli/src/commands": "cert import",
  "client/src": "api fencing rpc session lease kv admin namespace monitoring recipeHost",
  "client-base/src": "api encoding",
  "etcd/src": "wire services server",
  "kv/src": "machine server",
  "kv/src/machine": "mvcc state access quota keys queue lease snapshot",
  "kv/src/server": "access machines costs tasks watches handlers connections",
  "node/src": "status raftAdapter autopilot machineCode jobs restore etcd isolation http dashboard",
  "protocol/src": "commands rpc",
  "quorate/src": "fencing raft",
  "raft/src": "core ports node",
  "raft/src/core": "snapshot replication",
  "raft/src/node": "snapshot driver joinAndLeave peers status",
  "recipes/src": "api supervision group queue schedule shards",
  "sim/src": "story nodejs postgres redis virtualCluster checkSafety checkService",
  "sim/src/nodejs": "runtime net modules",
  "sim-cluster/src":
    "linearizability viewer environment invariants cluster workloads faults schedule phases minimize",
  "sim-cluster/src/environment": "disk network",
  "sim-cluster/src/phases": "liveness replacement",
  "sim-cluster/src/workloads": "raft lease features kv",
  "storage/src": "leveldb snapshots log recovery directory",
  "transport/src": "codec links network websocket",
};

interface Layer {
  readonly folder: string;
  /** Other folders and files in the same package that the layer may import. */
  readonly within: readonly string[];
  /** The external modules that the layer may import. Default: those of its package. */
  readonly others?: readonly string[];
}

/** The folders that may import less than `packages` and `folderOrder` allow. */
const layers: readonly Layer[] = [
  { folder: "packages/base/src/pure/", within: [], others: [] },
  { folder: "packages/raft/src/core/", within: [], others: ["@quorate/base/pure"] },
  { folder: "packages/raft/src/ports/", within: ["packages/raft/src/core/"], others: ["@quorate/base"] },
  { folder: "packages/protocol/src/", within: [], others: ["@quorate/base/pure"] },
  { folder: "packages/client-base/src/api/", within: ["packages/client-base/src/errors.ts"] },
  { folder: "packages/recipes/src/api/", within: [], others: ["@quorate/client-base", "@quorate/protocol"] },
  { folder: "packages/client/src/api/", within: [] },
  {
    folder: "packages/recipes/src/",
    within: [],
    others: [
      "@quorate/base",
      "@quorate/base/options",
      "@quorate/client-base",
      "@quorate/client-base/internal",
      "@quorate/protocol",
      "croner",
      "node:util",
    ],
  },
  {
    folder: "packages/kv/src/machine/",
    within: [],
    others: ["@quorate/base/pure", "@quorate/protocol", "sorted-btree"],
  },
  { folder: "packages/node/src/dashboard/browser/", within: [], others: ["preact", "preact/hooks", "uplot"] },
];

/** The folders of the client that know nothing of the recipes. */
const belowRecipes = /^packages\/client\/src\/(fencing|rpc|session|lease)\//;

/** Resolves a relative import in the file `from`. */
export function resolveRelative(from: string, specifier: string): string {
  const parts = from.split("/").slice(0, -1);
  for (const part of specifier.split("/")) {
    if (part === "..") parts.pop();
    else if (part !== ".") parts.push(part);
  }
  return parts.join("/");
}

/** Returns the package name, such as `@quorate/raft` for `@quorate/raft/internal`. */
export function packageOf(specifier: string): string {
  return specifier
    .split("/")
    .slice(0, specifier.startsWith("@") ? 2 : 1)
    .join("/");
}

function relativeViolation(file: RepoFile, specifier: string): string | undefined {
  const target = resolveRelative(file.path, specifier);
  const home = /^packages\/[^/]+\/src\//.exec(file.path)?.[0] as string;
  if (!target.startsWith(home)) return "import other packages by name";
  const layer = layers.find((candidate) => file.path.startsWith(candidate.folder));
  if (layer === undefined) return;
  if ([layer.folder, ...layer.within].some((allowed) => target.startsWith(allowed))) return;
  return `${layer.folder} must not import it`;
}

function packageViolation(file: RepoFile, specifier: string): string | undefined {
  const layer = layers.find((candidate) => file.path.startsWith(candidate.folder));
  if (specifier.startsWith("node:") && !layer?.others?.includes(specifier)) {
    return layer?.others === undefined ? undefined : `${layer.folder} must not import Node.js modules`;
  }
  if (layer?.others !== undefined) {
    return layer.others.includes(specifier) ? undefined : `${layer.folder} must not import it`;
  }
  const name = file.path.split("/")[1] as string;
  const allowed = packages[name] ?? [];
  if (!allowed.includes(packageOf(specifier))) return `packages/${name} must not import it`;
  if (!specifier.startsWith("@quorate/")) return;
  if (packageOf(specifier) === "@quorate/recipes" && belowRecipes.test(file.path)) {
    return "the recipes stand on this folder";
  }
  if (packageOf(specifier) === "@quorate/sim" && specifier !== "@quorate/sim/internal") {
    return "it replaces globals: import @quorate/sim/internal";
  }
  const entry = specifier.split("/").slice(2).join("/");
  return entry === "" || /^[a-z]+(?:\/[a-z]+)?$/i.test(entry)
    ? undefined
    : "import only a package's entry points";
}

/**
 * jepsen-lite is a black-box test. Besides the public API, it may import only what reveals nothing about a node: the
 * accepted error codes, the linearizability checker, the partition shapes, the random generator and free ports.
 */
function blackBoxViolations(file: RepoFile): string[] {
  return importsOf(file)
    .filter(({ specifier }) =>
      /^@quorate\/(?!sim-cluster\/(errors|linearizability|partitions|random)$)|^quorate\/internal(?!\/freePorts$)|\/packages\//.test(
        specifier,
      ),
    )
    .map(({ specifier }) => `${file.path}: imports ${specifier}: jepsen-lite may use only the public API`);
}

/** Returns the forbidden imports of a source file. */
export function layeringViolations(file: RepoFile): string[] {
  if (file.path.startsWith("jepsen-lite/")) return blackBoxViolations(file);
  if (!/^packages\/[^/]+\/src\//.test(file.path)) return [];
  return importsOf(file).flatMap(({ specifier }) => {
    const violation = specifier.startsWith(".")
      ? relativeViolation(file, specifier)
      : packageViolation(file, specifier);
    return violation === undefined ? [] : [`${file.path}: imports ${specifier}: ${violation}`];
  });
}

/** Returns the subfolder of `parent` that contains `path`, or undefined if the file is directly in `parent`. */
function subfolderIn(parent: string, path: string): string | undefined {
  const [first, second] = path.slice(parent.length + 1).split("/");
  return second === undefined ? undefined : first;
}

/** Returns each import chain by which a folder reaches a later folder, or leaves itself and comes back. */
export function upwardImports(files: readonly RepoFile[], orders = folderOrder): string[] {
  const sources = files.filter(({ path }) => /^packages\/[^/]+\/src\/.*\.tsx?$/.test(path));
  const imports = new Map(
    sources.map((file) => {
      const relative = importsOf(file).filter(({ specifier }) => specifier.startsWith("."));
      return [file.path, relative.map(({ specifier }) => resolveRelative(file.path, specifier))];
    }),
  );
  const parents = new Set(sources.map(({ path }) => posix.dirname(posix.dirname(path))));
  return [...parents]
    .filter((parent) => parent.includes("/src"))
    .flatMap((parent) =>
      upwardImportsIn(parent, imports, orders[parent.slice("packages/".length)]?.split(" ")),
    );
}

function upwardImportsIn(
  parent: string,
  imports: ReadonlyMap<string, readonly string[]>,
  listed: readonly string[] | undefined,
): string[] {
  const isInside = (path: string): boolean => path.startsWith(`${parent}/`);
  const paths = [...imports.keys()].filter(isInside);
  const folders = [...new Set(paths.flatMap((path) => subfolderIn(parent, path) ?? []))].sort();
  const order = listed ?? folders.slice(0, 1);
  if (String([...order].sort()) !== String(folders)) {
    return [`${parent}: list exactly these folders in folderOrder: ${folders.join(" ")}`];
  }
  const found: string[] = [];
  for (const start of paths) {
    const home = subfolderIn(parent, start);
    if (home === undefined) continue;
    const chains = new Map([[start, start]]);
    for (const [path, chain] of chains) {
      for (const target of imports.get(path)?.filter(isInside) ?? []) {
        const folder = subfolderIn(parent, target);
        if (folder === undefined && !chains.has(target)) chains.set(target, `${chain} → ${target}`);
        if (folder === undefined || (folder === home && path === start)) continue;
        if (order.indexOf(folder) >= order.indexOf(home)) found.push(`${chain} → ${target}`);
      }
    }
  }
  return found;
}

/** Resolves a specifier such as `@quorate/raft/internal` to its source file. */
function entryFile(manifests: ReadonlyMap<string, RepoFile>, specifier: string): string | undefined {
  const manifest = manifests.get(packageOf(specifier));
  if (manifest === undefined) return;
  const entry = `.${specifier.slice(packageOf(specifier).length)}`;
  const { exports } = JSON.parse(manifest.text) as { exports: Record<string, Record<string, string>> };
  const source = exports[entry]?.["quorate-source"];
  return source === undefined ? undefined : resolveRelative(manifest.path, source);
}

/** Returns a function that resolves an import to a repository file, or to undefined for an external module. */
function importResolver(files: readonly RepoFile[]): (from: string, specifier: string) => string | undefined {
  const manifests = new Map(
    files
      .filter((file) => /^packages\/[^/]+\/package\.json$/.test(file.path))
      .map((file) => [(JSON.parse(file.text) as { name: string }).name, file]),
  );
  return (from, specifier) =>
    specifier.startsWith(".") ? resolveRelative(from, specifier) : entryFile(manifests, specifier);
}

/** Returns each import chain by which `entry` loads a `forbidden` package. Ignores lazy imports and type imports. */
export function loadedWith(
  entry: string,
  forbidden: ReadonlySet<string>,
  files: readonly RepoFile[],
): string[] {
  const byPath = new Map(files.map((file) => [file.path, file]));
  const resolve = importResolver(files);
  const chains = new Map<string, string>([[entry, entry]]);
  const found: string[] = [];
  const follow = (path: string, loaded: Import): void => {
    const chain = `${chains.get(path)} → ${loaded.specifier}`;
    if (forbidden.has(packageOf(loaded.specifier))) found.push(chain);
    const target = resolve(path, loaded.specifier);
    if (target !== undefined && !chains.has(target)) chains.set(target, chain);
  };
  for (const path of chains.keys()) {
    const file = byPath.get(path);
    if (file === undefined) continue;
    for (const loaded of importsOf(file)) if (!loaded.erased && !loaded.lazy) follow(path, loaded);
  }
  return found;
}
