import type { ParsedOptions } from "../arguments.ts";
import { CommandFailure, exitCodes } from "../exitCodes.ts";
import { textOption } from "../optionValues.ts";
import { UsageError } from "../usageError.ts";
import { connectionOptions, withCluster } from "./clusterConnection.ts";
import { writeCondition } from "./putCommand.ts";

export async function runDelete(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [key = ""] = positionals;
  const prefix = textOption(options, "prefix");
  if ((prefix === undefined) === (positionals.length === 0))
    throw new UsageError("Specify either KEY or --prefix PREFIX.");
  if (prefix !== undefined && options["if-revision"])
    throw new UsageError("--if-revision cannot be used with --prefix.");
  const condition = writeCondition(options);
  const result = await withCluster(connectionOptions(options), async (cluster) =>
    prefix !== undefined ? cluster.kv.deleteRange({ prefix }) : cluster.kv.delete(key, condition),
  );
  const { revision, deleted } = result;
  if (options.json) process.stdout.write(`${JSON.stringify({ revision, deleted })}\n`);
  if (deleted === false) {
    throw new CommandFailure(exitCodes.notFound, `Key ${JSON.stringify(key)} not found.`, "KEY_NOT_FOUND");
  }
  if (!options.json) process.stdout.write(`${revision}\n`);
  return exitCodes.done;
}
