import { execFileSync } from "node:child_process";
import { accessSync, constants, existsSync, readdirSync } from "node:fs";
import { homedir } from "node:os";
import { delimiter, join } from "node:path";

/** The folder in which `.ci/install` installs programs. */
export const runtimes: string = process.env.QUORATE_TEST_RUNTIMES ?? `${homedir()}/.cache/quorate/runtimes`;

export function isInstalled(command: string): boolean {
  return (process.env.PATH ?? "").split(delimiter).some((folder) => {
    try {
      accessSync(join(folder, command), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

/** Returns the reason to skip a test, or undefined if all requirements are met. */
export function missingRequirement(commands: readonly string[], needsRoot: boolean): string | undefined {
  if (process.platform !== "linux") return `needs Linux, but the platform is ${process.platform}`;
  if (needsRoot && process.getuid?.() !== 0) {
    return "needs root to mount file systems, create network namespaces or trace other processes";
  }
  const missing = commands.filter((command) => !isInstalled(command));
  return missing.length === 0 ? undefined : `needs ${missing.join(" and ")}, which is not installed`;
}

/** Debian installs these programs outside the PATH, in one directory per version. */
export function postgresqlPrograms(): string | undefined {
  const base = "/usr/lib/postgresql";
  const versions = existsSync(base) ? readdirSync(base).sort((a, b) => Number(b) - Number(a)) : [];
  return versions.map((version) => join(base, version, "bin")).find((bin) => existsSync(join(bin, "initdb")));
}

export const postgresqlIsMissing: string | undefined =
  postgresqlPrograms() === undefined ? "needs Debian's postgresql, which is not installed" : undefined;

/** PostgreSQL refuses to run as root. */
export function nobody(): { uid?: number; gid?: number } {
  if (process.getuid?.() !== 0) return {};
  const idOf = (flag: string): number => Number(execFileSync("id", [flag, "nobody"], { encoding: "utf8" }));
  return { uid: idOf("-u"), gid: idOf("-g") };
}
