/**
 * `cluster.json` records the node count before the first node starts. A later run with a different count is
 * rejected, because its nodes would have a different list of peers and could start to form a second cluster.
 */

import {
  constants,
  copyFileSync,
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { errorCode, errorText, quotedForShell } from "@quorate/base";
import { assertNoBackupIn, clusterIdIn, hideFromGit } from "@quorate/storage/internal";
import { CommandFailure, exitCodes, UsageError } from "../errors.ts";
import { type ClusterData, defaultNodeCount, type NodeCount, nodeNames } from "./options.ts";

const formatVersion = 1;

/**
 * Creates the directory and `cluster.json` if they do not exist. Throws if `requested` is given and differs from the
 * node count of the existing data, or if a new cluster would start beside other data.
 */
export async function resolveClusterData(
  dataDir: string,
  requested: NodeCount | undefined,
): Promise<ClusterData> {
  mkdirSync(dataDir, { recursive: true });
  const recorded = readRecord(dataDir);
  const count = nodeCount(dataDir, recorded ?? countNodeDirectories(dataDir), requested);
  const members = await membersIn(dataDir, nodeNames.slice(0, count));
  if (recorded === undefined) writeRecord(dataDir, count);
  // The directory of each node has its own `.gitignore`.
  await hideFromGit(dataDir, ["cluster.json*", "supervisor.lock*"]);
  return { count, members };
}

function nodeCount(
  dataDir: string,
  existing: number | undefined,
  requested: NodeCount | undefined,
): NodeCount {
  if (existing !== undefined && requested !== undefined && requested !== existing) {
    throw new UsageError(
      `${dataDir} holds the data of ${existing} ${existing === 1 ? "node" : "nodes"}, but --nodes is ${requested}. ` +
        `Run the cluster with --nodes ${existing}, or use a different --data-dir.`,
    );
  }
  const count = existing ?? requested ?? defaultNodeCount;
  if (count === 1 || count === 3 || count === 5) return count;
  throw new UsageError(`${dataDir} holds the data of ${count} nodes; quorate cluster runs 1, 3 or 5.`);
}

/** Returns those of `ids` that belong to a cluster. Throws unless the nodes would serve the data that is there. */
async function membersIn(dataDir: string, ids: readonly string[]): Promise<readonly string[]> {
  const names = readdirSync(dataDir).sort();
  const found = new Map<string, string | undefined>();
  for (const name of [".", ...names].filter((one) => existsSync(join(dataDir, one, "superblock")))) {
    // The node itself reports a directory that cannot be read.
    const clusterId = await clusterIdIn(join(dataDir, name)).catch(() => undefined);
    if (clusterId !== null) found.set(name, clusterId);
  }
  const members = ids.filter((id) => found.has(id));
  const restoring = `To restore a backup, move ${dataDir} away, and use --id a and --data-dir ${quotedForShell(join(dataDir, "a"))}.`;
  const [unused] = found.keys();
  if (unused === "." || (unused !== undefined && members.length === 0)) {
    throw new UsageError(
      `${join(dataDir, unused)} holds the data of a node, which this cluster would not use. Its nodes are ` +
        `${ids.join(", ")}, and each has a subdirectory. ${restoring}`,
    );
  }
  if (new Set(members.flatMap((id) => found.get(id) ?? [])).size > 1) {
    throw new UsageError(
      `The nodes in ${dataDir} belong to different clusters. After a restore or rebuild, keep the subdirectory of that ` +
        "one node, and move the others away.",
    );
  }
  if (members.length === 0) await assertNoBackupIn(dataDir);
  return members;
}

/** Returns the node count in `cluster.json`, or undefined if the file does not exist. */
function readRecord(dataDir: string): number | undefined {
  const path = join(dataDir, "cluster.json");
  let content: string;
  try {
    content = readFileSync(path, "utf8");
  } catch (error) {
    if (errorCode(error) === "ENOENT") return undefined;
    throw new CommandFailure(exitCodes.failed, `Cannot read ${path}: ${errorText(error)}.`);
  }
  const record = parseRecord(content);
  if (record?.formatVersion === formatVersion && Number.isSafeInteger(record.nodes)) {
    return Number(record.nodes);
  }
  throw new CommandFailure(
    exitCodes.failed,
    `${path} has an unsupported format. ` +
      `Expected {"formatVersion":${formatVersion},"nodes":N}, where N is the number of nodes.`,
  );
}

function parseRecord(content: string): { formatVersion?: unknown; nodes?: unknown } | undefined {
  try {
    const value: unknown = JSON.parse(content);
    return typeof value === "object" && value !== null ? value : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Derives the node count from the node directories, if `cluster.json` was lost. One directory says nothing, because a
 * restore creates only one.
 */
function countNodeDirectories(dataDir: string): number | undefined {
  const found = nodeNames.filter((name) => existsSync(join(dataDir, name)));
  if (found.length <= 1) return undefined;
  return nodeNames.indexOf(found.at(-1)!) < 3 ? 3 : 5;
}

function writeRecord(dataDir: string, nodes: NodeCount): void {
  const path = join(dataDir, "cluster.json");
  const draft = `${path}.${process.pid}`;
  writeFileSync(draft, `${JSON.stringify({ formatVersion, nodes })}\n`, { flush: true });
  renameSync(draft, path);
}

export interface SupervisorLock {
  /** True if the previous supervisor did not exit cleanly. In that case, its nodes may still be shutting down. */
  readonly wasStale: boolean;
  release(): void;
}

interface Holder {
  readonly pid: number;
  /**
   * The start time of the process, which is used to detect PID reuse. Null if the system does not report start times.
   */
  readonly startedAt: string | null;
}

/**
 * `supervisor.lock` allows one supervisor per data directory. The file identifies the process that owns it, so that a
 * stale lock can be detected. This lock only provides an early, clear error. The nodes' own locks protect the data.
 */
export function lockDataDir(dataDir: string): SupervisorLock {
  const path = join(dataDir, "supervisor.lock");
  const draft = `${path}.${process.pid}`;
  const own: Holder = { pid: process.pid, startedAt: startOf(process.pid) };
  writeFileSync(draft, JSON.stringify(own));
  try {
    for (let wasStale = false; ; wasStale = true) {
      if (tryLink(draft, path)) return { wasStale, release: () => rmSync(path, { force: true }) };
      const holder = readHolder(path);
      if (holder !== undefined && isAlive(holder)) throw inUse(dataDir, holder.pid);
      removeStale(path, holder);
    }
  } finally {
    rmSync(draft, { force: true });
  }
}

/** Creates the lock and its content atomically. Returns false if the lock exists. */
function tryLink(draft: string, path: string): boolean {
  try {
    linkOrCopy(draft, path);
    return true;
  } catch (error) {
    if (errorCode(error) === "EEXIST") return false;
    throw error;
  }
}

/**
 * Creates a hard link. Copies the file if that is not possible, because some file systems do not support hard links.
 */
function linkOrCopy(from: string, to: string): void {
  try {
    linkSync(from, to);
  } catch (error) {
    if (!["EPERM", "ENOTSUP", "ENOSYS"].includes(String(errorCode(error)))) throw error;
    copyFileSync(from, to, constants.COPYFILE_EXCL);
  }
}

/** Removes a stale lock. If another process has just replaced it with a valid lock, the valid lock is put back. */
function removeStale(path: string, stale: Holder | undefined): void {
  const aside = `${path}.stale.${process.pid}`;
  try {
    renameSync(path, aside);
  } catch (error) {
    if (errorCode(error) === "ENOENT") return;
    throw error;
  }
  const moved = readHolder(aside);
  if (moved?.pid !== stale?.pid && moved !== undefined && isAlive(moved)) tryLink(aside, path);
  rmSync(aside, { force: true });
}

function readHolder(path: string): Holder | undefined {
  try {
    const value = JSON.parse(readFileSync(path, "utf8")) as Partial<Holder>;
    if (!Number.isSafeInteger(value.pid) || Number(value.pid) <= 0) return undefined;
    return {
      pid: Number(value.pid),
      startedAt: typeof value.startedAt === "string" ? value.startedAt : null,
    };
  } catch {
    // A missing or malformed lock has no known owner.
    return undefined;
  }
}

function isAlive({ pid, startedAt }: Holder): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    if (errorCode(error) === "ESRCH") return false;
  }
  return startedAt === null || startOf(pid) === startedAt;
}

/** Returns the start time of a process in clock ticks, or null if it is unknown or the process is a zombie. */
function startOf(pid: number): string | null {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    // The name in parentheses can contain any character. After the name, field 0 is the state and field 19 is
    // the start time.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return fields[0] === "Z" ? null : (fields[19] ?? null);
  } catch {
    return null;
  }
}

function inUse(dataDir: string, pid: number): CommandFailure {
  return new CommandFailure(
    exitCodes.failed,
    `Another quorate cluster (process ${pid}) is using ${dataDir}. Stop it, or use a different --data-dir.`,
  );
}
