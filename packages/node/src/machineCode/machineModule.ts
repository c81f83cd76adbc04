/** Loads the module of a machine. An isolated node has none of the application's loaders. */
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import { errorCode } from "@quorate/base";
import type { AnyMachineDefinition } from "@quorate/client";
import { messageOf } from "./limitedRun.ts";

interface Module {
  readonly default: AnyMachineDefinition | Module;
}

/** Returns the default export. Loads a TypeScript file with tsx if the file's project has it. */
export async function importDefault(url: URL): Promise<AnyMachineDefinition> {
  const isTypeScript = url.protocol === "file:" && /\.[cm]?tsx?$/.test(url.pathname);
  const loaded: Module =
    (isTypeScript ? loadWithTsx(fileURLToPath(url)) : undefined) ??
    (await import(url.href).catch((cause) => {
      if (!isTypeScript) throw cause;
      const advice = "If Node.js cannot run the file, install tsx in the project or compile the file.";
      throw new Error(`${messageOf(cause)}. ${advice}`, { cause });
    }));
  // If a module was compiled to CommonJS, its default export is the whole `exports` object.
  const value = loaded.default;
  return (Object.hasOwn(value ?? {}, "default") ? (value as Module).default : value) as AnyMachineDefinition;
}

function loadWithTsx(path: string): Module | undefined {
  let tsx: { require(path: string, from: string): Module };
  try {
    tsx = createRequire(path)("tsx/cjs/api");
  } catch (error) {
    if (errorCode(error) === "MODULE_NOT_FOUND") return undefined;
    throw error;
  }
  return tsx.require(path, path);
}
