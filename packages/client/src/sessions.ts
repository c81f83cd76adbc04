import { QuorateError } from "@quorate/raft";
import { type CallPolicy, unexpectedResponse } from "./caller.ts";
import type { ClusterSessions, RequestOptions, SessionInfo, SessionListOptions } from "./cluster.ts";
import { callOptions, type RequestPorts } from "./kv.ts";
import { checkOptions } from "./optionNames.ts";
import { encodeProposal, maxListLimit, type SessionReport, textOfByteString } from "./protocol/index.ts";
import { executedOf, unexpected } from "./writer.ts";

const reading: CallPolicy = { target: "home", resend: "always", hasEffect: false };
/** Session ids are never reused, so closing is idempotent. */
const closing: CallPolicy = {
  target: "leader",
  resend: "always",
  hasEffect: true,
  advice: "list the sessions to check",
};

export function clusterSessions(ports: RequestPorts): ClusterSessions {
  return {
    list: async (options = {}) => listSessions(ports, checkOptions("sessions.list", options)),
    close: async (session, options = {}) =>
      closeSession(ports, session, checkOptions("sessions.close", options)),
  };
}

async function listSessions(
  ports: RequestPorts,
  options: SessionListOptions,
): Promise<readonly SessionInfo[]> {
  const { after = 0, limit = 1_000 } = options;
  if (!Number.isInteger(limit) || limit < 1 || limit > maxListLimit) {
    throw invalid(`The limit is ${limit}; it must be from 1 to ${maxListLimit}.`);
  }
  if (!Number.isSafeInteger(after + 1) || after < 0)
    throw invalid(`after is ${after}; it must be a session id.`);
  const contextOptions = callOptions(options, ports.requestTimeoutMs);
  const body = { kind: "listSessions", from: after + 1, limit, consistency: "linearizable" } as const;
  const reply = await ports.calls.run(contextOptions, (context) =>
    ports.retrier.call(body, reading, context),
  );
  if (reply.body.kind !== "sessions") throw unexpectedResponse("a read", reply.body, "none");
  return reply.body.sessions.map(infoOf);
}

/**
 * Sends the command anonymously, because a session that closes itself is trusted to have stopped using its
 * leases.
 */
async function closeSession(ports: RequestPorts, session: number, options: RequestOptions): Promise<boolean> {
  if (!Number.isSafeInteger(session) || session < 1) {
    throw invalid(`Invalid session id ${session}. List the sessions to find the id.`);
  }
  const proposal = encodeProposal({
    origin: { kind: "anonymous" },
    command: { kind: "closeSession", session },
  });
  const contextOptions = callOptions(options, ports.requestTimeoutMs);
  const reply = await ports.calls.run(contextOptions, (context) =>
    ports.retrier.call(
      { kind: "execute", proposal },
      { ...closing, clusterId: ports.retrier.clusterId },
      context,
    ),
  );
  const { result } = executedOf(reply);
  if (result.kind === "refused")
    throw new QuorateError("REFUSED", result.reason, {
      outcome: reply.earlierUnanswered ? "unknown" : "none",
    });
  if (result.kind !== "sessionClosed") throw unexpected(result, reply.earlierUnanswered);
  return result.existed || reply.earlierUnanswered;
}

function infoOf({ session, ttlMs, idleMs, held, waiting, keys, holder }: SessionReport): SessionInfo {
  return { session, ttlMs, idleMs, held, waiting, keys, holder: textOfByteString(holder) };
}

function invalid(message: string): QuorateError {
  return new QuorateError("INVALID_ARGUMENT", message);
}
