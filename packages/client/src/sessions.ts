import { QuorateError } from "@quorate/raft";
import { type CallPolicy, senseless } from "./caller.ts";
import type { ClusterSessions, RequestOptions, SessionInfo, SessionListOptions } from "./cluster.ts";
import { type AskPorts, patienceOptions } from "./kv.ts";
import { taken } from "./optionNames.ts";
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

export function clusterSessions(ports: AskPorts): ClusterSessions {
  return {
    list: async (options = {}) => list(ports, taken("sessions.list", options)),
    close: async (session, options = {}) => close(ports, session, taken("sessions.close", options)),
  };
}

async function list(ports: AskPorts, options: SessionListOptions): Promise<readonly SessionInfo[]> {
  const { after = 0, limit = 1_000 } = options;
  if (!Number.isInteger(limit) || limit < 1 || limit > maxListLimit) {
    throw invalid(`The limit is ${limit}; it must be from 1 to ${maxListLimit}.`);
  }
  if (!Number.isSafeInteger(after + 1) || after < 0)
    throw invalid(`after is ${after}; it must be a session id.`);
  const patient = patienceOptions(options, ports.requestTimeoutMs);
  const body = { kind: "listSessions", from: after + 1, limit, consistency: "linearizable" } as const;
  const answered = await ports.calls.run(patient, (patience) => ports.caller.call(body, reading, patience));
  if (answered.body.kind !== "sessions") throw senseless("a read", answered.body, "none");
  return answered.body.sessions.map(infoOf);
}

/**
 * Sends the command anonymously, because a session that closes itself is trusted to have stopped using its
 * leases.
 */
async function close(ports: AskPorts, session: number, options: RequestOptions): Promise<boolean> {
  if (!Number.isSafeInteger(session) || session < 1) {
    throw invalid(`Invalid session id ${session}. List the sessions to find the id.`);
  }
  const proposal = encodeProposal({
    origin: { kind: "anonymous" },
    command: { kind: "closeSession", session },
  });
  const patient = patienceOptions(options, ports.requestTimeoutMs);
  const answered = await ports.calls.run(patient, (patience) =>
    ports.caller.call(
      { kind: "execute", proposal },
      { ...closing, clusterId: ports.caller.clusterId },
      patience,
    ),
  );
  const { result } = executedOf(answered);
  if (result.kind === "refused")
    throw new QuorateError("REFUSED", result.reason, {
      outcome: answered.earlierUnanswered ? "unknown" : "none",
    });
  if (result.kind !== "sessionClosed") throw unexpected(result, answered.earlierUnanswered);
  return result.existed || answered.earlierUnanswered;
}

function infoOf({ session, ttlMs, silentMs, held, waiting, keys, holder }: SessionReport): SessionInfo {
  return { session, ttlMs, silentMs, held, waiting, keys, holder: textOfByteString(holder) };
}

function invalid(sentence: string): QuorateError {
  return new QuorateError("INVALID_ARGUMENT", sentence);
}
