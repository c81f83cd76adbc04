/** Lets an entry file read files, compile WebAssembly and use `node:crypto`. Virtual time stops meanwhile. */

import { runInThisContext } from "node:vm";
import { nativeRequire } from "../real.ts";
import { runOutside } from "../runtime/externalCall.ts";
import type { Runtime } from "../runtime/runtime.ts";
import type { Overlay } from "./overlay.ts";

type BuiltIn = (...given: unknown[]) => unknown;

/** Writes are not listed, because all replicas and runs would share the files. */
const reads = "access lstat readdir readFile readlink realpath stat statfs";
const crypto = nativeRequire("node:crypto");

/** Each row has an object, and the names of its functions that wait for the thread pool. */
const withCallback: readonly (readonly [object, string])[] = [
  [nativeRequire("node:fs"), `${reads} close exists fstat open read`],
  [crypto, "generateKey generateKeyPair hkdf pbkdf2 scrypt sign verify"],
];
const withPromise: readonly (readonly [object, string])[] = [
  [nativeRequire("node:fs/promises"), reads],
  [crypto.subtle, "decrypt deriveBits deriveKey digest encrypt exportKey generateKey importKey sign verify"],
  [runInThisContext("WebAssembly"), "compile instantiate"],
];

/** Makes each listed function of the process run as if it were inside `world.outside`. */
export function awaitThreadPool(runtime: Runtime, overlay: Overlay): void {
  const promising = (real: BuiltIn, self: unknown, given: unknown[]): Promise<unknown> =>
    runOutside(runtime, () => real.apply(self, given));
  const callingBack = (real: BuiltIn, self: unknown, given: unknown[]): unknown => {
    const callback = given.at(-1);
    if (typeof callback !== "function") return real.apply(self, given);
    const call = () =>
      new Promise<unknown[]>((resolve) =>
        real.apply(
          self,
          given.with(-1, (...results: unknown[]) => resolve(results)),
        ),
      );
    // The results travel in a promise, so that the callback runs in virtual time and respects a pause.
    return void runOutside(runtime, call)
      .catch((error: unknown) => [error])
      .then((results) => runtime.dispatch(() => callback(...results)));
  };
  for (const [table, apply] of [
    [withCallback, callingBack],
    [withPromise, promising],
  ] as const)
    for (const [owner, names] of table)
      for (const name of names.split(" "))
        overlay.assign(owner, { [name]: new Proxy(Reflect.get(owner, name), { apply }) });
}
