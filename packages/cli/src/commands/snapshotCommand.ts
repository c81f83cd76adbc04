import type { SnapshotSummary } from "@quorate/kv/recovery";
import { isNodeId } from "@quorate/raft";
import type { ParsedOptions } from "../arguments.ts";
import type { OptionName } from "../commandTable.ts";
import { exitCodes } from "../exitCodes.ts";
import { checkAddress, minRevisionOption, textOption } from "../optionValues.ts";
import { UsageError } from "../usageError.ts";
import { connectionOptions, withCluster } from "./clusterConnection.ts";
import { requireOneNode } from "./doctorCommand.ts";

const connectionOptionNames: readonly OptionName[] = ["endpoints", "timeout", "secret-file", "tls-ca"];

export async function runSnapshot(positionals: readonly string[], given: ParsedOptions): Promise<number> {
  const [action = "", file = ""] = positionals;
  if (action === "save") return save(file, given);
  return action === "inspect" ? inspect(file, given) : restore(file, given);
}

async function save(file: string, given: ParsedOptions): Promise<number> {
  const directory = textOption(given, "data-dir");
  const { saveDirectory, saveStoreSnapshot } = await import("@quorate/kv/recovery");
  if (directory !== undefined) {
    refuseOptions(given, connectionOptionNames, "save --data-dir DIR");
    requireOneNode(directory);
    printSummary(await saveDirectory(directory, file), given);
    return exitCodes.done;
  }
  const summary = await withCluster(connectionOptions(given), async (cluster) =>
    saveStoreSnapshot(await cluster.snapshot(), file),
  );
  printSummary(summary, given);
  return exitCodes.done;
}

async function inspect(file: string, given: ParsedOptions): Promise<number> {
  const { inspectSnapshot } = await import("@quorate/kv/recovery");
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
  const { formatNewCluster, restoreSnapshot } = await import("@quorate/kv/recovery");
  const cluster = await restoreSnapshot(file, {
    dataDir,
    nodeId,
    address,
    skipGracePeriod,
    minRevision: minRevisionOption(given),
  });
  if (given.json) {
    process.stdout.write(`${JSON.stringify(cluster)}\n`);
    return exitCodes.done;
  }
  const lines = [
    `Restored to ${dataDir} as the first member of a new cluster, ${cluster.clusterId}.`,
    ...formatNewCluster(cluster),
    `Start it:  quorate node --id ${nodeId} --listen ${address} --peers ${nodeId}=${address} --data-dir ${dataDir}`,
    `Add other nodes with empty directories:  quorate node --join ${address} …`,
  ];
  process.stdout.write(`${lines.join("\n")}\n`);
  return exitCodes.done;
}

export function printSummary(summary: SnapshotSummary, given: ParsedOptions): void {
  const lines = given.json ? [JSON.stringify(summary)] : summaryLines(summary);
  process.stdout.write(`${lines.join("\n")}\n`);
}

function summaryLines(summary: SnapshotSummary): readonly string[] {
  const { path, clusterId, index, term, revision, pairs, sessions, leases, bytes, checksum, members } =
    summary;
  return [
    `${path}: verified, ${bytes} bytes, checksum ${checksum.toString(16).padStart(8, "0")}`,
    `  cluster ${clusterId}, members ${members.join(", ")}`,
    `  up to entry ${index} of term ${term}, revision ${revision}`,
    `  ${pairs} keys, ${sessions} sessions, ${leases} leases`,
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
