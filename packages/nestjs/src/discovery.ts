/** Finds the decorated work and the registered queues of an application, and rejects what could not run as written. */
import { isDeepStrictEqual } from "node:util";
import type { ModulesContainer } from "@nestjs/core";
import type { QueueOptions } from "quorate";
import { type Declaration, declarationsOf } from "./decorators.ts";
import { misuse, type RegisterQueueOptions } from "./options.ts";

/** The token under which each `registerQueue()` module lists its queues. */
export const registeredQueues = "QUORATE_REGISTERED_QUEUES";

export type DeclaredWork = Declaration & {
  /** Names the work in messages, as in `@Cron() on Reports.send in AppModule`. */
  readonly place: string;
  readonly call: (...args: unknown[]) => unknown;
};

export function discoverWork(modules: ModulesContainer): readonly DeclaredWork[] {
  const seen = new Set<unknown>();
  const found = new Map<string, DeclaredWork>();
  for (const module of modules.values()) {
    for (const wrapper of [...module.providers.values(), ...module.controllers.values()]) {
      const instance: unknown = wrapper.instance;
      // An alias or a factory can provide one instance under several tokens.
      if (typeof instance !== "object" || instance === null || seen.has(instance)) continue;
      seen.add(instance);
      for (const declaration of declarationsOf(instance)) {
        const work = bind(declaration, instance, module.name);
        if (wrapper.isTransient || !wrapper.isDependencyTreeStatic()) {
          throw misuse(
            `${work.place} needs a singleton, but the class is transient or request-scoped, or depends on a ` +
              "request-scoped provider. Move the method to a singleton, and call ModuleRef.resolve() in it.",
          );
        }
        const key = `${work.kind} ${work.name}`;
        const other = found.get(key);
        if (other !== undefined) {
          throw misuse(
            `${other.place} and ${work.place} both have the name "${work.name}". Use different names. If several ` +
              "modules list the class as a provider, list it in one and export it.",
          );
        }
        found.set(key, work);
      }
    }
  }
  return [...found.values()];
}

function bind(declaration: Declaration, instance: object, module: string): DeclaredWork {
  const { kind, name, method } = declaration;
  const place = `@${kind}() on ${instance.constructor.name}.${String(method)} in ${module}`;
  if (typeof name !== "string" || name === "") {
    throw misuse(`${place} needs a name, which must be the same in every replica and release.`);
  }
  if (typeof Reflect.get(instance, method) !== "function") throw misuse(`${place} is not a method.`);
  // The late lookup lets a test replace the method.
  return { ...declaration, place, call: (...args) => Reflect.get(instance, method).apply(instance, args) };
}

/** Returns the options of each registered queue by name. */
export function discoverQueues(modules: ModulesContainer): ReadonlyMap<string, QueueOptions> {
  const found = new Map<string, QueueOptions>();
  for (const module of modules.values()) {
    const queues = (module.providers.get(registeredQueues)?.instance ?? []) as RegisterQueueOptions[];
    for (const { name, ...options } of queues) {
      if (!isDeepStrictEqual(found.get(name) ?? options, options)) {
        throw misuse(
          `The queue "${name}" is registered with different options. Use the same ones in each module.`,
        );
      }
      found.set(name, options);
    }
  }
  return found;
}
