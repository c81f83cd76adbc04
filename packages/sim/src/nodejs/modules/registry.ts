/** The modules of one start of a process. ES modules are linked first and evaluated afterwards (ECMA-262 §16.2.1.5). */

import { readFileSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";
import { cached, errorText, propertiesOf } from "@quorate/base";
import { nativeRequire } from "../real.ts";
import { inRealTime } from "../runtime/context.ts";
import { viewOfAddon } from "./addons.ts";
import { isTypeScript } from "./compiler.ts";
import { type Dependency, forward, Module, type Namespace } from "./module.ts";
import type { Condition, Sources } from "./sources.ts";

/** What the modules of one process get from outside. */
export interface RegistryHost {
  readonly sources: Sources;
  readonly entry: string;
  readonly global: typeof globalThis;
  /** Returns the exports of a module that is not loaded from a file. `id` is a specifier or a resolved one. */
  provide(id: string, from: string): { readonly exports: unknown } | undefined;
  /** Called with a syntax error, which the service must not be able to hide. */
  fail(error: unknown): void;
}

export class Registry {
  readonly #host: RegistryHost;
  /** This is `require.cache`. */
  readonly #files: Record<string, Module> = Object.create(null);
  /** A copy, so that a loader that the service registers does not reach the test. */
  readonly #extensions = { ...nativeRequire.extensions };
  readonly #provided = new Map<string, Module>();
  /**
   * The first step of the last module with a top-level `await`. Until that has settled, the second step would be queued
   * behind the modules that should follow it.
   */
  #asyncLink: Promise<unknown> | undefined;

  constructor(host: RegistryHost) {
    this.#host = host;
  }

  /** Evaluates the entry file. */
  async start(): Promise<void> {
    const module = this.#link(this.#host.entry, null);
    // Node.js evaluates an ES module in a microtask, so its promise callbacks come before those of `nextTick`.
    if (module.isEs) await this.#asyncLink;
    await module.evaluate();
  }

  /** Implements `import()`. */
  async import(specifier: unknown, parent: Module = new Module(this.#host.entry, null)): Promise<Namespace> {
    // The importing module must finish first.
    await undefined;
    const module = this.#find(String(specifier), parent, this.#conditionOf(parent));
    await this.#asyncLink;
    await module.evaluate();
    module.exposeExports();
    return this.#viewOf(module, parent);
  }

  createRequire(from: string | URL): unknown {
    const path = String(from).startsWith("file:") ? fileURLToPath(String(from)) : String(from);
    return this.#requireOf(new Module(path.replace(/[/\\]$/, "$&index.js"), null));
  }

  /** Returns the `require` function of `parent`. */
  #requireOf(parent: Module): unknown {
    const { entry, sources } = this.#host;
    const require = (specifier: string): unknown => {
      const module = this.#find(specifier, parent, "require");
      if (module.isEs && module.isAsync) {
        const message = `require() cannot load ${module.filename}, because it uses top-level await. Use import().`;
        throw Object.assign(new Error(message), { code: "ERR_REQUIRE_ASYNC_MODULE" });
      }
      void module.evaluate();
      const { exports, namespace } = module;
      // The rest applies to an ES module, and follows "Loading ECMAScript modules using require()" of the Node.js
      // manual.
      if (exports !== namespace) return exports;
      if ("default" in namespace) Reflect.defineProperty(namespace, "__esModule", { value: true });
      return "module.exports" in namespace ? namespace["module.exports"] : namespace;
    };
    const resolve = (specifier: string, options?: { readonly paths?: string[] }): string =>
      options?.paths
        ? nativeRequire.resolve(specifier, options)
        : sources.resolve(specifier, parent.filename, "require");
    // `require.main` is undefined if the entry file is an ES module.
    const main = this.#files[entry]?.isEs && !sources.becomesCommonJs(entry) ? undefined : this.#files[entry];
    return Object.assign(require, {
      resolve,
      main,
      cache: this.#files,
      extensions: this.#extensions,
    });
  }

  /** `tsc` would have turned the imports of such a file into calls of `require`, which resolve differently. */
  #conditionOf({ filename }: Module): Condition {
    return this.#host.sources.becomesCommonJs(filename) ? "require" : "import";
  }

  #find(specifier: string, parent: Module, condition: Condition): Module {
    const { provide, sources } = this.#host;
    const from = parent.filename;
    // Each query gives another instance of a module.
    const [, name = specifier, query = ""] =
      (condition === "import" && /^([^?]+)(\?.*)/.exec(specifier)) || [];
    // A replacement is asked for by the specifier first, because the real package need not be installed.
    const id = provide(name, from) ? name : sources.resolve(name, from, condition);
    const provided = provide(id, from);
    if (provided === undefined) return this.#files[id + query] ?? this.#link(id, parent, id + query);
    return cached(this.#provided, id, () =>
      Object.assign(new Module(id, parent), provided, { kind: "provided", loaded: true }),
    );
  }

  /** Creates a module and, recursively, those that it imports. Runs none of their code. */
  #link(path: string, parent: Module | null, key: string = path): Module {
    const module = new Module(path, parent);
    // A cycle of imports ends at a module that is already in the cache.
    this.#files[key] = module;
    try {
      if (path.endsWith(".json")) module.exports = readJson(path);
      // A native addon can be loaded only once, so all processes share it.
      else if (path.endsWith(".node")) module.exports = viewOfAddon(inRealTime(() => nativeRequire(path)));
      else this.#instantiate(module);
      return module;
    } catch (error) {
      // The modules that were linked since may import this one.
      const keys = Object.keys(this.#files);
      for (const later of keys.slice(keys.indexOf(key))) delete this.#files[later];
      if (propertiesOf(error).name === "SyntaxError") this.#host.fail(error);
      throw error;
    }
  }

  /** Binds the variables of a compiled file. For an ES module, also runs its first step, which calls `addImport`. */
  #instantiate(module: Module): void {
    const { global, sources } = this.#host;
    const { dependencies, filename, namespace } = module;
    const { bind, kind } = sources.compile(filename);
    let failure: { readonly error: unknown } | undefined;
    const addImport = (specifier: string, { importedNames: names = [] } = {}): Namespace | undefined => {
      try {
        const found = this.#find(specifier, module, this.#conditionOf(module));
        dependencies.push({ module: found, names, isReexported: false });
        return this.#viewOf(found, module);
      } catch (error) {
        // An asynchronous generator would turn the error into a rejection.
        failure ??= { error };
        return undefined;
      }
    };
    // Oxc imports the module of `export *` just before it calls this function.
    const reexport = (): void => {
      if (failure !== undefined) return;
      const last = dependencies.at(-1) as Dependency;
      last.isReexported = true;
      forward(last.module.namespace, namespace);
    };
    module.kind = kind;
    module.require = this.#requireOf(module);
    if (module.isEs) module.exports = namespace;
    const body = bind({
      globalThis: global,
      global,
      Reflect: global.Reflect,
      process: global.process,
      console: global.console,
      __vite_ssr_dynamic_import__: (specifier: unknown) => this.import(specifier, module),
      __vite_ssr_import__: addImport,
      __vite_ssr_exportAll__: reexport,
      __vite_ssr_exports__: namespace,
      __vite_ssr_import_meta__: module.isEs && this.#metaOf(module),
      exports: module.exports,
      require: module.require,
      module,
      __filename: filename,
      __dirname: module.path,
    });
    if (module.isEs) {
      const steps = body() as Generator | AsyncGenerator;
      const linked = steps.next();
      if (kind === "asyncModule") this.#asyncLink = linked as Promise<unknown>;
      module.body = () => this.#run(module, () => steps.next());
    } else module.body = () => this.#run(module, () => body.call(module.exports));
    if (failure !== undefined) throw failure.error;
  }

  #metaOf({ filename, parent, path }: Module): object {
    const url = pathToFileURL(filename).href;
    const resolve = (specifier: string): string => {
      if (/^\.{0,2}\//.test(specifier)) return new URL(specifier, url).href;
      const id = this.#host.sources.resolve(specifier, filename, "import");
      return id.startsWith("node:") ? id : pathToFileURL(id).href;
    };
    return { url, filename, dirname: path, main: parent === null, resolve };
  }

  /** Returns what `importer` gets for `import * as`. */
  #viewOf(module: Module, importer: Module): Namespace {
    if (!this.#host.sources.becomesCommonJs(importer.filename)) return module.namespace;
    return new Proxy(module.namespace, { get: (_, key) => asCommonJs(module, key) });
  }

  #run(module: Module, body: () => unknown): unknown {
    const { dependencies, filename } = module;
    const { prepareStackTrace } = this.#host.global.Error;
    try {
      if (!isTypeScript(filename)) for (const each of dependencies) requireNames(each, module);
      const result = body();
      // A package such as source-map-support does not know how the files were transformed.
      this.#host.global.Error.prepareStackTrace = prepareStackTrace;
      return result;
    } catch (error) {
      // Node.js evaluates a failed CommonJS module again at the next `require`. An ES module keeps its error.
      if (!module.isEs) delete this.#files[filename];
      throw error;
    }
  }
}

function readJson(path: string): unknown {
  try {
    return JSON.parse(readFileSync(path, "utf8").replace(/^\uFEFF/, ""));
  } catch (cause) {
    throw new SyntaxError(`${errorText(cause)} in ${path}`, { cause });
  }
}

/** Reads an import as the CommonJS output of `tsc` does. */
function asCommonJs({ exports, kind, loaded, namespace }: Module, key: PropertyKey): unknown {
  if (
    key === "default" &&
    exports !== namespace &&
    (kind === "provided" || !propertiesOf(exports).__esModule)
  ) {
    return namespace.default;
  }
  try {
    return propertiesOf(exports)[key];
  } catch (error) {
    // In a cycle, an export is undefined until it is initialized.
    if (loaded) throw error;
    return undefined;
  }
}

/** Node.js guesses the names of a CommonJS module from its text, so these are not checked. */
function requireNames({ module, names }: Dependency, importer: Module): void {
  const missing =
    module.loaded && module.kind !== "commonjs" && names.find((name) => !(name in module.namespace));
  if (missing) {
    throw new SyntaxError(
      `${importer.filename} imports "${missing}", which ${module.filename} does not export.`,
    );
  }
}
