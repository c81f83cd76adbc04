/** The calls that the public API lacks, for protocol adapters such as the etcd API and for the command line. */

import { invalidArgument, showValue } from "@quorate/base";
import { collect, keyBytes, prefixBytes } from "@quorate/client-base/internal";
import {
  type Command,
  type CommandResult,
  isMessageId,
  keyAfter,
  type QueueReport,
  type ReportedStatus,
  type RequestBody,
  type RequestOf,
  type ResponseTo,
  textOfByteString,
} from "@quorate/protocol";
import { query, type RequestPorts } from "./rpc/retry.ts";
import type { Router } from "./rpc/router.ts";
import { type Executed, execute, expectResult, type Writer } from "./session/writer.ts";

/** Methods that send raw commands and requests. */
export interface RawMethods {
  execute(command: Command): Promise<CommandResult>;
  /** Like `execute`, for a caller that must tell whether a refused command may have taken effect. */
  attempt(command: Command): Promise<Executed>;
  /** The request must be safe to repeat. */
  request<Kind extends RequestBody["kind"]>(body: RequestOf<Kind>): Promise<ResponseTo<Kind>>;
  /** Resolves with undefined if the node does not respond. Never rejects. */
  status(endpoint: string): Promise<ReportedStatus | undefined>;
  /** Returns the error of every call, if the nodes have refused this client. */
  refusal(): Error | undefined;
}

export function rawMethods(ports: RequestPorts, router: Router, writer: Writer): RawMethods {
  const attempt = (command: Command): Promise<Executed> => execute({ ...ports, writer }, command, {});
  return {
    execute: async (command) => (await attempt(command)).result,
    attempt,
    request: async (body) => (await query(ports, body, {}, { effect: "none" })).body,
    async status(endpoint) {
      const response = await router.fetchStatus(endpoint);
      return response.kind === "answered" ? response.status : undefined;
    },
    refusal: () => router.refusal(),
  };
}

/** Returns the names of the queues that have messages or workers or are paused. */
export async function listQueues(raw: RawMethods, prefix: string, limit: number): Promise<string[]> {
  const items = await collect<QueueReport>(limit, async (last, wanted) => {
    const from = last === undefined ? "" : keyAfter(last.name);
    const body = await raw.request({ kind: "listQueues", prefix: prefixBytes(prefix), from, limit: wanted });
    return { items: body.queues, more: body.more };
  });
  return items.map(({ name }) => textOfByteString(name));
}

/** Unlike `queue.cancel`, spares a message that has been redriven. Returns false if there is no such dead letter. */
export async function deleteDeadLetter(raw: RawMethods, queue: string, id: string): Promise<boolean> {
  if (!isMessageId(id)) throw invalidArgument(`${showValue(id)} is not a message id.`);
  const range = { name: keyBytes(queue, "queue name"), from: Number(id), to: Number(id) };
  const purged = await raw.attempt({ kind: "purgeMessages", state: "dead", ...range });
  return expectResult(purged, "messagesChanged").count > 0;
}

/** Describes the alarms of the jobs that the user may see. Each request lets the leader check more jobs. */
export async function listAlarms(raw: RawMethods, tries = 50): Promise<readonly string[]> {
  const body = await raw.request({ kind: "listAlarms" });
  return body.isComplete || tries === 1 ? body.alarms : listAlarms(raw, tries - 1);
}
