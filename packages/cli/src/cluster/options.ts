import { resolve } from "node:path";
import { UsageError } from "../errors.ts";
import { logLevels } from "../node/logger.ts";
import type { ParsedOptions } from "../optionTable.ts";
import { choiceOption, integerOption, minRevisionOption, textOption } from "../optionValues.ts";
import type { NodeSpec } from "./nodeProcess.ts";

export type NodeCount = 1 | 3 | 5;

export interface ClusterData {
  readonly count: NodeCount;
  /** The ids of the nodes that already belong to a cluster. */
  readonly members: readonly string[];
}

export interface ClusterOptions {
  /** The number of nodes. Defaults to the size of the existing cluster, or to 3 for a new cluster. */
  readonly nodes: NodeCount | undefined;
  readonly basePort: number;
  readonly etcdBasePort: number | undefined;
  /** The absolute path of the data directory, or undefined to use a temporary directory. */
  readonly dataDir: string | undefined;
  readonly minRevision: number | undefined;
  readonly json: boolean;
  readonly logLevel: string;
}

export const defaultBasePort = 7101;
export const defaultNodeCount: NodeCount = 3;
const defaultDataDir = "quorate-data";

/** Node IDs in port order. */
export const nodeNames: readonly string[] = ["a", "b", "c", "d", "e"];

export function clusterOptions(given: ParsedOptions): ClusterOptions {
  const dataDir = textOption(given, "data-dir");
  if (given.ephemeral && dataDir !== undefined) {
    throw new UsageError("--ephemeral cannot be used with --data-dir.");
  }
  return Object.freeze({
    nodes: choiceOption(given, "nodes", [1, 3, 5]),
    basePort: integerOption(given, "base-port", { from: 1, to: 65_535 - 4 }) ?? defaultBasePort,
    etcdBasePort: integerOption(given, "etcd-base-port", { from: 1, to: 65_535 - 4 }),
    dataDir: given.ephemeral ? undefined : resolve(dataDir ?? defaultDataDir),
    minRevision: minRevisionOption(given),
    json: given.json === true,
    logLevel: choiceOption(given, "log-level", logLevels) ?? "warn",
  });
}

/** Builds the command line of each node. */
export function nodeSpecs(
  { count, members }: ClusterData,
  basePort: number,
  dataDir: string,
  logLevel: string,
  minRevision?: number,
  etcdBasePort?: number,
): readonly NodeSpec[] {
  if (etcdBasePort !== undefined && Math.abs(etcdBasePort - basePort) < count) {
    throw new UsageError(`--etcd-base-port and --base-port must be at least ${count} apart.`);
  }
  const ids = nodeNames.slice(0, count);
  const endpointOf = (index: number): string => `ws://127.0.0.1:${basePort + index}`;
  const peers = ids.map((id, index) => `${id}=${endpointOf(index)}`).join(",");
  const seeds = members.map((id) => endpointOf(ids.indexOf(id))).join(",");
  return ids.map((id, index) => {
    const endpoint = endpointOf(index);
    // After a restore, a rebuild or the loss of a directory, a node without data joins the others.
    const joins = members.length > 0 && !members.includes(id);
    const others = joins ? ["--seeds", seeds] : ["--peers", peers];
    const flags = ["--id", id, "--listen", endpoint, ...others, "--data-dir", resolve(dataDir, id)];
    // The supervisor expects a fixed set of voters.
    flags.push("--no-autopilot");
    if (minRevision !== undefined) flags.push("--min-revision", String(minRevision));
    if (etcdBasePort !== undefined) flags.push("--etcd-listen", `http://127.0.0.1:${etcdBasePort + index}`);
    return { id, endpoint, args: ["node", ...flags, "--log-level", logLevel] };
  });
}
