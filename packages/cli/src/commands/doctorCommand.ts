import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Report } from "@quorate/storage";
import type { ParsedOptions } from "../arguments.ts";
import { exitCodes } from "../exitCodes.ts";
import { UsageError } from "../usageError.ts";

export async function runDoctor(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [dir = ""] = positionals;
  const directories = nodeDirectories(dir);
  const { inspectDirectory } = await import("@quorate/storage");
  const reports: Report[] = [];
  for (const directory of directories) reports.push(await inspectDirectory(directory));
  const lines = reports.flatMap((report) => (options.json ? [JSON.stringify(report)] : reportLines(report)));
  process.stdout.write(`${lines.join("\n")}\n`);
  return reports.every(isHealthy) ? exitCodes.done : exitCodes.failed;
}

/** Returns `dir` if it is a node directory, or else the node directories inside it. */
export function nodeDirectories(dir: string): readonly string[] {
  if (!statSync(dir, { throwIfNoEntry: false })?.isDirectory()) {
    throw new UsageError(`${dir} is not a directory. Specify the data directory of a node or cluster.`);
  }
  if (isNodeDirectory(dir)) return [dir];
  const within = readdirSync(dir, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && isNodeDirectory(join(dir, entry.name)))
    .map((entry) => join(dir, entry.name))
    .sort();
  if (within.length > 0) return within;
  throw new UsageError(`No node data found in ${dir} or its subdirectories.`);
}

/** Rejects a cluster directory and lists its nodes. Other problems are reported when the directory is opened. */
export function requireOneNode(dir: string): void {
  if (!statSync(dir, { throwIfNoEntry: false })?.isDirectory() || isNodeDirectory(dir)) return;
  const within = readdirSync(dir).filter((name) => isNodeDirectory(join(dir, name)));
  if (within.length === 0) return;
  const names = within.sort().map((name) => join(dir, name));
  throw new UsageError(`${dir} is not a node directory. Specify one of: ${names.join(", ")}.`);
}

function isNodeDirectory(dir: string): boolean {
  return ["identity.json", "superblock", "log", ".staging", ".staged", ".installing"].some((name) =>
    existsSync(join(dir, name)),
  );
}

/** Leftovers from a crash count as healthy, because the node still starts as a full member. */
export function isHealthy({ startupOutcome, log, snapshots }: Report): boolean {
  const isWhole = log?.fault === undefined && snapshots.every(({ intact }) => intact);
  return ["voter", "uninitialized", "new"].includes(startupOutcome) && isWhole;
}

export function reportLines(report: Report): readonly string[] {
  const { directory, pid, identity, clusterId, bootCount, sequence, term, vote, recoveryTarget, log } =
    report;
  const who = identity ? `node ${identity.nodeId}, incarnation ${identity.incarnation}` : "unknown node";
  const slots = (sequence.slots ?? [undefined, undefined]).map((slot) => slot ?? "damaged");
  const lines = [
    `${who}, ${clusterId === undefined ? "no cluster yet" : `cluster ${clusterId}`}`,
    `boot count ${bootCount ?? "unknown"}, term ${term ?? "unknown"}, vote ${vote ?? "none"}`,
    `last write: ${sequence.database ?? "damaged"} in the database, ${slots.join(" and ")} in the superblock`,
  ];
  if (pid !== undefined) lines.push(`open in process ${pid}`);
  if (log) {
    const { firstIndex, lastIndex, verifiedTo, verifiedTerm } = log;
    lines.push(
      `log: entries ${firstIndex} to ${lastIndex}, verified to ${verifiedTo} (term ${verifiedTerm})`,
    );
  }
  for (const { index, bytes, intact } of report.snapshots) {
    lines.push(`snapshot: entry ${index}, ${bytes} bytes, ${intact ? "intact" : "DAMAGED"}`);
  }
  if (recoveryTarget)
    lines.push(`recovery target: entry ${recoveryTarget.lastIndex} (term ${recoveryTarget.lastTerm})`);
  lines.push(...report.findings.map((finding) => `- ${finding}`), report.verdict);
  return [directory, ...lines.map((line) => `  ${line}`)];
}
