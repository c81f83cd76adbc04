/** The packages that only one command needs. They are optional peer dependencies of `quorate`. */
import { createRequire } from "node:module";
import { errorCode, release } from "@quorate/base";
import { CommandFailure, exitCodes } from "./errors.ts";

const packagesOf: Readonly<Record<string, readonly string[]>> = {
  cert: ["@peculiar/x509", "reflect-metadata"],
  demo: ["@electric-sql/pglite"],
  import: ["@grpc/grpc-js"],
  sim: ["@quorate/sim"],
};

/** Throws a `CommandFailure` with the install command if `command` needs a package that is not installed. */
export function requireOptionalPackages(command: string): void {
  const missing = packagesOf[command]?.filter((name) => !isInstalled(name)) ?? [];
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
