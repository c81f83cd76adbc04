/** One module of one process, and the order in which modules are evaluated (ECMA-262 §16.2.1.5.3). */

import { dirname } from "node:path";
import { type Deferred, deferred, propertiesOf } from "@quorate/base";
import type { Compiled } from "./compiler.ts";

/** What `import * as` yields. Oxc turns each use of an import into a read of a property of it. */
export type Namespace = Record<PropertyKey, unknown>;

/** One `import` or `export … from` statement. */
export interface Dependency {
  readonly module: Module;
  readonly names: readonly string[];
  isReexported: boolean;
}

/** The state of a module that waits at its top level, or for a dependency that does. */
interface Waiting {
  /** Modules that become ready together run in this order. */
  readonly order: number;
  readonly importers: Module[];
  /** The number of dependencies that have not finished. */
  missing: number;
  /** Set once somebody awaits the module. */
  ended?: Deferred<void>;
}

let lastOrder = 0;

/** Also serves as the `module` variable of CommonJS. */
export class Module {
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
  /** Runs the code, if there is any. It returns a promise if the kind is `asyncModule`. */
  body: () => unknown = () => {};
  #isVisited = false;
  /** The first module of its cycle. An importer outside the cycle waits for that one. */
  #root: Module = this;
  #waiting: Waiting | undefined;
  #failure: { readonly error: unknown } | undefined;

  constructor(filename: string, parent: Module | null) {
    this.id = parent === null ? "." : filename;
    this.filename = filename;
    this.path = dirname(filename);
    this.parent = parent;
  }

  get isEs(): boolean {
    return this.kind === "module" || this.kind === "asyncModule";
  }

  /** True if the module, or one that it imports, has a top-level `await`. */
  get isAsync(): boolean {
    const graph = new Set<Module>([this]);
    for (const { dependencies } of graph) for (const { module } of dependencies) graph.add(module);
    return [...graph].some(({ kind }) => kind === "asyncModule");
  }

  /** Returns a promise only if the module, or one that it imports, waits at its top level. */
  evaluate(): Promise<void> | undefined {
    const stack: Module[] = [];
    try {
      this.#root.#visit(stack);
    } catch (error) {
      for (const module of stack) module.#failure = { error };
      throw error;
    }
    const waiting = this.#root.#waiting;
    if (waiting !== undefined) waiting.ended ??= deferred();
    return waiting?.ended?.promise;
  }

  /** Fills the namespace of a module that has `module.exports`. */
  exposeExports(): void {
    const { exports, kind, namespace } = this;
    if (exports === namespace || "default" in namespace) return;
    const object = propertiesOf(exports);
    namespace.default = kind === "provided" && "default" in object ? object.default : exports;
    // The named exports of CommonJS are copies. A getter is not called before it is needed.
    if (kind === "commonjs") {
      for (const [key, { value }] of Object.entries(Object.getOwnPropertyDescriptors(object))) {
        if (value !== undefined) namespace[key] ??= value;
      }
    }
    forward(object, namespace, Object.getOwnPropertyNames(object));
  }

  /**
   * Runs the module after its dependencies, as far as nothing has to wait. `stack` has the modules whose cycles are
   * not complete. Returns the lowest position in it that the module leads back to.
   */
  #visit(stack: Module[]): number {
    if (this.#failure !== undefined) throw this.#failure.error;
    // A cycle that leads back here sees the exports that exist so far.
    if (this.#isVisited) return stack.includes(this) ? stack.indexOf(this) : Infinity;
    this.#isVisited = true;
    const position = stack.push(this) - 1;
    let lowest = position;
    let missing = 0;
    for (const { isReexported, module } of this.dependencies) {
      lowest = Math.min(lowest, module.#visit(stack));
      // The names of a CommonJS module are known only after it has run, so they are forwarded again here.
      module.exposeExports();
      if (isReexported) forward(module.namespace, this.namespace);
      const root = module.#root;
      if (root.#failure !== undefined) throw root.#failure.error;
      if (root.#waiting?.importers.push(this)) missing += 1;
    }
    if (missing > 0 || this.kind === "asyncModule") {
      this.#waiting = { order: ++lastOrder, importers: [], missing };
    }
    if (missing === 0) this.#run();
    if (lowest === position) for (const member of stack.splice(position)) member.#root = this;
    return lowest;
  }

  #run(): void {
    sortKeys(this.namespace);
    const result = this.body();
    if (this.kind !== "asyncModule") {
      this.#finish();
    } else {
      (result as Promise<unknown>).then(
        () => this.#resumeImporters(),
        (error: unknown) => this.#fail(error),
      );
    }
  }

  #finish(): void {
    this.loaded = true;
    this.#waiting?.ended?.resolve();
    this.#waiting = undefined;
  }

  /** Finishes the module, and runs those that have waited only for it. */
  #resumeImporters(): void {
    if (this.#failure !== undefined) return;
    const ready = this.#readyImporters();
    this.#finish();
    for (const module of ready.sort(
      (one, other) => Number(one.#waiting?.order) - Number(other.#waiting?.order),
    )) {
      try {
        if (module.#failure === undefined) module.#run();
      } catch (error) {
        module.#fail(error);
      }
    }
  }

  /** An importer without a top-level `await` will finish at once, so its own importers count too. */
  #readyImporters(): Module[] {
    return (this.#waiting?.importers ?? []).flatMap((importer) => {
      const waiting = importer.#waiting;
      if (waiting === undefined || importer.#root.#failure !== undefined || --waiting.missing > 0) return [];
      return importer.kind === "asyncModule" ? [importer] : [importer, ...importer.#readyImporters()];
    });
  }

  #fail(error: unknown): void {
    if (this.#failure !== undefined) return;
    this.#failure = { error };
    this.#waiting?.ended?.reject(error);
    for (const importer of this.#waiting?.importers ?? []) importer.#fail(error);
  }
}

/** Uses getters, because an export is a live binding. `export *` skips the default, and yields to own exports. */
export function forward(
  source: Namespace,
  target: Namespace,
  keys: readonly string[] = Object.keys(source),
): void {
  for (const key of keys) {
    if (key !== "default" && !(key in target)) {
      Object.defineProperty(target, key, { get: () => source[key], enumerable: true, configurable: true });
    }
  }
}

/** A namespace lists its exports in alphabetical order (ECMA-262 §10.4.6). */
function sortKeys(namespace: Namespace): void {
  for (const key of Object.keys(namespace).sort()) {
    const property = Object.getOwnPropertyDescriptor(namespace, key) as PropertyDescriptor;
    delete namespace[key];
    Object.defineProperty(namespace, key, property);
  }
}
