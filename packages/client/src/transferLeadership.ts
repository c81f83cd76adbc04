import { senseless } from "./caller.ts";
import type { Succession, TransferOptions } from "./cluster.ts";
import { type AskPorts, patienceOptions } from "./kv.ts";

export function transferLeadership(
  { calls, caller, requestTimeoutMs }: AskPorts,
  options: TransferOptions,
): Promise<Succession> {
  const { target = "" } = options;
  return calls.run(patienceOptions(options, requestTimeoutMs), async (patience) => {
    // Not idempotent: a duplicate could move leadership away from the new leader.
    const advice = "check the cluster status for the current leader";
    const policy = { target: "leader", resend: "ifNone", hasEffect: true, advice } as const;
    const { body } = await caller.call({ kind: "transfer", target }, policy, patience);
    if (body.kind === "transferred") return { leader: body.leader, term: body.term };
    throw senseless("a leadership transfer", body, "unknown");
  });
}
