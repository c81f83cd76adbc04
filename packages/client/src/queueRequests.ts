/** Sends the commands and requests of queues. */

import { QuorateError } from "@quorate/base";
import { type Command, type CommandResult, maxListLimit, textOfByteString } from "@quorate/protocol";
import type { Cluster } from "./api/cluster.ts";
import type { RequestOptions } from "./api/types.ts";
import { keyBytes } from "./encoding.ts";
import type { QueueRequests } from "./recipes/queue/context.ts";
import { type CallContext, callOptions } from "./rpc/context.ts";
import { type RequestPorts, runCall, unexpectedResponse } from "./rpc/retry.ts";
import type { SessionWriter } from "./session/sessionWriter.ts";
import { unexpected, type Writer } from "./session/writer.ts";

const reading = { target: "leader", resend: "always", hasEffect: false } as const;

export function queueRequests(
  ports: RequestPorts,
  writer: Writer,
  sessions: SessionWriter | undefined,
): QueueRequests {
  const { calls, retrier, requestTimeoutMs } = ports;
  const sessionId = async (context: CallContext): Promise<number> =>
    (await sessions?.opened(context))?.id ?? sessionId(context);
  return {
    hasSession: sessions !== undefined,
    async execute(command, expected, options) {
      const { result, earlierUnanswered, clusterId } = await runCall(ports, options, (context) =>
        writer.execute(command, context),
      );
      if (result.kind === expected) return { clusterId, ...result } as never;
      throw fullError(command, result) ?? unexpected(result, earlierUnanswered);
    },
    async request(request, expected, options) {
      const { body } = await (request.kind === "awaitMessages"
        ? calls.wait(callOptions(options, requestTimeoutMs), async (context) =>
            retrier.call({ ...request, session: await sessionId(context) }, reading, context),
          )
        : runCall(ports, options, (context) => retrier.call(request, reading, context)));
      if (body.kind === expected) return body as never;
      throw unexpectedResponse("a queue request", body, "none");
    },
  };
}

function fullError(command: Command, result: CommandResult): QuorateError | undefined {
  if (command.kind !== "sendMessage" || result.kind !== "queueFull") return undefined;
  return new QuorateError(
    "QUOTA_EXCEEDED",
    `The queue ${JSON.stringify(textOfByteString(command.name))} is full: it has ${result.messages} messages, and ` +
      `maxMessages is ${command.maxMessages}. Receive messages, purge dead letters, or raise maxMessages.`,
  );
}

/** The queue requests of each client, for the functions below. The key is the client's `queue` method. */
export const requestsByMethod: WeakMap<Cluster["queue"], QueueRequests> = new WeakMap();

function requestsOf({ queue }: Pick<Cluster, "queue">): QueueRequests {
  const requests = requestsByMethod.get(queue);
  if (requests !== undefined) return requests;
  throw new QuorateError("INVALID_ARGUMENT", "This call needs a client, and not a namespace.");
}

/** Returns the names of the queues that have messages or workers or are paused. */
export async function listQueues(
  cluster: Pick<Cluster, "queue">,
  options: RequestOptions & { readonly prefix?: string; readonly limit?: number | undefined } = {},
): Promise<string[]> {
  const { prefix = "", limit = 1_000, ...request } = options;
  const query = { prefix: keyBytes(prefix, "prefix", 0), from: "", limit: Math.min(limit, maxListLimit) };
  const { queues } = await requestsOf(cluster).request({ kind: "listQueues", ...query }, "queues", request);
  return queues.map(({ name }) => textOfByteString(name));
}

/** Describes the alarms of the jobs that the user may see. Each request lets the leader check more jobs. */
export async function listAlarms(cluster: Pick<Cluster, "queue">, tries = 50): Promise<readonly string[]> {
  const found = await requestsOf(cluster).request({ kind: "listAlarms" }, "alarms", {});
  return found.isComplete || tries === 1 ? found.alarms : listAlarms(cluster, tries - 1);
}
