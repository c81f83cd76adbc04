import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { quotedForShell, systemRandom } from "@quorate/base";
import type { LogSummary, OnProgress, RebuildRecord, SnapshotSummary } from "@quorate/node/restore";
import { latestClusterVersion } from "@quorate/protocol";
import { isNodeId } from "@quorate/raft";
import type { Report } from "@quorate/storage";
import { connection } from "../commandSpec.ts";
import { exitCodes, UsageError } from "../errors.ts";
import type { OptionName, ParsedOptions } from "../optionTable.ts";
import { addressIn, minRevisionOption, textOption } from "../optionValues.ts";
import { progressPrinter } from "../progress.ts";
import { print } from "../textTable.ts";
import { connectionOptions, withCluster } from "./connection.ts";
import { refuseRootInForeignDirectory } from "./rootUser.ts";

const connectionOptionNames = connection.filter((name) => name !== "json");

const oneNodeAdvice =
  "Stop all nodes of the old cluster first. Restore the backup on this node only, because the others copy the data from it.";
const addNodesAdvice =
  "Start each other node with an empty directory, an empty state machine and the new cluster's id as joins. " +
  "Then add it with changeMembers().";

export async function runSave([file = ""]: readonly string[], given: ParsedOptions): Promise<void> {
  const directory = textOption(given, "data-dir");
  const { saveDirectory, saveLog, saveStoreSnapshot } = await import("@quorate/node/restore");
  if (directory !== undefined) {
    refuseOptions(given, connectionOptionNames, "save --data-dir DIR");
    requireOneNode(directory);
    const saveFrom = (await isOfApplication(directory)) ? saveLog : saveDirectory;
    printSummary(await saveFrom(directory, file, progressOf(given)), given);
    return;
  }
  const summary = await withCluster(connectionOptions(given), async (cluster) =>
    saveStoreSnapshot(await cluster.snapshot(), file, progressOf(given)),
  );
  printSummary(summary, given);
}

export async function runInspect([file = ""]: readonly string[], given: ParsedOptions): Promise<void> {
  const { inspectLog, inspectSnapshot } = await import("@quorate/node/restore");
  const { inspectSnapshotFile } = await import("@quorate/storage");
  const found = await inspectSnapshotFile(file);
  printSummary(
    await (found.membership.isApplication ? inspectLog(file, found) : inspectSnapshot(file, found)),
    given,
  );
}

export async function runRestore([file = ""]: readonly string[], given: ParsedOptions): Promise<void> {
  const usage = "restore FILE --data-dir DIR --id ID --listen ADDRESS";
  const dataDir = requiredOption(given, "data-dir", usage);
  const nodeId = requiredOption(given, "id", usage);
  const address = listenAddress(requiredOption(given, "listen", usage));
  if (!isNodeId(nodeId)) throw new UsageError(`--id must be a valid node ID, but is "${nodeId}".`);
  refuseRootInForeignDirectory(dataDir);
  const skipGracePeriod = given["skip-grace-period"] === true;
  const { formatNewCluster, restoreLog, restoreSnapshot } = await import("@quorate/node/restore");
  const { inspectSnapshotFile } = await import("@quorate/storage");
  const minRevision = minRevisionOption(given);
  const onProgress = progressOf(given);
  const found = await inspectSnapshotFile(file);
  if (found.membership.isApplication) {
    refuseStoreOptions(given, file);
    const cluster = await restoreLog(file, found, { directory: dataDir, nodeId, address, onProgress });
    return print(given, cluster, [
      `Restored to ${dataDir} as the first member of a new cluster, ${cluster.clusterId}, with entries up to ${cluster.lastIncluded.index}.`,
      oneNodeAdvice,
      "If the state machine has files from the old cluster, move them away, because they may be newer than the backup.",
      `Call startNode() with this dataDir, the id ${nodeId}, and ${address} as its address in peers.`,
      addNodesAdvice,
    ]);
  }
  const cluster = await restoreSnapshot(file, found, {
    dataDir,
    nodeId,
    address,
    skipGracePeriod,
    minRevision,
    onProgress,
  });
  return print(given, cluster, [
    `Restored to ${dataDir} as the first member of a new cluster, ${cluster.clusterId}.`,
    ...formatNewCluster(cluster),
    oneNodeAdvice,
    `Start the node:  quorate node --id ${nodeId} --listen ${quotedForShell(address)} --data-dir ${quotedForShell(dataDir)}`,
    "Add the node's usual options, such as its credentials and the --peers list of all nodes.",
    `Then start any other nodes with empty directories and the same --peers. Without autopilot, use --seeds ${quotedForShell(address)}.`,
  ]);
}

async function isOfApplication(directory: string): Promise<boolean> {
  const { isApplicationDirectory } = await import("@quorate/storage/internal");
  return isApplicationDirectory(directory);
}

function refuseStoreOptions(given: ParsedOptions, path: string): void {
  const wrong = (["skip-grace-period", "min-revision"] as const).find((name) => given[name] !== undefined);
  if (wrong !== undefined) {
    throw new UsageError(`--${wrong} does not apply, because ${path} holds data of quorate/raft.`);
  }
}

function progressOf(given: ParsedOptions): OnProgress | undefined {
  if (given.json) return undefined;
  const print = progressPrinter();
  return (step, bytes, totalBytes) => {
    const percent = totalBytes === undefined ? "" : ` (${Math.floor((100 * bytes) / totalBytes)}%)`;
    print(step, `${(bytes / 2 ** 20).toFixed(1)} MiB${percent}`);
  };
}

function printSummary(summary: SnapshotSummary | LogSummary, given: ParsedOptions): void {
  const { path, bytes, checksum } = summary;
  print(given, summary, [
    `${path}: verified, ${bytes} bytes, checksum ${checksum.toString(16).padStart(8, "0")}`,
    ...("commands" in summary ? logLines(summary) : storeLines(summary)),
  ]);
}

function storeLines(summary: SnapshotSummary): readonly string[] {
  const { clusterId, index, term, revision, pairs, sessions, leases, members } = summary;
  return [
    `  cluster ${clusterId}, members ${members.join(", ")}, version ${summary.version}`,
    `  up to entry ${index} of term ${term}, revision ${revision}, digest ${summary.digest}`,
    `  ${pairs} keys, ${sessions} sessions, ${leases} leases, ${summary.messages} messages`,
  ];
}

function logLines({
  clusterId,
  members,
  index,
  term,
  snapshotIndex,
  commands,
}: LogSummary): readonly string[] {
  return [
    `  cluster ${clusterId} of quorate/raft, members ${members.join(", ")}`,
    `  up to entry ${index} of term ${term}`,
    snapshotIndex === 0
      ? `  no snapshot, ${commands} commands`
      : `  a snapshot at entry ${snapshotIndex}, ${commands} later commands`,
  ];
}

function requiredOption(given: ParsedOptions, name: OptionName, usage: string): string {
  const value = textOption(given, name);
  if (value === undefined) throw new UsageError(`--${name} is missing. Usage: quorate snapshot ${usage}.`);
  return value;
}

/** A bare `host:port` gets the scheme that `quorate node` would give it in this environment. */
function listenAddress(text: string): string {
  return addressIn(text, "--listen", process.env.QUORATE_TLS_CERT !== undefined);
}

function refuseOptions(given: ParsedOptions, names: readonly OptionName[], action: string): void {
  const wrong = names.find((name) => given[name] !== undefined);
  if (wrong !== undefined) throw new UsageError(`quorate snapshot ${action} does not take --${wrong}.`);
}

export async function runRebuild([directory = ""]: readonly string[], given: ParsedOptions): Promise<void> {
  const listen = textOption(given, "listen");
  const address = listen === undefined ? undefined : listenAddress(listen);
  requireOneNode(directory);
  refuseRootInForeignDirectory(directory);
  const isApplication = await isOfApplication(directory);
  if (isApplication) refuseStoreOptions(given, directory);
  if (given["dismiss-rollback"]) return dismissRollback(directory, isApplication, given);
  const {
    formatRebuildRisks,
    formatNewCluster,
    readDirectoryStore,
    rebuildDirectory,
    rebuildLog,
    storedAddress,
  } = await import("@quorate/node/restore");
  const { withDirectoryLog } = await import("@quorate/storage/internal");
  const found = await (isApplication
    ? withDirectoryLog(directory, async (log) => log)
    : readDirectoryStore(directory));
  const { nodeId } = found.identity;
  const confirmed = textOption(given, "confirm");
  const lacksAddress = (address ?? storedAddress(found)) === undefined;
  if (confirmed !== nodeId || lacksAddress) {
    const given = confirmed === undefined || confirmed === nodeId ? "" : `, not "${confirmed}"`;
    const listening = lacksAddress ? "ADDRESS" : address;
    const path = directory.startsWith("-") ? `./${directory}` : directory;
    const words = [path, "--confirm", nodeId, ...(listening ? ["--listen", listening] : [])];
    throw new UsageError(
      [
        `${directory} holds the data of node ${nodeId}${given}. Nothing was changed.`,
        ...formatRebuildRisks(found),
        "Continue only if the cluster has permanently lost its majority. To make this node the only member of a new " +
          `cluster, run: quorate rebuild ${words.map(quotedForShell).join(" ")}`,
      ].join("\n"),
    );
  }
  const skipGracePeriod = given["skip-grace-period"] === true;
  const options = { now: new Date(), skipGracePeriod, minRevision: minRevisionOption(given), address };
  const { record, cluster } = isApplication
    ? { record: await rebuildLog(found, options), cluster: undefined }
    : await rebuildDirectory(found, options);
  return print(given, record, [
    `Node ${nodeId} is the only member of a new cluster, ${record.to.clusterId}, with entries up to ${record.from.index}.`,
    ...record.from.damage,
    ...(cluster === undefined ? [machineAdvice(record.from)] : formatNewCluster(cluster)),
    `The old directory is kept as ${record.from.directory}. See rebuilt.json for details.`,
    `Start the node as before. ${isApplication ? addNodesAdvice : "Then start the other nodes with empty directories and the same peers. Without autopilot, use --seeds."}`,
  ]);
}

function machineAdvice({ index, recoveryTargetIndex }: RebuildRecord["from"]): string {
  const unchanged = "The state machine's own files were not changed.";
  if ((recoveryTargetIndex ?? 0) <= index) return unchanged;
  return `${unchanged} If they include entries that the log has lost, the node does not run until you move them away.`;
}

async function dismissRollback(
  directory: string,
  isApplication: boolean,
  given: ParsedOptions,
): Promise<void> {
  const { inspectDirectory, openDirectory } = await import("@quorate/storage");
  const { identity, startupOutcome, verdict } = await inspectDirectory(directory, latestClusterVersion);
  if (startupOutcome === "refused") throw new UsageError(verdict);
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
  const log = await openDirectory(directory, { nodeId, random: systemRandom(), isApplication });
  await log.setRollbackReport(undefined).finally(() => log.close());
  print(given, { nodeId }, ["Dismissed the report. Start the node as before."]);
}

export async function runDoctor(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [dir = ""] = positionals;
  const directories = nodeDirectories(dir);
  const { inspectDirectory } = await import("@quorate/storage");
  const reports: Report[] = [];
  for (const directory of directories) reports.push(await inspectDirectory(directory, latestClusterVersion));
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
  const slots = sequence.slots?.map((slot) => slot ?? "damaged") ?? ["none"];
  const noCluster =
    bootCount === undefined && report.startupOutcome !== "new" ? "unknown cluster" : "no cluster yet";
  const lines = [
    `${who}, ${clusterId === undefined ? noCluster : `cluster ${clusterId}`}`,
    `boot count ${bootCount ?? "unknown"}, term ${term ?? "unknown"}, vote ${vote ?? "none"}`,
    `last write: ${sequence.database ?? "none"} in the database, ${slots.join(" and ")} in the superblock`,
  ];
  if (sequence.journal.length > 0) lines.push(`last write in the journal: ${Math.max(...sequence.journal)}`);
  if (pid !== undefined) lines.push(`open in process ${pid}`);
  if (log) {
    const { firstIndex, lastIndex, verifiedTo, verifiedTerm } = log;
    const entries = firstIndex > lastIndex ? "no entries" : `entries ${firstIndex} to ${lastIndex}`;
    lines.push(`log: ${entries}, verified to ${verifiedTo} (term ${verifiedTerm})`);
  }
  for (const { index, bytes, intact } of report.snapshots) {
    lines.push(`snapshot: entry ${index}, ${bytes} bytes, ${intact ? "intact" : "DAMAGED"}`);
  }
  if (recoveryTarget) {
    lines.push(`recovery target: entry ${recoveryTarget.lastIndex} (term ${recoveryTarget.lastTerm})`);
  }
  lines.push(`free space: ${(report.freeBytes / 2 ** 20).toFixed(1)} MiB`);
  lines.push(...report.findings.map((finding) => `- ${finding}`), report.verdict);
  return [directory, ...lines.map((line) => `  ${line}`)];
}
