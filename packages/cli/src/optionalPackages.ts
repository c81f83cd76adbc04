/** The packages that only one command needs. They are optional peer dependencies of `quorate`. */
import { createRequire } from "node:module";
import { errorCode, release } from "@quorate/base";
import { nameOf, type TopCommand } from "./commandSpec.ts";
import { CommandFailure, exitCodes } from "./errors.ts";

/** Throws a `CommandFailure` with the install command if a command needs a package that is not installed. */
export function requireOptionalPackages(spec: TopCommand): void {
  const command = nameOf(spec);
  const missing = spec.packages?.filter((name) => !isInstalled(name)) ?? [];
  if (missing.length === 0) return;
  const sources = missing.map((name) => (name === "@quorate/sim" ? `${name}@${release}` : name));
  const tarball = `\nIf quorate came from a tarball, run instead: npm install ./quorate-sim-${release}.tgz`;
  throw new CommandFailure(
    exitCodes.failed,
    `The ${command} command requires ${missing.join(" and ")}. ` +
      `In the project that has quorate, run: npm install ${sources.join(" ")}${command === "sim" ? tarball : ""}`,
  );
}

function isInstalled(name: string): boolean {
  try {
    createRequire(import.meta.url).resolve(name);
    return true;
  } catch (error) {
    if (errorCode(error) === "MODULE_NOT_FOUND") return false;
    throw error;
  }
}
