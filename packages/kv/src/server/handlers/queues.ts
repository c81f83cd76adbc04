/** Handles requests that read queues or wait for their messages. */

import type { Cancel, Clock, QuorateError } from "@quorate/base";
import { type ByteString, keyAfter, type QueueRequest, type ResponseBody } from "@quorate/protocol";
import { peekMessages, reportOf, selectMessage } from "../../machine/index.ts";
import { notLeader } from "../errors.ts";
import type { MachineHost } from "../stateMachine.ts";
import type { AwaitMessages, QueueLines } from "../tasks/queueLines.ts";
import type { RequestContext } from "./context.ts";
import type { ReadBatch } from "./reads.ts";

interface QueueRequestPorts {
  readonly host: MachineHost;
  readonly clock: Clock;
  readonly reads: ReadBatch;
  /** Undefined unless this node is the leader. */
  readonly lines: QueueLines | undefined;
  readonly failed: (error: QuorateError) => ResponseBody;
}

/** Returns a cancel function if the request waits for a message. */
export function handleQueueRequest(
  { host, clock, reads, lines, failed }: QueueRequestPorts,
  body: QueueRequest,
  { timeoutMs, respond, read }: RequestContext,
): Cancel | undefined {
  if (lines === undefined) {
    respond(failed(notLeader()));
  } else if (body.kind === "awaitMessages") {
    // Respond before the client times out, so that it learns its ticket.
    return lines.wait(body, timeoutMs / 2, (response) => read(() => response ?? failed(notLeader())));
  } else {
    reads.add(
      () => read(() => readQueues(host, lines, body, clock.wallMs())),
      (error) => read(() => failed(error)),
    );
  }
  return undefined;
}

function readQueues(
  { store, queues }: MachineHost,
  lines: QueueLines,
  body: Exclude<QueueRequest, AwaitMessages>,
  nowMs: number,
): ResponseBody {
  if (body.kind === "peekMessages") {
    const { name, select } = body;
    if (select.kind === "state") return { kind: "messages", ...peekMessages(store, { name, ...select }) };
    const message = selectMessage(store, name, select);
    return { kind: "messages", messages: message === undefined ? [] : [reportOf(message)], more: false };
  }
  const report = (name: ByteString) => ({ ...queues.report(name, nowMs), idleWorkers: lines.waiting(name) });
  if (body.kind === "getQueue") return { kind: "queues", queues: [report(body.name)], more: false };
  const { prefix, from, limit }: { prefix: string; from: string; limit: number } = body;
  const names: ByteString[] = [];
  let name = queues.firstName(from > prefix ? from : prefix, nowMs);
  for (; name?.startsWith(prefix) && names.length < limit; name = queues.firstName(keyAfter(name), nowMs)) {
    names.push(name);
  }
  return { kind: "queues", queues: names.map(report), more: name?.startsWith(prefix) === true };
}
