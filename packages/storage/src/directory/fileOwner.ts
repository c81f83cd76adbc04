/**
 * An operator usually restores or rebuilds as root, whereas the node runs as the owner of its directory. The node could
 * not open the files that root has created, because only their owner may access them.
 */
import { lchown, lstat, stat } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { filesIn, ignoreMissing } from "./files.ts";
import { isNodeFile, rebuildRecordName } from "./layout.ts";
import { lockFolderName } from "./lock.ts";
import { archivePrefix, stagingName } from "./staging.ts";

interface FileOwner {
  readonly uid: number;
  readonly gid: number;
}

/**
 * Runs `change`. As root, then gives the node's files to the owner of `directory`. If `change` creates the directory,
 * the owner of its nearest parent counts.
 */
export async function keepingFileOwner<Result>(
  directory: string,
  change: () => Promise<Result>,
): Promise<Result> {
  if (process.geteuid?.() !== 0) return change();
  const created: string[] = [];
  let path = resolve(directory);
  for (; (await stat(path).catch(ignoreMissing)) === undefined; path = dirname(path)) created.push(path);
  const owner = await stat(path);
  if (owner.uid === 0) return change();
  try {
    return await change();
  } finally {
    for (const folder of created) await lchown(folder, owner.uid, owner.gid).catch(ignoreMissing);
    for (const name of (await filesIn(directory)).filter(isWrittenByTools))
      await giveTree(join(directory, name), owner);
  }
}

function isWrittenByTools(name: string): boolean {
  return (
    isNodeFile(name) ||
    name.startsWith(archivePrefix) ||
    [lockFolderName, stagingName, rebuildRecordName].includes(name)
  );
}

/** Follows no symbolic link. */
async function giveTree(path: string, owner: FileOwner): Promise<void> {
  const found = await lstat(path);
  if (found.isDirectory()) for (const name of await filesIn(path)) await giveTree(join(path, name), owner);
  // A second link could belong to a file elsewhere.
  if (found.uid === 0 && (found.isDirectory() || found.nlink === 1)) await lchown(path, owner.uid, owner.gid);
}
