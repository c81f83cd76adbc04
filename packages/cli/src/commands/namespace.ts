/** `quorate namespace` measures and deletes the data of a namespace. */
import { exitCodes } from "../errors.ts";
import type { ParsedOptions } from "../program.ts";
import { connectionOptions, withFencedCluster } from "./connection.ts";

export async function runNamespace(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [action, prefix = ""] = positionals;
  const bytes = await withFencedCluster(connectionOptions(options), async (cluster) => {
    const namespace = cluster.namespace(prefix);
    const used = await namespace.usage();
    if (action === "remove") await namespace.remove();
    return used;
  });
  process.stdout.write(`${options.json ? JSON.stringify({ bytes }) : bytes}\n`);
  return exitCodes.done;
}
