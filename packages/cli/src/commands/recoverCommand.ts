import type { ParsedOptions } from "../arguments.ts";
import { exitCodes } from "../exitCodes.ts";
import { checkAddress, minRevisionOption, textOption } from "../optionValues.ts";
import { UsageError } from "../usageError.ts";
import { requireOneNode } from "./doctorCommand.ts";

export async function runRecover(positionals: readonly string[], given: ParsedOptions): Promise<number> {
  const [directory = ""] = positionals;
  requireOneNode(directory);
  const listen = textOption(given, "listen");
  const address = listen === undefined ? undefined : checkAddress(listen, "--listen");
  const { formatRecoveryRisks, formatNewCluster, readDirectoryStore, recoverDirectory } = await import(
    "@quorate/kv/recovery"
  );
  const found = await readDirectoryStore(directory);
  const { nodeId } = found.identity;
  const confirmed = textOption(given, "confirm");
  if (confirmed !== nodeId) {
    const given = confirmed === undefined ? "" : `, not "${confirmed}"`;
    throw new UsageError(
      [
        `${directory} holds the data of node ${nodeId}${given}. Nothing was changed.`,
        ...formatRecoveryRisks(found),
        "Continue only if a majority of the members is permanently lost. To make this node the only member of a new " +
          `cluster, run: quorate recover ${directory} --confirm ${nodeId}`,
      ].join("\n"),
    );
  }
  const skipGracePeriod = given["skip-grace-period"] === true;
  const options = {
    now: new Date(),
    skipGracePeriod,
    minRevision: minRevisionOption(given),
    ...(address === undefined ? {} : { address }),
  };
  const { record, cluster } = await recoverDirectory(directory, options);
  if (given.json) process.stdout.write(`${JSON.stringify(record)}\n`);
  else {
    const lines = [
      `Node ${nodeId} is the only member of a new cluster, ${cluster.clusterId}, with entries up to ${record.from.index}.`,
      ...formatNewCluster(cluster),
      `The old directory is kept as ${record.from.directory}. See recovered.json for details.`,
      "Start the node as before. Add the others again with empty directories: quorate node --join …",
    ];
    process.stdout.write(`${lines.join("\n")}\n`);
  }
  return exitCodes.done;
}
