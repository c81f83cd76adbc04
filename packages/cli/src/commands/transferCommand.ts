import type { TransferResult } from "@quorate/client";
import type { ParsedOptions } from "../arguments.ts";
import { CommandFailure, exitCodeOf, exitCodes, quorateError } from "../exitCodes.ts";
import { connectionOptions, withCluster } from "./clusterConnection.ts";

export async function runTransfer(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [target] = positionals;
  const { leader, term } = await transfer(target, options);
  const text = options.json ? JSON.stringify({ leader, term }) : `${leader} leads in term ${term}`;
  process.stdout.write(`${text}\n`);
  return exitCodes.done;
}

async function transfer(target: string | undefined, options: ParsedOptions): Promise<TransferResult> {
  try {
    return await withCluster(connectionOptions(options), (cluster) =>
      cluster.transferLeadership(target === undefined ? {} : { target }),
    );
  } catch (error) {
    const fields = quorateError(error);
    if (fields?.outcome !== "unknown") throw error;
    // Replace the general advice for an unknown outcome.
    throw new CommandFailure(
      exitCodeOf(error),
      `${fields.message} Run "quorate status" to see the current leader.`,
    );
  }
}
