/**
 * The parts of the real Node.js that the simulated one builds on.
 *
 * Jest runs each test file, and the simulator with it, in a realm of its own. That realm has copies of `process` and of
 * the built-in modules, but Node.js itself keeps using the originals. Without Jest, these are the ordinary objects.
 */
import { join } from "node:path";
import { runInThisContext } from "node:vm";

/** The global object of the main realm, in which the built-in modules and the modules of an entry file run. */
export const realGlobal: typeof globalThis = runInThisContext("globalThis");

/** Its `getBuiltinModule` returns the original exports, whereas an `import` would make Jest copy them. */
export const realProcess: NodeJS.Process = runInThisContext("process");

/** The `require` of Node.js, which a test runner does not intercept. */
export const nativeRequire: NodeJS.Require = realProcess
  .getBuiltinModule("node:module")
  .createRequire(import.meta.url);

/** Returns the path of a file that outlasts a test, in the cache of the project under test. */
export function cachePath(name: string): string {
  return join("node_modules", ".cache", "quorate", name);
}
