/**
 * Builds a distributed package from the compiled workspace. See "Packaging" in ARCHITECTURE.md.
 *
 * The output is CommonJS, so `import` and `require` load the same copy. Each entry point keeps its path below `dist`,
 * and so does the `import.meta.url` of each module. A path such as `../../dist/ui` is therefore valid in the sources,
 * in the compiled output and in the bundle.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import { posix } from "node:path";
import { fileURLToPath } from "node:url";

export const root = fileURLToPath(new URL("..", import.meta.url)).replaceAll("\\", "/");
const readJson = (path) => JSON.parse(readFileSync(path, "utf8"));
export const manifestOf = (folder) => readJson(`${root}packages/${folder}/package.json`);

const isPrivate = (name) => name.startsWith("@quorate/");
/** True for the private packages that `quorate` contains. `@quorate/sim` contains the cluster simulator. */
export const isInQuorate = (name) => isPrivate(name) && !name.startsWith("@quorate/sim-cluster");

/** The dependencies of `quorate`. Its other libraries are small, and are bundled. */
const dependencies = ["level", "msgpackr", "pino", "ws"];
/** `ws` loads this native module to mask frames, and masks them byte by byte without it. */
const optionalDependencies = ["bufferutil"];
/** These parse what the network sends, so an application must get their fixes without a release of Quorate. */
const acceptsUpdates = ["msgpackr", "ws"];
/** The ranges are wide, because npm refuses an install that conflicts with an optional peer. */
const optionalPeers = {
  "@electric-sql/pglite": ">=0.5.0",
  "@grpc/grpc-js": "^1.8.0",
  "@peculiar/x509": ">=1.12.0",
  "@quorate/sim": manifestOf("sim").version,
  "reflect-metadata": ">=0.1.13",
};
/** The scripts that start as a process or thread, each with the folder of its package. */
const scripts = {
  bin: "cli",
  main: "cli",
  "demo/schedulerProcess": "cli",
  "lease/watchdog": "cli",
  "sim/seedWorker": "cli",
  nodeMain: "node",
};

/** Returns the `subpath` and compiled `file` of each export of a workspace package, and its `name` below `dist`. */
function exportsOf(folder) {
  return Object.entries(manifestOf(folder).exports)
    .filter(([subpath]) => subpath !== "./package.json")
    .map(([subpath, { default: file }]) => ({
      subpath,
      file: posix.join(root, "packages", folder, file),
      name: file.slice("./dist/".length, -".js".length),
    }));
}

/** Returns the exports of a distributed package. `quorate` adds the private packages that the simulator runs. */
export function entryPoints(folder) {
  if (folder !== "quorate") return exportsOf(folder);
  const shared = Object.keys(manifestOf("sim-cluster").dependencies).map((name) => name.split("/")[1]);
  const internal = shared.flatMap((each) =>
    exportsOf(each).map(({ subpath, file }) => {
      const name = posix.join("internal", each, subpath);
      return { subpath: `./${name}`, file, name };
    }),
  );
  return [...exportsOf("quorate"), ...internal];
}

/** Returns the compiled file of a specifier such as `@quorate/base/pure`. */
export function workspaceFile(specifier) {
  const [, folder, ...rest] = specifier.split("/");
  return exportsOf(folder).find(({ subpath }) => subpath === [".", ...rest].join("/")).file;
}

/** Returns the specifier with which the other distributed packages load a private package from `quorate`. */
export const internalSpecifier = (specifier) => specifier.replace(/^@quorate\//, "quorate/internal/");

/** Returns the license texts of the packages that contain `modules`. */
export function notices(modules) {
  const folders = modules.flatMap(
    (id) => /^.*\/node_modules\/(@[^/]+\/)?[^/]+/.exec(id.replaceAll("\\", "/"))?.[0] ?? [],
  );
  const sections = [...new Set(folders)].sort().map((folder) => {
    const read = (file) => readFileSync(`${folder}/${file}`, "utf8").trim();
    const { name, version, license } = JSON.parse(read("package.json"));
    const files = readdirSync(folder).filter((file) => /^(licen[cs]e|copying|notice)/i.test(file));
    if (files.length === 0) throw new Error(`Cannot bundle ${name}, because it has no license file.`);
    return [`=== ${name} ${version} (${license})`, ...files.map(read)].join("\n\n");
  });
  return `This bundle contains code from the following packages.\n\n${sections.join("\n\n")}\n`;
}

function dependencyFields(folder) {
  const { version, dependencies: own = {}, peerDependencies, peerDependenciesMeta } = manifestOf(folder);
  const installed = (name) => readJson(`${root}packages/${folder}/node_modules/${name}/package.json`).version;
  const rangeOf = (name) => `${acceptsUpdates.includes(name) ? "^" : ""}${installed(name)}`;
  const ranges = (names) => Object.fromEntries(names.map((name) => [name, rangeOf(name)]));
  if (folder !== "quorate") {
    return {
      dependencies: ranges(Object.keys(own).filter((name) => !isPrivate(name))),
      peerDependencies: { ...peerDependencies, quorate: version },
      peerDependenciesMeta,
    };
  }
  return {
    bin: { quorate: "dist/bin.js" },
    dependencies: ranges(dependencies),
    optionalDependencies: ranges(optionalDependencies),
    peerDependencies: optionalPeers,
    peerDependenciesMeta: Object.fromEntries(
      Object.keys(optionalPeers).map((name) => [name, { optional: true }]),
    ),
  };
}

/** Returns the path of the declarations of a compiled file in a distributed package. */
export const typesPath = (file) =>
  `./types/${posix.relative(`${root}packages`, file).replace("/dist/", "/").replace(/\.js$/, ".d.ts")}`;

function distributedManifest(folder) {
  const { name, version, description, keywords, license, repository, engines } = manifestOf(folder);
  const targets = entryPoints(folder).map(({ subpath, file, name }) => [
    subpath,
    { types: typesPath(file), default: `./dist/${name}.js` },
  ]);
  const [[, main], ...others] = targets;
  return {
    name,
    version,
    description,
    keywords,
    license,
    repository,
    engines,
    type: "commonjs",
    exports: { ...Object.fromEntries(targets), "./package.json": "./package.json" },
    // For `"moduleResolution": "node10"`, which ignores `exports`. ts-jest uses it by default.
    main: main.default,
    types: main.types,
    typesVersions: { "*": Object.fromEntries(others.map(([path, { types }]) => [path.slice(2), [types]])) },
    ...dependencyFields(folder),
  };
}

/**
 * Returns an expression for the URL of `path` as seen from `chunk`, both below `dist`. An application's bundler may
 * convert the output to an ES module, which has no `__dirname`.
 */
function moduleUrl(chunk, path) {
  const relative = JSON.stringify(`/${posix.relative(posix.dirname(chunk), path)}`);
  return `(typeof __dirname === "string" ? require("node:url").pathToFileURL(__dirname + ${relative}).href : undefined)`;
}

/**
 * Code that never runs. It shows file tracers, such as that of Next.js's standalone output, the files that a node finds
 * by a computed path.
 */
const tracedFiles = `if (globalThis.quorateTracesFiles) {
  require("../nodeMain.js");
${["app.js", "app.css", "icon.svg"].map((file) => `  require("node:fs").readFileSync(require("node:path").join(__dirname, "../ui/${file}"));`).join("\n")}
}`;

/**
 * An import of a computed URL, as tsc emits it. It must not become a `require`, and an application's bundler must leave
 * it alone.
 */
const computedImport = /\bimport\((?=__rewriteRelativeImportExtension\()/g;

/** Writes the code of `packages/FOLDER` to `target`, which is replaced, and returns its manifest. */
export async function bundlePackage(folder, target) {
  const manifest = distributedManifest(folder);
  const externals = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies });
  const input = Object.fromEntries(entryPoints(folder).map(({ name, file }) => [name, file]));
  if (folder === "quorate") {
    for (const [name, from] of Object.entries(scripts)) {
      input[name] = `${root}packages/${from}/dist/${name}.js`;
    }
  }
  const plugin = {
    name: "quorate",
    resolveId(id) {
      if (isBuiltin(id) || externals.some((name) => `${id}/`.startsWith(`${name}/`))) return false;
      if (folder !== "quorate" && isInQuorate(id)) return { id: internalSpecifier(id), external: true };
    },
    // The chunk of a module is not known yet, so `renderChunk` completes the replacement.
    transform: (code, id) =>
      code
        .replace(computedImport, "__import(")
        .replaceAll("import.meta.url", `__moduleUrl("${id.replaceAll("\\", "/").split("/dist/").at(-1)}")`),
    renderChunk: (code, { fileName }) =>
      code
        .replaceAll("__import(", "import(/* webpackIgnore: true */ /* @vite-ignore */ ")
        .replace(/__moduleUrl\("(.*?)"\)/g, (_, path) => moduleUrl(fileName, path)),
  };
  rmSync(target, { recursive: true, force: true });
  const { build } = await import("rolldown");
  const { output } = await build({
    input,
    cwd: root,
    platform: "node",
    plugins: [plugin],
    logLevel: "warn",
    output: {
      dir: `${target}/dist`,
      format: "cjs",
      strict: true,
      chunkFileNames: "chunks/[name].js",
      footer: ({ moduleIds }) => (moduleIds.some((id) => /isolation.spawn\.js$/.test(id)) ? tracedFiles : ""),
      // Jest has no `import()` by default.
      dynamicImportInCjs: false,
      comments: { jsdoc: false },
      // V8 keeps the text of each file, and needs two bytes per character if a single one is not in Latin-1.
      charset: "ascii",
    },
  });
  const modules = output.flatMap((chunk) => chunk.moduleIds ?? []);
  if (folder === "quorate") writeFileSync(`${target}/THIRD-PARTY-NOTICES.txt`, notices(modules));
  return manifest;
}

/** The folders of the distributed packages. */
export const distributed = ["quorate", "sim", "nestjs"];
