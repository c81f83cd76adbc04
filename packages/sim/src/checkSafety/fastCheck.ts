/** Loads fast-check. An `import` would fail before its version could be checked, with an error that does not help. */
import { createRequire } from "node:module";
import { errorCode, invalidArgument } from "@quorate/base";
import type FastCheck from "fast-check";

function load(): typeof FastCheck {
  const require = createRequire(import.meta.url);
  let found = "is not installed";
  try {
    const { version } = require("fast-check/package.json");
    if (version.startsWith("4.")) return require("fast-check");
    found = `has version ${version}`;
  } catch (error) {
    if (errorCode(error) !== "MODULE_NOT_FOUND") throw error;
  }
  throw invalidArgument(
    `@quorate/sim/property needs version 4 of fast-check, which ${found}. Run "npm install --save-dev fast-check@4".`,
  );
}

export const fc: typeof FastCheck = load();
