import { unexpectedResponse } from "./caller.ts";
import type { TransferOptions, TransferResult } from "./cluster.ts";
import { callOptions, type RequestPorts } from "./kv.ts";

export function transferLeadership(
  { calls, retrier, requestTimeoutMs }: RequestPorts,
  options: TransferOptions,
): Promise<TransferResult> {
  const { target = "" } = options;
  return calls.run(callOptions(options, requestTimeoutMs), async (context) => {
    // Not idempotent: a duplicate could move leadership away from the new leader.
    const advice = "check the cluster status for the current leader";
    const policy = { target: "leader", resend: "ifNone", hasEffect: true, advice } as const;
    const { body } = await retrier.call({ kind: "transfer", target }, policy, context);
    if (body.kind === "transferred") return { leader: body.leader, term: body.term };
    throw unexpectedResponse("a leadership transfer", body, "unknown");
  });
}
