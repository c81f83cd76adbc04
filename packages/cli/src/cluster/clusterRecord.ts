/**
 * `cluster.json` records the node count before the first node starts. A later run with a different count is
 * rejected, because it would bootstrap part of a second cluster.
 */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CommandFailure, exitCodes } from "../exitCodes.ts";
import { UsageError } from "../usageError.ts";
import { defaultNodeCount, type NodeCount, nodeNames } from "./clusterOptions.ts";

const formatVersion = 1;

/**
 * Returns the node count, creating the directory and record if needed. Throws if existing data has another
 * count.
 */
export function resolveNodeCount(dataDir: string, requested: NodeCount | undefined): NodeCount {
  mkdirSync(dataDir, { recursive: true });
  const recorded = readRecord(dataDir);
  const existing = recorded ?? countNodeDirectories(dataDir);
  if (existing !== undefined && requested !== undefined && requested !== existing) {
    throw new UsageError(
      `${dataDir} holds the data of ${existing} ${existing === 1 ? "node" : "nodes"}, but --nodes is ${requested}. ` +
        `Run it with --nodes ${existing}, or give another --data-dir.`,
    );
  }
  const count = existing ?? requested ?? defaultNodeCount;
  if (count !== 1 && count !== 3 && count !== 5) {
    throw new UsageError(`${dataDir} holds the data of ${count} nodes; quorate cluster runs 1, 3 or 5.`);
  }
  if (recorded === undefined) writeRecord(dataDir, count);
  return count;
}

/** Returns undefined if the record does not exist. */
export function readRecord(dataDir: string): number | undefined {
  const path = join(dataDir, "cluster.json");
  let content: string;
  try {
    content = readFileSync(path, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw new CommandFailure(exitCodes.failed, `Cannot read ${path}: ${(error as Error).message}.`);
  }
  const record = parseRecord(content);
  if (record?.formatVersion === formatVersion && Number.isSafeInteger(record.nodes))
    return Number(record.nodes);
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

/** Recovers the node count if the record was lost. */
function countNodeDirectories(dataDir: string): number | undefined {
  const count = nodeNames.filter((name) => existsSync(join(dataDir, name))).length;
  return count === 0 ? undefined : count;
}

function writeRecord(dataDir: string, nodes: NodeCount): void {
  const path = join(dataDir, "cluster.json");
  const draft = `${path}.${process.pid}`;
  writeFileSync(draft, `${JSON.stringify({ formatVersion, nodes })}\n`, { flush: true });
  renameSync(draft, path);
}
