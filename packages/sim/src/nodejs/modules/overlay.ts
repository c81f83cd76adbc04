/**
 * Gives a process its own properties on objects that all processes share, such as `globalThis` and `process`.
 *
 * The own properties of one process on one object are its *layer*. Code can see a layer in two ways. The modules of the
 * process get a *view*, which is a proxy that reads the layer first. All other code has the real object, on which
 * single properties are *redirected*: an accessor chooses the layer of the running process.
 */

import { cached } from "@quorate/base";
import { type Context, currentContext } from "../runtime/context.ts";
import { afterRuns, redefine } from "../runtime/globals.ts";

const overlays = new WeakMap<Context, Overlay>();
/** For each object, the properties that depend on the current process, and their values for all other code. */
const redirected = new Map<object, { readonly keys: Set<PropertyKey>; readonly originals: object }>();

const dataProperty = { configurable: true, enumerable: true, writable: true };

/** Returns the object that has the property for code without an overlay. */
function baseOf(owner: object, key: PropertyKey): object {
  const found = redirected.get(owner);
  return found?.keys.has(key) ? found.originals : owner;
}

/** Replaces a property of the real object with an accessor, until no run is in progress. */
function redirect(owner: object, key: PropertyKey): void {
  if (redirected.size === 0) afterRuns(() => redirected.clear());
  const create = () => ({
    keys: new Set<PropertyKey>(),
    originals: Object.create(Object.getPrototypeOf(owner)),
  });
  const { keys, originals } = cached(redirected, owner, create);
  const before = Object.getOwnPropertyDescriptor(owner, key);
  if (keys.has(key) || before?.configurable === false) return;
  // A getter of Node.js may replace itself on first use.
  if (before !== undefined) {
    Object.defineProperty(originals, key, { ...dataProperty, value: Reflect.get(owner, key) });
  }
  keys.add(key);
  const layer = (): object | undefined => overlays.get(currentContext() as Context)?.layerOf(owner);
  redefine(owner, key, {
    get() {
      const own = layer();
      return Reflect.get(own !== undefined && key in own ? own : originals, key);
    },
    set(value) {
      Reflect.set(layer() ?? originals, key, value);
    },
  });
}

export class Overlay {
  readonly #layers = new Map<object, object>();
  readonly #views = new Map<object, object>();

  constructor(context: Context) {
    overlays.set(context, this);
  }

  /** Returns the process's own properties of `owner`. Those that are assigned here are visible only in the view. */
  layerOf(owner: object): object {
    return cached(this.#layers, owner, () => Object.create(null));
  }

  /** Sets properties for all code that runs in the process, including that of Node.js and of shared packages. */
  assign(owner: object, values: object): void {
    for (const key of Reflect.ownKeys(values)) redirect(owner, key);
    Object.assign(this.layerOf(owner), values);
  }

  /** Returns `owner` as the modules of the process see it. Their changes affect no other process. */
  viewOf<T extends object>(owner: T, isHidden: (key: PropertyKey) => boolean = () => false): T {
    return cached(this.#views, owner, () => createView(owner, this.layerOf(owner), isHidden)) as T;
  }
}

function createView(owner: object, layer: object, isHidden: (key: PropertyKey) => boolean): object {
  const holderOf = (key: PropertyKey): object => (key in layer || isHidden(key) ? layer : baseOf(owner, key));
  // The target is the layer, because a proxy may not contradict a property of its target that is not configurable.
  const view: object = new Proxy(layer, {
    get: (_, key) => Reflect.get(holderOf(key), key),
    has: (_, key) => key in holderOf(key),
    ownKeys: () =>
      [...new Set([...Reflect.ownKeys(owner), ...Reflect.ownKeys(layer)])].filter((key) => key in view),
    getPrototypeOf: () => Object.getPrototypeOf(owner),
    getOwnPropertyDescriptor(_, key) {
      const found = Object.getOwnPropertyDescriptor(holderOf(key), key);
      // A proxy may call a property non-configurable only if its target has that property.
      return found === undefined || key in layer ? found : { ...found, configurable: true };
    },
    defineProperty(_, key, descriptor) {
      // A partial descriptor changes the existing property, so the layer first gets a copy of that.
      const inherited = key in layer ? undefined : Object.getOwnPropertyDescriptor(view, key);
      if (inherited !== undefined) Object.defineProperty(layer, key, inherited);
      // A module may read the new global without `globalThis.`, which bypasses the view. `Reflect` is a variable of
      // each module.
      if (typeof key === "string" && key !== "Reflect") redirect(owner, key);
      return Reflect.defineProperty(layer, key, descriptor);
    },
    set(_, key, value, receiver) {
      if (key in layer) return Reflect.set(layer, key, value, receiver);
      // The runtime observes the real `process.exitCode`.
      if (key === "exitCode" && key in owner) return Reflect.set(process, key, value);
      return Reflect.defineProperty(receiver, key, { ...dataProperty, value });
    },
  });
  return view;
}
