/** `quorate queue` inspects and controls queues. */
import { showTime } from "@quorate/base";
import type { MessageSelector, MessageState, Queue, QueueStats, SendOptions, Value } from "@quorate/client";
import { type ClientCluster, listQueues, purgeAll } from "@quorate/client/internal";
import { type Format, isMessageId, maxKeyTtlMs } from "@quorate/protocol";
import { CommandFailure, exitCodes, UsageError } from "../errors.ts";
import { durationOption, formattedOption, limitOption, textOption } from "../optionValues.ts";
import type { ParsedOptions } from "../program.ts";
import { noteLimit, printRows } from "../textTable.ts";
import { dateTimeFormat } from "../times.ts";
import { connectionOptions, withFencedCluster } from "./connection.ts";
import { readInput } from "./kv.ts";
import { formatOfNewValue, looksLikeJson, noteType, valueAsLine, valueIn, withBase64 } from "./values.ts";

const maxInputBytes = 1024 * 1024;

export async function runQueue(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [action, name = "", argument] = positionals;
  const limit = limitOption(options);
  if (action === "redrive" && (argument === undefined) !== (options.all === true)) {
    throw new UsageError("Specify either ID, or --all to redrive every dead letter.");
  }
  const sending = sendOptions(options);
  const selector = action === "cancel" ? selectorOf(argument, sending.deduplicationId) : "";
  const body = action === "send" ? await readBody(argument ?? "") : undefined;
  const print = (json: object, text?: unknown): void => {
    if (options.json || text !== undefined) {
      process.stdout.write(`${options.json ? JSON.stringify(json) : text}\n`);
    }
  };
  await withFencedCluster(connectionOptions(options), async (cluster) => {
    if (action === "list") return printStats(cluster, name, limit, options);
    const queue = cluster.queue(name);
    if (action === "peek") return printMessages(queue, (argument ?? "ready") as MessageState, limit, options);
    if (body !== undefined) {
      const sent = await queue.send(body.value, sending);
      if (sent.duplicate) {
        process.stderr.write(
          "quorate: The message was dropped, because it is a duplicate. Use --replace to replace the original.\n",
        );
      } else {
        noteType(body.format, body.input);
      }
      return print(sent, sent.id);
    }
    if (action === "redrive") {
      const redriven = await queue.redrive(argument === undefined ? {} : { id: argument });
      if (redriven > 0 || argument === undefined) return print({ redriven }, redriven);
      throw new CommandFailure(exitCodes.notFound, `There is no dead letter ${argument}.`);
    }
    if (action === "purge") {
      const purged = await (argument === "all" ? purgeAll(queue) : queue.purge(argument as MessageState));
      return print({ purged }, purged);
    }
    if (action === "cancel") {
      if (await queue.cancel(selector)) return print({ cancelled: true });
      throw new CommandFailure(
        exitCodes.notFound,
        `Message ${JSON.stringify(argument ?? sending.deduplicationId)} is in flight or does not exist.`,
      );
    }
    await (action === "pause" ? queue.pause() : queue.resume());
    print({ isPaused: action === "pause" });
  });
  return exitCodes.done;
}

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

async function printStats(
  cluster: ClientCluster,
  prefix: string,
  limit: number,
  options: ParsedOptions,
): Promise<void> {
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
}

async function printMessages(
  queue: Queue,
  state: MessageState,
  limit: number,
  options: ParsedOptions,
): Promise<void> {
  const messages = await queue.peek(state, { limit });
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
}
