/** Implements `cluster.namespace` by prefixing the arguments of the client's public methods. */
import { invalidArgument, isRecord } from "@quorate/base";
import type { LeaseInfo, LeaseStore } from "@quorate/client-base";
import { mapAsync, requireSeparator } from "@quorate/client-base/internal";
import { recipeRoot } from "@quorate/protocol";
import type { Namespace, PrefixedNamespace } from "../api/cluster.ts";
import type { NamespacePorts } from "../kv/store.ts";
import { checkOptions } from "../options.ts";
import type { NamespaceData } from "./data.ts";
import { KeyPrefix, prefixedStore } from "./prefixedStore.ts";

type Scoped = Omit<Namespace, "namespace">;
type Names = string | readonly string[];
type Recipe = (names: Names, ...rest: unknown[]) => unknown;

/**
 * Adds the `namespace` method. Every member of `root` except `kv`, `lease`, `once` and `listSchedules` must be a
 * function whose first argument is a name.
 */
export function withNamespaces(ports: NamespacePorts, root: Scoped, dataOf: NamespaceData): Namespace {
  const { kv, lease, once, listSchedules, ...recipes } = root;
  const namespace = (parent: string, text: string): PrefixedNamespace => {
    requirePrefix(parent, text);
    const prefix = new KeyPrefix(parent + text);
    const prefixed = Object.entries(recipes).map(([method, recipe]): [string, Recipe] => [
      method,
      (names, ...rest) => (recipe as Recipe)(addToNames(prefix, names), ...rest),
    ]);
    return {
      ...recipes,
      ...Object.fromEntries(prefixed),
      ...dataOf(parent + text),
      kv: prefixedStore(ports, kv, prefix),
      lease: prefixedLeases(lease, prefix),
      once: (key, work, options) => once(prefix.add(key), work, options),
      async listSchedules(options = {}) {
        const { prefix: below = "", ...rest } = checkOptions("cluster.listSchedules", options);
        const found = await listSchedules({ ...rest, prefix: prefix.addToBound(prefix.relative(below)) });
        return found.map((info) => ({ ...info, name: prefix.removeFromName(info.name) }));
      },
      namespace: (inner) => namespace(parent + text, inner),
    };
  };
  return { ...root, namespace: (text) => namespace("", text) };
}

function requirePrefix(parent: string, text: string): void {
  if (typeof text !== "string") {
    throw invalidArgument(`A namespace prefix must be a string, but has type ${typeof text}.`);
  }
  if (text === "") throw invalidArgument("The namespace prefix is empty.");
  if (parent === "" && text.startsWith(recipeRoot)) {
    throw invalidArgument(
      `The namespace prefix ${JSON.stringify(text)} would contain the records of all recipes, which are below ` +
        `"${recipeRoot}". Put a prefix of your own before it, as in ${JSON.stringify(`tenants/${text}`)}.`,
    );
  }
  requireSeparator("namespace", text);
}

function addToNames<Given extends Names>(prefix: KeyPrefix, names: Given): Given {
  const add = (name: string): string => prefix.add(prefix.relative(name));
  return (Array.isArray(names) ? names.map(add) : add(names as string)) as Given;
}

function prefixedLeases(root: LeaseStore, prefix: KeyPrefix): LeaseStore {
  const infoOf = (info: LeaseInfo): LeaseInfo => ({ ...info, name: prefix.removeFromName(info.name) });
  return {
    acquire: async (names, options) => root.acquire(addToNames(prefix, names), options),
    tryAcquire: async (names, options) => root.tryAcquire(addToNames(prefix, names), options),
    async get(name, options) {
      const info = await root.get(addToNames(prefix, name), options);
      return info && infoOf(info);
    },
    async list(options = {}) {
      const { prefix: below = "", ...rest } = checkOptions("cluster.lease.list", options);
      return (await root.list({ ...rest, prefix: prefix.addToBound(prefix.relative(below)) })).map(infoOf);
    },
    candidates: async (name, options) => root.candidates(addToNames(prefix, name), options),
    history: async (name, options) => root.history(addToNames(prefix, name), options),
    watch(names, options) {
      prefix.relative(isRecord(names) ? names.prefix : names);
      return mapAsync(root.watch(prefix.addToSet(names), options), infoOf);
    },
    break: async (name, options) => root.break(addToNames(prefix, name), options),
    requestHandover: async (name, options) => root.requestHandover(addToNames(prefix, name), options),
    verify: root.verify,
  };
}
