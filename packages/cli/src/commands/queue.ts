import { showTime } from "@quorate/base";
import type { MessageSelector, MessageState, QueueStats, SendOptions, Value } from "@quorate/client";
import { listQueues, purgeAll } from "@quorate/client/internal";
import { type Format, isMessageId, maxKeyTtlMs } from "@quorate/protocol";
import type { Run } from "../commandSpec.ts";
import { CommandFailure, exitCodes, UsageError } from "../errors.ts";
import type { ParsedOptions } from "../optionTable.ts";
import { durationOption, formattedOption, limitOption, textOption } from "../optionValues.ts";
import { noteLimit, print, printRows } from "../textTable.ts";
import { dateTimeFormat } from "../times.ts";
import { connected, connectionOptions, withFencedCluster } from "./connection.ts";
import { readInput } from "./kv.ts";
import { formatOfNewValue, looksLikeJson, noteType, valueAsLine, valueIn, withBase64 } from "./values.ts";

const maxInputBytes = 1024 * 1024;

export const runList: Run = connected(async (cluster, [prefix = ""], options) => {
  const limit = limitOption(options);
  const names = await listQueues(cluster.raw, prefix, limit);
  const queues: (QueueStats & { name: string })[] = [];
  for (const name of names) queues.push({ name, ...(await cluster.queue(name).stats()) });
  printRows(
    queues,
    {
      NAME: ({ name }) => name,
      READY: ({ ready }) => ready,
      "HELD BACK": ({ heldBack }) => heldBack,
      DELAYED: ({ delayed }) => delayed,
      "IN FLIGHT": ({ inFlight }) => inFlight,
      DEAD: ({ dead }) => dead,
      OLDEST: ({ oldestReadyAgeMs }) => `${Math.floor(oldestReadyAgeMs / 1_000)}s`,
      WORKERS: ({ workers }) => workers,
      "ACKS/MIN": ({ ackedPerMinute }) => ackedPerMinute,
      PAUSED: ({ isPaused }) => isPaused,
      "LAST ERROR": ({ lastError }) => lastError ?? "",
    },
    options,
  );
  noteLimit(names, limit);
});

export const runPeek: Run = connected(async (cluster, [name = "", state = "ready"], options) => {
  const limit = limitOption(options);
  const messages = await cluster.queue(name).peek(state as MessageState, { limit });
  printRows(
    messages,
    {
      ID: ({ id }) => id,
      TIME: ({ atMs }) => showTime(atMs),
      ATTEMPTS: ({ attempts }) => attempts,
      CRASHES: ({ crashes }) => crashes,
      "ORDERING KEY": ({ orderingKey }) => orderingKey ?? "",
      "DEDUPLICATION ID": ({ deduplicationId }) => deduplicationId ?? "",
      HOLDER: ({ holder }) => holder ?? "",
      REASON: ({ reason }) => reason ?? "",
      BODY: ({ body }) => valueAsLine(body).slice(0, 200),
    },
    options,
    (message) => withBase64(message, "body"),
  );
  noteLimit(messages, limit);
});

export async function runSend(
  [name = "", given = ""]: readonly string[],
  options: ParsedOptions,
): Promise<void> {
  const sending = sendOptions(options);
  const { input, format, value } = await readBody(given);
  await withFencedCluster(connectionOptions(options), async (cluster) => {
    const sent = await cluster.queue(name).send(value, sending);
    if (sent.duplicate) {
      process.stderr.write(
        "quorate: The message was dropped, because it is a duplicate. Use --replace to replace the original.\n",
      );
    } else {
      noteType(format, input);
    }
    print(options, sent, [sent.id]);
  });
}

export const runRedrive: Run = connected(async (cluster, [name = "", id], options) => {
  if ((id === undefined) !== (options.all === true)) {
    throw new UsageError("Specify either ID, or --all to redrive every dead letter.");
  }
  const redriven = await cluster.queue(name).redrive(id === undefined ? {} : { id });
  if (redriven > 0 || id === undefined) return print(options, { redriven }, [redriven]);
  throw new CommandFailure(exitCodes.notFound, `There is no dead letter ${id}.`);
}, withFencedCluster);

export const runPurge: Run = connected(async (cluster, [name = "", state], options) => {
  const queue = cluster.queue(name);
  const purged = await (state === "all" ? purgeAll(queue) : queue.purge(state as MessageState));
  print(options, { purged }, [purged]);
}, withFencedCluster);

export const runCancel: Run = connected(async (cluster, [name = "", id], options) => {
  const deduplicationId = textOption(options, "deduplication-id");
  if (await cluster.queue(name).cancel(selectorOf(id, deduplicationId)))
    return print(options, { cancelled: true }, []);
  const message = `Message ${JSON.stringify(id ?? deduplicationId)} is in flight or does not exist.`;
  throw new CommandFailure(exitCodes.notFound, message);
}, withFencedCluster);

export const runPause: Run = connected(async (cluster, [name = ""], options) => {
  await cluster.queue(name).pause();
  print(options, { isPaused: true }, []);
}, withFencedCluster);

export const runResume: Run = connected(async (cluster, [name = ""], options) => {
  await cluster.queue(name).resume();
  print(options, { isPaused: false }, []);
}, withFencedCluster);

function selectorOf(id: string | undefined, deduplicationId: string | undefined): MessageSelector {
  if (id === undefined && deduplicationId !== undefined) return { deduplicationId };
  if (id !== undefined && deduplicationId === undefined && isMessageId(id)) return id;
  throw new UsageError(
    "Specify either the ID of 16 digits that send printed, or --deduplication-id with your own ID.",
  );
}

function sendOptions(options: ParsedOptions): SendOptions {
  const delayMs = durationOption(options, "delay", maxKeyTtlMs);
  const atMs = formattedOption(options, "at", dateTimeFormat);
  if (atMs !== undefined && delayMs !== undefined) throw new UsageError("--at cannot be used with --delay.");
  const orderingKey = textOption(options, "ordering-key");
  const deduplicationId = textOption(options, "deduplication-id");
  const replace = options.replace === true;
  if (replace && deduplicationId === undefined) {
    throw new UsageError("--replace requires --deduplication-id.");
  }
  return {
    replace,
    ...(delayMs !== undefined && { delayMs }),
    ...(atMs !== undefined && { atMs }),
    ...(orderingKey !== undefined && { orderingKey }),
    ...(deduplicationId !== undefined && { deduplicationId }),
  };
}

async function readBody(given: string): Promise<{ input: Buffer; format: Format; value: Value }> {
  const input = Buffer.from(given === "-" ? await readInput("-", "BODY", maxInputBytes) : given);
  // An empty body usually comes from an unset variable, or from a command that failed.
  if (input.length === 0) throw new UsageError(`BODY is empty. To send an empty string, pass '""'.`);
  // Unlike a key, a message cannot be corrected, so JSON with white space must not reach a worker as a string.
  const format = looksLikeJson(input) ? "json" : formatOfNewValue(input);
  const value = valueIn(format, input, `Correct it, or send it as a JSON string, such as '"[text]"'.`);
  return { input, format, value };
}
