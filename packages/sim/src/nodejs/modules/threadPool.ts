/** Lets an entry file use files, compile WebAssembly and use `node:crypto`. Virtual time stops meanwhile. */

import { ifError } from "node:assert";
import type { FileHandle } from "node:fs/promises";
import { Readable } from "node:stream";
import { runInThisContext } from "node:vm";
import { deferred, propertiesOf } from "@quorate/base";
import { nativeRequire } from "../real.ts";
import { currentContext } from "../runtime/context.ts";
import { runOutside } from "../runtime/externalCall.ts";
import type { Runtime } from "../runtime/runtime.ts";
import type { Overlay } from "./overlay.ts";

type BuiltIn = (...given: unknown[]) => unknown;
type Trap = (real: BuiltIn, self: unknown, given: unknown[]) => unknown;

const crypto = nativeRequire("node:crypto");
const fs = nativeRequire("node:fs");
/** The functions with a synchronous twin whose result does not go on reading. `FileHandle` has most of them. */
const files = Object.keys(fs).filter((name) => fs[`${name}Sync`] && !["glob", "opendir"].includes(name));
const fileFunctions = [...files, "closeSync", "datasync", "sync"];
const subtleFunctions = [
  "decrypt",
  "deriveBits",
  "deriveKey",
  "digest",
  "encrypt",
  "exportKey",
  "generateKey",
  "importKey",
  "sign",
  "verify",
];

/** Each row has an object, and the names of its functions that wait for the thread pool. */
const withCallback: readonly (readonly [object, readonly string[]])[] = [
  [fs, fileFunctions],
  [crypto, ["generateKey", "generateKeyPair", "hkdf", "pbkdf2", "scrypt", "sign", "verify"]],
];
const withPromise: readonly (readonly [object, readonly string[]])[] = [
  [fs.promises, fileFunctions],
  [crypto.subtle, subtleFunctions],
  [runInThisContext("WebAssembly"), ["compile", "instantiate"]],
];

/** Makes each listed function of the process run as if it were inside `world.outside`. */
export function awaitThreadPool(runtime: Runtime, overlay: Overlay): void {
  const trapped = (owner: object, names: readonly string[], trap: Trap): object => {
    // A module that Node.js loads on demand, as for `fs.rm`, keeps these functions for all later callers.
    const apply: Trap = (...call) => (currentContext() === runtime ? trap : Reflect.apply)(...call);
    const found = names.filter((name) => Reflect.get(owner, name));
    return Object.fromEntries(found.map((name) => [name, new Proxy(Reflect.get(owner, name), { apply })]));
  };
  // No kernel closes the files of a simulated process.
  const opened = new Map<unknown, () => unknown>();
  runtime.run.cleanups.push(async () => {
    for (const close of opened.values()) await close();
  });
  const promising = (real: BuiltIn, self: unknown, given: unknown[]): Promise<unknown> => {
    // `writeFile` accepts a stream, which may need virtual time to pass.
    const at = given.findIndex((each) => Symbol.asyncIterator in propertiesOf(each));
    const { signal } = (given.at(-1) ?? {}) as { signal?: AbortSignal };
    const chunks = at >= 0 && Readable.from(given[at] as AsyncIterable<unknown>).toArray({ signal });
    if (chunks) return chunks.then((all) => promising(real, self, given.with(at, all)));
    return runOutside(runtime, async () => {
      const result = (await real.apply(self, given)) as FileHandle;
      if (real.name !== "open") return result;
      opened.set(result, result.close);
      return Object.assign(result, trapped(result, fileFunctions, promising));
    });
  };
  const callingBack = (real: BuiltIn, self: unknown, given: unknown[]): unknown => {
    if (real.name.startsWith("close")) opened.delete(given[0]);
    if (real.name === "close") given[1] ??= ifError;
    const callback = given.at(-1);
    if (typeof callback !== "function") return real.apply(self, given);
    const call = async () => {
      const { promise, resolve } = deferred<unknown[]>();
      real.call(self, ...given.slice(0, -1), (...results: unknown[]) => resolve(results));
      const results = await promise;
      if (real.name === "open" && !results[0]) opened.set(results[1], () => fs.closeSync(results[1]));
      return results;
    };
    // The results travel in a promise, so that the callback runs in virtual time and respects a pause.
    return void runOutside(runtime, call)
      .catch((error: unknown) => [error])
      .then((results) => runtime.dispatch(() => callback(...results)));
  };
  for (const [owner, names] of withCallback) overlay.assign(owner, trapped(owner, names, callingBack));
  for (const [owner, names] of withPromise) overlay.assign(owner, trapped(owner, names, promising));
}
