/** Implements `cluster.namespace` by prefixing the arguments of the client's public methods. */
import { invalidArgument } from "@quorate/base";
import type { Namespace } from "./api/cluster.ts";
import type { LeaseInfo, LeaseStore } from "./api/lease.ts";
import { mapAsync } from "./iterators.ts";
import { KeyPrefix, prefixedStore } from "./kv/prefixedStore.ts";
import type { NamespacePorts } from "./kv/store.ts";
import { checkOptions } from "./options.ts";

type Scoped = Omit<Namespace, "namespace">;
type Names = string | readonly string[];
type Recipe = (names: Names, ...rest: unknown[]) => unknown;

/**
 * Adds the `namespace` method. Every member of `scoped` except `kv`, `lease` and `listSchedules` must be a function
 * whose first argument is a name.
 */
export function withNamespaces(ports: NamespacePorts, scoped: Scoped): Namespace {
  const { kv, lease, listSchedules, ...recipes } = scoped;
  const namespace = (text: string): Namespace => {
    if (typeof text !== "string") {
      throw invalidArgument(`A namespace prefix must be a string, but has type ${typeof text}.`);
    }
    const prefix = new KeyPrefix(text);
    if (/[\p{L}\p{M}\p{N}]$/u.test(text)) {
      throw invalidArgument(
        `The namespace prefix ${JSON.stringify(text)} must end with a separator, as in ${JSON.stringify(`${text}/`)}. ` +
          `Otherwise it would contain the keys of ${JSON.stringify(`${text}0`)}.`,
      );
    }
    const prefixed = Object.entries(recipes).map(([method, recipe]): [string, Recipe] => [
      method,
      (names, ...rest) => (recipe as Recipe)(addToNames(prefix, names), ...rest),
    ]);
    return withNamespaces(ports, {
      ...recipes,
      ...Object.fromEntries(prefixed),
      kv: prefixedStore(ports, kv, prefix),
      lease: prefixedLeases(lease, prefix),
      async listSchedules(options = {}) {
        const { prefix: below = "", ...rest } = checkOptions("cluster.listSchedules", options);
        const found = await listSchedules({ ...rest, prefix: prefix.addToBound(below) });
        return found.map((info) => ({ ...info, name: prefix.removeFromName(info.name) }));
      },
    });
  };
  return { ...scoped, namespace };
}

function addToNames(prefix: KeyPrefix, names: Names): Names {
  return Array.isArray(names) ? names.map((name) => prefix.add(name)) : prefix.add(names as string);
}

function prefixedLeases(root: LeaseStore, prefix: KeyPrefix): LeaseStore {
  const infoOf = (info: LeaseInfo): LeaseInfo => ({ ...info, name: prefix.removeFromName(info.name) });
  return {
    acquire: (names, options) => root.acquire(addToNames(prefix, names), options),
    tryAcquire: (names, options) => root.tryAcquire(addToNames(prefix, names), options),
    async get(name, options) {
      const info = await root.get(prefix.add(name), options);
      return info && infoOf(info);
    },
    async list(options = {}) {
      const { prefix: below = "", ...rest } = checkOptions("cluster.lease.list", options);
      return (await root.list({ ...rest, prefix: prefix.addToBound(below) })).map(infoOf);
    },
    candidates: (name, options) => root.candidates(prefix.add(name), options),
    history: (name, options) => root.history(prefix.add(name), options),
    watch: (names, options) => mapAsync(root.watch(prefix.addToSet(names), options), infoOf),
    break: (name, options) => root.break(prefix.add(name), options),
    requestHandover: (name, options) => root.requestHandover(prefix.add(name), options),
    verify: root.verify,
  };
}
