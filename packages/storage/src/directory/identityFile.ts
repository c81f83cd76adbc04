import { type Identity, isIncarnation, isNodeId } from "@quorate/raft";
import { newerFormat } from "../log/stateRecord.ts";
import { readIfPresent, writeDurably } from "./durableFiles.ts";

/** The format version of the identity file. Database records have their own version. */
const identityFormat = 1;

/**
 * Reads the identity file. Returns undefined if it is missing or malformed. Throws if its format is
 * unsupported.
 *
 * The file is read first, so that a wrong directory is rejected before anything changes. The superblock holds
 * the authoritative copy, from which a corrupt or missing identity file is rewritten.
 */
export async function readIdentity(path: string): Promise<Identity | undefined> {
  const content = await readIfPresent(path);
  if (content === undefined) return undefined;
  let value: unknown;
  try {
    value = JSON.parse(content.toString("utf8"));
  } catch {
    return undefined;
  }
  if (typeof value !== "object" || value === null) return undefined;
  const { format, nodeId, incarnation } = value as Readonly<Record<string, unknown>>;
  if (typeof format === "number" && format > identityFormat) throw newerFormat(format, identityFormat);
  if (typeof nodeId !== "string" || !isNodeId(nodeId)) return undefined;
  if (typeof incarnation !== "string" || !isIncarnation(incarnation)) return undefined;
  return { nodeId, incarnation };
}

export async function writeIdentity(path: string, { nodeId, incarnation }: Identity): Promise<void> {
  const text = JSON.stringify({ format: identityFormat, nodeId, incarnation }, undefined, 2);
  await writeDurably(path, Buffer.from(`${text}\n`));
}
