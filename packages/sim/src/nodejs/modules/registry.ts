/** The modules of one start of a process. ES modules are linked first and evaluated afterwards (ECMA-262 §16.2.1.5). */

import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { nativeRequire } from "../real.ts";
import { inRealTime } from "../runtime/context.ts";
import { type Compiled, isTypeScript } from "./compiler.ts";
import { type Condition, cached, type Sources } from "./sources.ts";

/** What `import * as` yields. Oxc turns each use of an import into a read of a property of it. */
type Namespace = Record<PropertyKey, unknown>;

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

/** One `import` or `export … from` statement. */
interface Dependency {
  readonly module: Module;
  readonly names: readonly string[];
  isReexported: boolean;
}

/** Also serves as the `module` variable of CommonJS. */
class Module {
  readonly id: string;
  readonly filename: string;
  readonly path: string;
  readonly parent: Module | null;
  readonly paths: string[] = [];
  readonly children: Module[] = [];
  exports: unknown = {};
  loaded = false;
  require: unknown;
  kind: Compiled["kind"] | "provided" = "commonjs";
  readonly namespace: Namespace = Object.create(null, { [Symbol.toStringTag]: { value: "Module" } });
  readonly dependencies: Dependency[] = [];
  /** Set until the evaluation begins. */
  body: (() => unknown) | undefined;
  /** Set while the module or a dependency waits at its top level. */
  pending: Promise<void> | undefined;
  failure: { readonly error: unknown } | undefined;

  constructor(filename: string, parent: Module | null) {
    this.id = parent === null ? "." : filename;
    this.filename = filename;
    this.path = dirname(filename);
    this.parent = parent;
  }

  get isEs(): boolean {
    return this.kind === "module" || this.kind === "asyncModule";
  }
}

export class Registry {
  readonly #host: RegistryHost;
  /** This is `require.cache`. */
  readonly #files: Record<string, Module> = Object.create(null);
  /** A copy, so that a loader that the service registers does not reach the test. */
  readonly #extensions = { ...nativeRequire.extensions };
  readonly #provided = new Map<string, Module>();

  constructor(host: RegistryHost) {
    this.#host = host;
  }

  /** Evaluates the entry file. */
  async start(): Promise<void> {
    await this.#evaluate(this.#link(this.#host.entry, null));
  }

  /** Implements `import()`. */
  async import(specifier: unknown, parent: Module = new Module(this.#host.entry, null)): Promise<Namespace> {
    // The importing module must finish first.
    await undefined;
    const module = this.#find(String(specifier), parent, this.#conditionOf(parent));
    await this.#evaluate(module);
    exposeExports(module);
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
      if (this.#evaluate(module) !== undefined) {
        const message = `require() cannot load ${module.filename}, because it uses top-level await. Use import().`;
        throw Object.assign(new Error(message), { code: "ERR_REQUIRE_ASYNC_MODULE" });
      }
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
    // A replacement is asked for by the specifier first, because the real package need not be installed.
    const id = provide(specifier, from) ? specifier : sources.resolve(specifier, from, condition);
    const provided = provide(id, from);
    if (provided === undefined) return this.#files[id] ?? this.#link(id, parent);
    return cached(this.#provided, id, () =>
      Object.assign(new Module(id, parent), provided, { kind: "provided", loaded: true }),
    );
  }

  /** Creates a module and, recursively, those that it imports. Runs none of their code. */
  #link(path: string, parent: Module | null): Module {
    const module = new Module(path, parent);
    // A cycle of imports ends at a module that is already in the cache.
    this.#files[path] = module;
    try {
      if (path.endsWith(".json")) module.exports = readJson(path);
      // A native addon can be loaded only once, so all processes share it.
      else if (path.endsWith(".node")) module.exports = inRealTime(() => nativeRequire(path));
      else this.#instantiate(module);
      return module;
    } catch (error) {
      delete this.#files[path];
      if (Object(error).name === "SyntaxError") this.#host.fail(error);
      throw error;
    }
  }

  /** Binds the variables of a compiled file. For an ES module, also runs its first step, which calls `addImport`. */
  #instantiate(module: Module): void {
    const { global, sources } = this.#host;
    const { dependencies, filename, namespace } = module;
    const { bind, kind } = sources.compile(filename);
    const addImport = (specifier: string, { importedNames: names = [] } = {}): Namespace | undefined => {
      try {
        const found = this.#find(specifier, module, this.#conditionOf(module));
        dependencies.push({ module: found, names, isReexported: false });
        return this.#viewOf(found, module);
      } catch (error) {
        // An asynchronous generator would turn the error into a rejection.
        module.failure ??= { error };
        return undefined;
      }
    };
    // Oxc imports the module of `export *` just before it calls this function.
    const reexport = (): void => {
      if (module.failure !== undefined) return;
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
      void steps.next();
      module.body = () => steps.next();
    } else module.body = () => body.call(module.exports);
    if (module.failure !== undefined) throw module.failure.error;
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

  /** Returns a promise only if the module, or one that it imports, waits at its top level. */
  #evaluate(module: Module): Promise<void> | undefined {
    const { body, dependencies, failure, namespace } = module;
    if (failure !== undefined) throw failure.error;
    if (body === undefined) return module.pending;
    // A cycle that leads back here returns above, and sees the exports that exist so far.
    module.body = undefined;
    const run = (): unknown => {
      const { prepareStackTrace } = this.#host.global.Error;
      if (!isTypeScript(module.filename)) for (const each of dependencies) requireNames(each, module);
      const result = body();
      // A package such as source-map-support does not know how the files were transformed.
      this.#host.global.Error.prepareStackTrace = prepareStackTrace;
      return result;
    };
    const end = (): void => void Object.assign(module, { loaded: true, pending: undefined });
    try {
      // The names of a CommonJS module are known only after it has run, so they are forwarded again here.
      const waits = dependencies.flatMap((each) => {
        const pending = this.#evaluate(each.module);
        exposeExports(each.module);
        if (each.isReexported) forward(each.module.namespace, namespace);
        return pending ?? [];
      });
      const result = waits.length > 0 ? Promise.all(waits).then(run) : run();
      if (waits.length > 0 || module.kind === "asyncModule")
        module.pending = (result as Promise<void>).then(end);
      else end();
      return module.pending;
    } catch (error) {
      module.failure = { error };
      // Node.js evaluates a failed CommonJS module again at the next `require`. An ES module keeps its error.
      if (!module.isEs) delete this.#files[module.filename];
      throw error;
    }
  }
}

function readJson(path: string): unknown {
  try {
    return JSON.parse(readFileSync(path, "utf8").replace(/^\uFEFF/, ""));
  } catch (cause) {
    throw new SyntaxError(`${Object(cause).message} in ${path}`, { cause });
  }
}

/** Uses getters, because an export is a live binding. `export *` skips the default, and yields to own exports. */
function forward(source: Namespace, target: Namespace, keys: readonly string[] = Object.keys(source)): void {
  for (const key of keys)
    if (key !== "default" && !(key in target))
      Object.defineProperty(target, key, { get: () => source[key], enumerable: true, configurable: true });
}

/** Fills the namespace of a module that has `module.exports`. */
function exposeExports(module: Module): void {
  const { exports, kind, namespace } = module;
  if (exports === namespace || "default" in namespace) return;
  const object = Object(exports);
  namespace.default = kind === "provided" && "default" in object ? object.default : exports;
  forward(object, namespace, Object.getOwnPropertyNames(object));
}

/** Reads an import as the CommonJS output of `tsc` does. */
function asCommonJs({ exports, kind, loaded, namespace }: Module, key: PropertyKey): unknown {
  if (key === "default" && exports !== namespace && (kind === "provided" || !Object(exports).__esModule))
    return namespace.default;
  try {
    return Object(exports)[key];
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
  if (missing)
    throw new SyntaxError(
      `${importer.filename} imports "${missing}", which ${module.filename} does not export.`,
    );
}
