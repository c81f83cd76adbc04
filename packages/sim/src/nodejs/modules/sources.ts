/** Finds and compiles each file of a service once per search, and maps stack traces back to the sources. */

import { existsSync, readFileSync } from "node:fs";
import type { SourceMap, SourceMapPayload } from "node:module";
import { dirname, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { cached } from "@quorate/base";
import type * as Oxc from "oxc-resolver";
import { originOf } from "../../story/callSites.ts";
import { nativeRequire, realProcess } from "../real.ts";
import { inRealTime } from "../runtime/context.ts";
import { afterRuns, redefine } from "../runtime/globals.ts";
import { type Compiled, compile, isTypeScript } from "./compiler.ts";

const { ResolverFactory }: typeof Oxc = nativeRequire("oxc-resolver");
const nodeModule = realProcess.getBuiltinModule("node:module");

export type Condition = "import" | "require";

const pathOf = (text: string): string => (text.startsWith("file:") ? fileURLToPath(text) : text);

export class Sources {
  readonly #resolvers = new Map<string, Oxc.ResolverFactory>();
  /** By condition, importing file and specifier. */
  readonly #resolved: Record<Condition, Map<string, Map<string, Oxc.ResolveResult>>> = {
    import: new Map(),
    require: new Map(),
  };
  /** The files whose extension or `package.json` declares an ES module. */
  readonly #declaredModules = new Set<string>();
  readonly #compiled = new Map<string, Compiled>();
  readonly #maps = new Map<string, readonly SourceMap[]>();
  #isMapping = false;

  /** Returns a real path, or the name of a built-in module with `node:`. Throws with the code that Node.js uses. */
  resolve(specifier: string, from: string, condition: Condition): string {
    if (nodeModule.isBuiltin(specifier)) return specifier.replace(/^(node:)?/, "node:");
    const { builtin, error, moduleType, path } = cached(
      cached(this.#resolved[condition], from, () => new Map<string, Oxc.ResolveResult>()),
      specifier,
      () => {
        // Compiled TypeScript imports these functions, which the service has not installed.
        if (isTypeScript(from) && specifier.startsWith("@oxc-project/runtime/")) {
          return { path: nativeRequire.resolve(specifier) };
        }
        return this.#resolver(condition, isTypeScript(from)).resolveFileSync(from, pathOf(specifier));
      },
    );
    if (builtin !== undefined) return builtin.resolved;
    if (path === undefined) {
      const code = condition === "import" ? "ERR_MODULE_NOT_FOUND" : "MODULE_NOT_FOUND";
      throw Object.assign(new Error(`${error} imported from ${from}`), { code });
    }
    if (String(moduleType) === "module") this.#declaredModules.add(path);
    return path;
  }

  /** True for TypeScript that `tsc` would compile to CommonJS, although it may have the syntax of an ES module. */
  becomesCommonJs(path: string): boolean {
    return isTypeScript(path) && !this.#declaredModules.has(path);
  }

  compile(path: string): Compiled {
    return cached(this.#compiled, path, () =>
      inRealTime(() => compile(path, this.#declaredModules.has(path))),
    );
  }

  /** Maps the stack traces of these classes until no run is in progress. */
  mapStacks(types: readonly ErrorConstructor[]): void {
    if (this.#isMapping) return;
    this.#isMapping = true;
    afterRuns(() => {
      this.#isMapping = false;
    });
    for (const type of new Set(types)) {
      redefine(type, "prepareStackTrace", {
        value: this.#stackFormat(type.prepareStackTrace),
        writable: true,
      });
    }
  }

  /** Returns a `prepareStackTrace` that maps the frames of these files, and leaves the others to `outer`. */
  #stackFormat(outer: typeof Error.prepareStackTrace | undefined): typeof Error.prepareStackTrace {
    return (error, frames) => {
      const own = frames.map((frame) => this.#describe(frame));
      const others = frames.filter((_, at) => own[at] === undefined);
      const text =
        outer?.(error, others) ?? [Error.prototype.toString.call(error), ...others].join("\n    at ");
      // A test runner's format has one line for each frame at its end, so the two lists can be merged in their order.
      const lines = String(text).split("\n");
      const formatted = lines.splice(lines.length - others.length);
      return [...lines, ...own.map((line) => line ?? formatted.shift())].join("\n");
    };
  }

  /** Returns the line of a frame in a stack trace, or undefined if its file is not one of the service. */
  #describe(frame: NodeJS.CallSite): string | undefined {
    const path = frame.getFileName() ?? "";
    const compiled = this.#compiled.get(path);
    if (compiled === undefined) return undefined;
    let file = path;
    let line = frame.getLineNumber() ?? 1;
    let column = frame.getColumnNumber() ?? 1;
    const generated = `${file}:${line}:${column}`;
    const maps = cached(this.#maps, path, () =>
      [...compiled.maps.map((map) => ({ ...map, sources: [path] })), ...mapsOnDisk(path)].map(
        (map) => new nodeModule.SourceMap(map as SourceMapPayload),
      ),
    );
    for (const map of maps) {
      const entry = map.findEntry(line - 1, column - 1);
      if (!("originalSource" in entry) || entry.originalSource === undefined) break;
      [file, line, column] = [entry.originalSource, entry.originalLine + 1, entry.originalColumn + 1];
    }
    return `    at ${String(frame).replace(generated, () => `${file}:${line}:${column}`)}`;
  }

  /** TypeScript also finds `./a.ts` under the name `./a.js`, and through the `paths` of its `tsconfig.json`. */
  #resolver(condition: Condition, isTyped: boolean): Oxc.ResolverFactory {
    const options: Oxc.NapiResolveOptions = {
      builtinModules: true,
      moduleType: true,
      conditionNames: ["node", "node-addons", "module-sync", condition],
      extensions: [...(isTyped ? [".ts", ".tsx"] : []), ".js", ".json", ".node"],
      ...(isTyped && {
        tsconfig: "auto",
        extensionAlias: { ".js": [".ts", ".tsx", ".js"], ".mjs": [".mts", ".mjs"], ".cjs": [".cts", ".cjs"] },
      }),
    };
    return cached(this.#resolvers, `${condition} ${isTyped}`, () => new ResolverFactory(options));
  }
}

/** Returns the source map that a compiled file of the application names, if it exists. */
function mapsOnDisk(path: string): readonly object[] {
  if (originOf(path) !== "application" || !existsSync(path)) return [];
  const url = [...readFileSync(path, "utf8").matchAll(/^\/\/# sourceMappingURL=(\S+)/gm)].at(-1)?.[1];
  if (url === undefined) return [];
  const inline = /^data:[^,]*;base64,(.*)/.exec(url)?.[1];
  const file = inline === undefined ? resolve(dirname(path), url) : path;
  try {
    const map = JSON.parse(String(inline === undefined ? readFileSync(file) : Buffer.from(inline, "base64")));
    const locate = (source: string): string => resolve(dirname(file), map.sourceRoot ?? "", pathOf(source));
    return [{ ...map, sources: map.sources.map(locate) }];
  } catch {
    // Like Node.js, show the compiled lines if the map is missing or damaged.
    return [];
  }
}
