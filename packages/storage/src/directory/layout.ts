/**
 * The contents of a data directory:
 *
 *   identity.json   the node id and incarnation in readable form, and the cluster version if it is above 1
 *   superblock      two slots with copies of the latest state records, followed by the journal
 *   log/            LevelDB
 *   snapshots/      the last two snapshots; created with the first snapshot
 *   .quorate-lock/  an empty LevelDB database, whose lock excludes other containers
 *   lock            the id of the owning process, used only in messages
 *   .gitignore      hides these files from Git
 */

import { dirname, join } from "node:path";
import { isRecord, QuorateError, type RequiredVersion, unsupportedVersion } from "@quorate/base";
import { type Identity, isIncarnation, isNodeId } from "@quorate/raft";
import { newerFormat } from "../formats.ts";
import { isSnapshotName } from "../snapshots/format.ts";
import { parseJson } from "../stateRecord.ts";
import { filesIn, readIfPresent, writeDurably } from "./files.ts";

export interface Layout {
  readonly directory: string;
  readonly identity: string;
  readonly superblock: string;
  readonly log: string;
  readonly snapshots: string;
  readonly lock: string;
}

export function layoutOf(directory: string): Layout {
  return {
    directory,
    identity: join(directory, "identity.json"),
    superblock: join(directory, "superblock"),
    log: join(directory, "log"),
    snapshots: join(directory, "snapshots"),
    lock: join(directory, "lock"),
  };
}

/** The file in the data directory that records a rebuild. A node does not read it. */
export const rebuildRecordName = "rebuilt.json";

/** All that a node, a restore or a rebuild creates in a data directory, as patterns of a `.gitignore`. */
export const gitPatterns: readonly string[] = [
  "identity.json",
  "superblock",
  "log/",
  "snapshots/",
  "lock",
  ".quorate-lock/",
  ".lifeline*",
  rebuildRecordName,
  "before-rebuild-*/",
  "before-rejoin-*/",
  "before-repair/",
  ".staging/",
  ".staged/",
  ".installing/",
  "*.[0-9]*.tmp",
];

/** Returns true if `name` is part of the layout. An application may keep files with other names in the directory. */
export function isNodeFile(name: string): boolean {
  return Object.values(layoutOf("")).includes(name);
}

/** Returns true if no node has run in the directory. A node creates its superblock before all its other data. */
export async function isNew({ directory, identity, superblock, log, snapshots }: Layout): Promise<boolean> {
  const paths = (await filesIn(directory)).map((name) => join(directory, name));
  if (paths.includes(superblock) || paths.includes(identity)) return false;
  return (await filesIn(log)).length === 0 && !(await filesIn(snapshots)).some(isSnapshotName);
}

/** The format version of the identity file. Database records have their own version. */
const identityFormat = 1;

/**
 * Reads the identity file. Returns undefined if the file is missing or malformed. Throws if its format is unsupported,
 * or if the data needs a cluster version above `supported`.
 *
 * A node reads this file before the superblock and the database, so that it can reject another node's directory before
 * changing anything. The superblock holds the authoritative identity, and is used to rewrite a corrupt or missing
 * identity file.
 */
export async function readIdentity(
  path: string,
  supported: number = Infinity,
  read: typeof readIfPresent = readIfPresent,
): Promise<Identity | undefined> {
  const content = await read(path);
  if (content === undefined) return undefined;
  const value = parseJson(content.toString("utf8"));
  if (typeof value !== "object" || value === null) return undefined;
  const { format, nodeId, incarnation, version, release } = value as Readonly<Record<string, unknown>>;
  if (typeof version === "number" && version > supported) {
    const reason = unsupportedVersion({ version, release: String(release) }, supported);
    throw new QuorateError("UNSUPPORTED_VERSION", `${dirname(path)}: ${reason} Nothing was changed.`);
  }
  if (typeof format === "number" && format > identityFormat) throw newerFormat(format, identityFormat);
  if (typeof nodeId !== "string" || !isNodeId(nodeId)) return undefined;
  if (typeof incarnation !== "string" || !isIncarnation(incarnation)) return undefined;
  return { nodeId, incarnation };
}

export async function writeIdentity(
  path: string,
  { nodeId, incarnation }: Identity,
  required?: RequiredVersion,
): Promise<void> {
  const text = JSON.stringify({ format: identityFormat, nodeId, incarnation, ...required }, undefined, 2);
  await writeDurably(path, Buffer.from(`${text}\n`));
}

/** Adds `required` to the identity file. Never lowers the version, although a replayed log repeats earlier versions. */
export async function recordVersion(
  path: string,
  identity: Identity,
  required: RequiredVersion,
): Promise<void> {
  const recorded = parseJson(String(await readIfPresent(path)));
  const version = isRecord(recorded) ? recorded.version : undefined;
  if (required.version > Number(version ?? 1)) await writeIdentity(path, identity, required);
}
