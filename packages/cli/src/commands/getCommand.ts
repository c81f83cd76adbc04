import { isUtf8 } from "node:buffer";
import type { KeyValue } from "@quorate/client";
import type { ParsedOptions } from "../arguments.ts";
import { CommandFailure, exitCodes } from "../exitCodes.ts";
import { integerOption } from "../optionValues.ts";
import { connectionOptions, withCluster } from "./clusterConnection.ts";

export async function runGet(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [key = ""] = positionals;
  const pair = await withCluster(connectionOptions(options), (cluster) =>
    cluster.kv.get(key, revisionOption(options)),
  );
  if (pair === undefined)
    throw new CommandFailure(exitCodes.notFound, `Key ${JSON.stringify(key)} not found.`, "KEY_NOT_FOUND");
  if (options.json) {
    process.stdout.write(`${JSON.stringify(pairAsJson(pair))}\n`);
  } else {
    process.stdout.write(pair.bytes);
    if (process.stdout.isTTY) process.stdout.write("\n");
  }
  return exitCodes.done;
}

export function revisionOption(options: ParsedOptions): { readonly revision?: number } {
  const revision = integerOption(options, "revision", { from: 1, to: Number.MAX_SAFE_INTEGER });
  return revision === undefined ? {} : { revision };
}

/** The value is base64-encoded if `format` is "bytes". */
export function pairAsJson(pair: KeyValue): object {
  const { format, createRevision, modRevision, version } = pair;
  const value = format === "bytes" ? Buffer.from(pair.bytes).toString("base64") : pair.value;
  return { ...keyAsJson(pair), value, format, createRevision, modRevision, version };
}

/** Adds `keyBase64` if the key is not valid UTF-8, because `key` then contains replacement characters. */
export function keyAsJson({ key, keyBytes }: Pick<KeyValue, "key" | "keyBytes">): object {
  return isUtf8(keyBytes) ? { key } : { key, keyBase64: Buffer.from(keyBytes).toString("base64") };
}
