/** Sends the commands and requests of queues. */

import { invalidArgument, QuorateError } from "@quorate/base";
import { type Command, type CommandResult, textOfByteString } from "@quorate/protocol";
import type { QueueRequests } from "@quorate/recipes/internal";
import { executeFenced, type WritePorts } from "../lease/fencedCalls.ts";
import { type CallContext, callOptions } from "../rpc/context.ts";
import { query } from "../rpc/retry.ts";
import type { SessionWriter } from "../session/sessionWriter.ts";
import { errorOfResult } from "../session/writer.ts";

export function queueRequests(ports: WritePorts, sessions: SessionWriter | undefined): QueueRequests {
  const { calls, retrier, requestTimeoutMs } = ports;
  const requireSession = (): SessionWriter => {
    if (sessions !== undefined) return sessions;
    throw invalidArgument("Receiving a message requires a session. Remove the option session: false.");
  };
  /** Tries again if the request of an earlier call has timed out. `opened` rejects once `context` has ended. */
  const sessionId = async (context: CallContext): Promise<number> =>
    (await requireSession().opened(context))?.id ?? sessionId(context);
  return {
    requireSession,
    async execute(command, expected, options) {
      const { result, earlierUnanswered, clusterId } = await executeFenced(ports, command, options);
      if (result.kind === expected) return { clusterId, ...result } as never;
      throw fullError(command, result) ?? errorOfResult(result, earlierUnanswered);
    },
    async request(request, options) {
      if (request.kind !== "awaitMessages") return (await query(ports, request, options)).body;
      return calls.wait(callOptions(options, requestTimeoutMs), async (context) => {
        const poll: typeof request = { ...request, session: await sessionId(context) };
        return (await retrier.call(poll, context)).body;
      });
    },
  };
}

function fullError(command: Command, result: CommandResult): QuorateError | undefined {
  if (command.kind !== "sendMessage" || result.kind !== "queueFull") return undefined;
  return new QuorateError(
    "QUOTA_EXCEEDED",
    `The queue ${JSON.stringify(textOfByteString(command.name))} is full: it has ${result.messages} messages, and ` +
      `maxMessages is ${command.maxMessages}. Add workers, redrive its dead letters, or raise maxMessages.`,
  );
}
