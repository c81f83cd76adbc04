/** Keeps root from working by path in another user's directory. That user could redirect its writes and deletions. */
import { existsSync, lstatSync, readlinkSync, realpathSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { quotedForShell } from "@quorate/base";
import { UsageError } from "../errors.ts";

/**
 * Throws if this process runs as root, and another user can write to `directory` or owns a symbolic link on the way to
 * it. For a missing directory, its nearest parent counts.
 */
export function refuseRootInForeignDirectory(directory: string): void {
  if (process.geteuid?.() !== 0) return;
  let path = resolve(directory);
  while (!existsSync(path)) path = dirname(path);
  const decisive = foreignLinkOnWayTo(path) ?? realpathSync(path);
  const { uid, gid, mode } = lstatSync(decisive);
  // A sticky parent such as /tmp is no exception, because another user can create the directory after this check.
  const isShared = (mode & (gid === 0 ? 0o002 : 0o022)) !== 0;
  if (uid === 0 && !isShared) return;
  const [reason, user] =
    uid === 0 ? ["is writable by other users", "USER"] : [`belongs to the user ${uid}`, `'#${uid}'`];
  const command = ["quorate", ...process.argv.slice(2)].map(quotedForShell).join(" ");
  throw new UsageError(
    `Root does not change ${directory}, because ${decisive} ${reason}. Nothing was changed.\n` +
      `Run the command as the node's user: sudo -u ${user} ${command}\n` +
      "If the node itself runs as root, give it a data directory that only root can write to.",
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
