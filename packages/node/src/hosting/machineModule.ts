/** Loads the module of a machine. An isolated node has none of the application's loaders. */
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import { errorCode } from "@quorate/base";
import type { AnyMachineDefinition } from "@quorate/client";
import { messageOf } from "./limitedRun.ts";

interface Module {
  readonly default: AnyMachineDefinition | Module;
}

/** Returns the default export. If Node.js cannot load a TypeScript file, uses the tsx of the file's project. */
export async function importDefault(url: URL): Promise<AnyMachineDefinition> {
  const loaded: Module = await import(url.href).catch((error) => {
    if (url.protocol !== "file:" || !/\.[cm]?tsx?$/.test(url.pathname)) throw error;
    return loadWithTsx(fileURLToPath(url), error);
  });
  // If a module was compiled to CommonJS, its default export is the whole `exports` object.
  const value = loaded.default;
  return (Object.hasOwn(value ?? {}, "default") ? (value as Module).default : value) as AnyMachineDefinition;
}

function loadWithTsx(path: string, cause: unknown): Module {
  const load = createRequire(path);
  let tsx: { require(path: string, from: string): Module };
  try {
    tsx = load("tsx/cjs/api");
  } catch (error) {
    if (errorCode(error) !== "MODULE_NOT_FOUND") throw error;
    const advice =
      "If this version of Node.js cannot run the file, install tsx in the project or compile the file.";
    throw new Error(`${messageOf(cause)}. ${advice}`, { cause });
  }
  return tsx.require(path, path);
}
