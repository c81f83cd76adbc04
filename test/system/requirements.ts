import { accessSync, constants } from "node:fs";
import { delimiter, join } from "node:path";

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
  if (needsRoot && process.getuid?.() !== 0)
    return "needs root to mount file systems or create network namespaces";
  const missing = commands.filter((command) => !isInstalled(command));
  return missing.length === 0 ? undefined : `needs ${missing.join(" and ")}, which is not installed`;
}
