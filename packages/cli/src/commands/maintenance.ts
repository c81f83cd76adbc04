import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { systemRandom } from "@quorate/base";
import type { OnProgress, SnapshotSummary } from "@quorate/node/restore";
import { machineVersion } from "@quorate/protocol";
import { isNodeId } from "@quorate/raft";
import type { Report } from "@quorate/storage";
import { exitCodes, UsageError } from "../errors.ts";
import type { OptionName } from "../optionTable.ts";
import { checkAddress, minRevisionOption, textOption } from "../optionValues.ts";
import type { ParsedOptions } from "../program.ts";
import { progressPrinter } from "../progress.ts";
import { connectionOptions, withCluster } from "./connection.ts";

const connectionOptionNames: readonly OptionName[] = [
  "endpoints",
  "timeout",
  "secret-file",
  "token-file",
  "tls-ca",
  "tls-cert",
  "tls-key",
];

export async function runSnapshot(positionals: readonly string[], given: ParsedOptions): Promise<number> {
  const [action = "", file = ""] = positionals;
  if (action === "save") return save(file, given);
  return action === "inspect" ? inspect(file, given) : restore(file, given);
}

async function save(file: string, given: ParsedOptions): Promise<number> {
  const directory = textOption(given, "data-dir");
  const { saveDirectory, saveStoreSnapshot } = await import("@quorate/node/restore");
  if (directory !== undefined) {
    refuseOptions(given, connectionOptionNames, "save --data-dir DIR");
    requireOneNode(directory);
    printSummary(await saveDirectory(directory, file, progressOf(given)), given);
    return exitCodes.done;
  }
  const summary = await withCluster(connectionOptions(given), async (cluster) =>
    saveStoreSnapshot(await cluster.snapshot(), file, progressOf(given)),
  );
  printSummary(summary, given);
  return exitCodes.done;
}

async function inspect(file: string, given: ParsedOptions): Promise<number> {
  const { inspectSnapshot } = await import("@quorate/node/restore");
  printSummary(await inspectSnapshot(file), given);
  return exitCodes.done;
}

async function restore(file: string, given: ParsedOptions): Promise<number> {
  const usage = "restore FILE --data-dir DIR --id ID --listen ADDRESS";
  const dataDir = requiredOption(given, "data-dir", usage);
  const nodeId = requiredOption(given, "id", usage);
  const address = checkAddress(requiredOption(given, "listen", usage), "--listen");
  if (!isNodeId(nodeId)) throw new UsageError(`--id must be a valid node ID, but is "${nodeId}".`);
  const skipGracePeriod = given["skip-grace-period"] === true;
  const { formatNewCluster, restoreSnapshot } = await import("@quorate/node/restore");
  const cluster = await restoreSnapshot(file, {
    dataDir,
    nodeId,
    address,
    skipGracePeriod,
    minRevision: minRevisionOption(given),
    onProgress: progressOf(given),
  });
  if (given.json) {
    process.stdout.write(`${JSON.stringify(cluster)}\n`);
    return exitCodes.done;
  }
  const lines = [
    `Restored to ${dataDir} as the first member of a new cluster, ${cluster.clusterId}.`,
    ...formatNewCluster(cluster),
    `Start the node:  quorate node --id ${nodeId} --listen ${address} --data-dir ${dataDir}`,
    "Add the node's usual options, such as its credentials and the --peers list of all nodes.",
    `Then start any other nodes with empty directories and the same --peers. Without autopilot, use --seeds ${address}.`,
  ];
  process.stdout.write(`${lines.join("\n")}\n`);
  return exitCodes.done;
}

function progressOf(given: ParsedOptions): OnProgress | undefined {
  if (given.json) return undefined;
  const print = progressPrinter();
  return (step, bytes, totalBytes) => {
    const percent = totalBytes === undefined ? "" : ` (${Math.floor((100 * bytes) / totalBytes)}%)`;
    print(step, `${(bytes / 2 ** 20).toFixed(1)} MiB${percent}`);
  };
}

function printSummary(summary: SnapshotSummary, given: ParsedOptions): void {
  const lines = given.json ? [JSON.stringify(summary)] : summaryLines(summary);
  process.stdout.write(`${lines.join("\n")}\n`);
}

function summaryLines(summary: SnapshotSummary): readonly string[] {
  const { path, clusterId, index, term, revision, pairs, sessions, leases, bytes, checksum, members } =
    summary;
  return [
    `${path}: verified, ${bytes} bytes, checksum ${checksum.toString(16).padStart(8, "0")}`,
    `  cluster ${clusterId}, members ${members.join(", ")}, version ${summary.version}`,
    `  up to entry ${index} of term ${term}, revision ${revision}, digest ${summary.digest}`,
    `  ${pairs} keys, ${sessions} sessions, ${leases} leases, ${summary.messages} messages`,
  ];
}

function requiredOption(given: ParsedOptions, name: OptionName, usage: string): string {
  const value = textOption(given, name);
  if (value === undefined) throw new UsageError(`--${name} is missing. Usage: quorate snapshot ${usage}.`);
  return value;
}

function refuseOptions(given: ParsedOptions, names: readonly OptionName[], action: string): void {
  const wrong = names.find((name) => given[name] !== undefined);
  if (wrong !== undefined) throw new UsageError(`quorate snapshot ${action} does not take --${wrong}.`);
}

export async function runRebuild(positionals: readonly string[], given: ParsedOptions): Promise<number> {
  const [directory = ""] = positionals;
  requireOneNode(directory);
  if (given["dismiss-rollback"]) return dismissRollback(directory, given);
  const listen = textOption(given, "listen");
  const address = listen === undefined ? undefined : checkAddress(listen, "--listen");
  const { formatRebuildRisks, formatNewCluster, readDirectoryStore, rebuildDirectory } = await import(
    "@quorate/node/restore"
  );
  const found = await readDirectoryStore(directory);
  const { nodeId } = found.identity;
  const confirmed = textOption(given, "confirm");
  if (confirmed !== nodeId) {
    const given = confirmed === undefined ? "" : `, not "${confirmed}"`;
    throw new UsageError(
      [
        `${directory} holds the data of node ${nodeId}${given}. Nothing was changed.`,
        ...formatRebuildRisks(found),
        "Continue only if a majority of the members is permanently lost. To make this node the only member of a new " +
          `cluster, run: quorate rebuild ${directory} --confirm ${nodeId}`,
      ].join("\n"),
    );
  }
  const skipGracePeriod = given["skip-grace-period"] === true;
  const options = { now: new Date(), skipGracePeriod, minRevision: minRevisionOption(given), address };
  const { record, cluster } = await rebuildDirectory(directory, options);
  if (given.json) process.stdout.write(`${JSON.stringify(record)}\n`);
  else {
    const lines = [
      `Node ${nodeId} is the only member of a new cluster, ${cluster.clusterId}, with entries up to ${record.from.index}.`,
      ...formatNewCluster(cluster),
      `The old directory is kept as ${record.from.directory}. See rebuilt.json for details.`,
      "Start the node as before. Add the other nodes again with empty directories: quorate node --seeds …",
    ];
    process.stdout.write(`${lines.join("\n")}\n`);
  }
  return exitCodes.done;
}

async function dismissRollback(directory: string, given: ParsedOptions): Promise<number> {
  const { inspectDirectory, openDirectory } = await import("@quorate/storage");
  const { identity, startupOutcome, verdict } = await inspectDirectory(directory, machineVersion);
  if (identity === undefined || startupOutcome !== "suspended") {
    throw new UsageError(`${directory} has no report of a rollback. Nothing was changed.`);
  }
  const { nodeId } = identity;
  if (given.confirm !== nodeId) {
    throw new UsageError(
      `${verdict} Nothing was changed.\n` +
        "If the report is correct, dismissing it can lose acknowledged writes. " +
        `If the directory was never restored or copied, add --confirm ${nodeId}.`,
    );
  }
  const log = await openDirectory(directory, { nodeId, random: systemRandom() });
  await log.setRollbackReport(undefined).finally(() => log.close());
  process.stdout.write(
    `${given.json ? JSON.stringify({ nodeId }) : "Dismissed the report. Start the node as before."}\n`,
  );
  return exitCodes.done;
}

export async function runDoctor(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [dir = ""] = positionals;
  const directories = nodeDirectories(dir);
  const { inspectDirectory } = await import("@quorate/storage");
  const reports: Report[] = [];
  for (const directory of directories) reports.push(await inspectDirectory(directory, machineVersion));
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

/**
 * Throws if `dir` is the directory of a whole cluster. The error lists the node directories inside `dir`. Other
 * problems are reported when the directory is opened.
 */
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

/**
 * A directory counts as healthy even if it has data left over from a crash, because that data does not prevent the node
 * from starting as a full member.
 */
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
  if (sequence.journal.length > 0) lines.push(`last write in the journal: ${Math.max(...sequence.journal)}`);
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
