/** Keeps root from working by path in another user's directory. That user could redirect its writes and deletions. */
import { existsSync, lstatSync, readlinkSync, realpathSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { UsageError } from "../errors.ts";

/**
 * Throws if this process runs as root, and another user owns `directory` or a symbolic link on the way to it. For a
 * missing directory, its nearest parent counts. The message has the command to run instead.
 */
export function refuseRootInForeignDirectory(directory: string): void {
  if (process.geteuid?.() !== 0) return;
  let path = resolve(directory);
  while (!existsSync(path)) path = dirname(path);
  const decisive = foreignLinkOnWayTo(path) ?? realpathSync(path);
  const { uid } = lstatSync(decisive);
  if (uid === 0) return;
  const command = ["quorate", ...process.argv.slice(2)].map(quotedForShell).join(" ");
  throw new UsageError(
    `Root does not change ${directory}, because ${decisive} belongs to the user ${uid}. Nothing was changed.\n` +
      `Run the command as that user: sudo -u '#${uid}' ${command}\n` +
      "If the node itself runs as root, first make root the owner of its data directory.",
  );
}

/** Returns the first symbolic link on the way to the existing `path` that does not belong to root. */
function foreignLinkOnWayTo(path: string): string | undefined {
  const parent = dirname(path);
  if (parent === path) return undefined;
  const above = foreignLinkOnWayTo(parent);
  if (above !== undefined) return above;
  const stats = lstatSync(path);
  if (!stats.isSymbolicLink()) return undefined;
  return stats.uid === 0 ? foreignLinkOnWayTo(resolve(realpathSync(parent), readlinkSync(path))) : path;
}

function quotedForShell(word: string): string {
  return /^[\w./:=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
