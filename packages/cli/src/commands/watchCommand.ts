import type { ChangeEvent, KeySet, WatchOptions } from "@quorate/client";
import type { ParsedOptions } from "../arguments.ts";
import { exitCodes } from "../exitCodes.ts";
import { integerOption, textOption } from "../optionValues.ts";
import { UsageError } from "../usageError.ts";
import { connectionOptions, withCluster } from "./clusterConnection.ts";
import { keyAsJson, pairAsJson } from "./getCommand.ts";
import { escapeControls, pairAsLine } from "./listCommand.ts";

export async function runWatch(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const keys = watchedKeys(positionals[0], textOption(options, "prefix"));
  const from = integerOption(options, "from", { from: 1, to: Number.MAX_SAFE_INTEGER });
  const readerGone = new AbortController();
  process.stdout.once("error", () => readerGone.abort());
  const watching: WatchOptions = {
    ...(from === undefined ? {} : { from }),
    ...(options["prev-kv"] ? { prevKv: true } : {}),
    signal: readerGone.signal,
  };
  const print = options.json ? eventAsJson : eventAsLine;
  return withCluster(connectionOptions(options), async (cluster) => {
    try {
      const watch = cluster.kv.watch(keys, watching);
      // Fail if no node is reachable, instead of waiting forever.
      await watch.started();
      for await (const event of watch) process.stdout.write(`${print(event)}\n`);
    } catch (error) {
      if (!readerGone.signal.aborted) throw error;
    }
    return exitCodes.done;
  });
}

function watchedKeys(key: string | undefined, prefix: string | undefined): KeySet {
  if (key !== undefined && prefix === undefined) return key;
  if (key === undefined && prefix !== undefined) return { prefix };
  throw new UsageError('Specify either KEY or --prefix PREFIX. Use --prefix "" to watch every key.');
}

/** Formats the revision, kind, key and any value, separated by tabs. */
export function eventAsLine(event: ChangeEvent): string {
  const what = event.kind === "put" ? pairAsLine(event.entry, false) : escapeControls(event.key);
  return `${event.revision}\t${event.kind}\t${what}`;
}

export function eventAsJson(event: ChangeEvent): string {
  const { revision, kind, last, previous } = event;
  return JSON.stringify({
    revision,
    kind,
    ...(event.kind === "put" ? pairAsJson(event.entry) : keyAsJson(event)),
    last,
    ...(previous === undefined ? {} : { previous: pairAsJson(previous) }),
  });
}
