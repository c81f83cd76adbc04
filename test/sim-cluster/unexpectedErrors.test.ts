/** Plants an error in the calls of each workload on a healthy cluster. */
import { type ErrorCode, QuorateError } from "@quorate/base";
import { afterEach, describe, expect, it, vi } from "vitest";
import { Retrier } from "../../packages/client/src/rpc/retry.ts";
import type { InvariantName } from "../../packages/sim-cluster/src/invariants/names.ts";
import type { ClientOperation } from "../../packages/sim-cluster/src/workloads/operation.ts";
import { healthyCluster, leaderOf } from "../harness/simulated/scenarios.ts";
import { runFor, type Simulation } from "../harness/simulated/simulator.ts";

afterEach(() => void vi.restoreAllMocks());

/** The error is retryable, because only its code may excuse it. */
const planted = (code: ErrorCode) => new QuorateError(code, "Planted.", { retryable: true });

async function violationsAfter(simulation: Simulation, operation: ClientOperation): Promise<string[]> {
  simulation.workload.perform(operation);
  await runFor(simulation, 50);
  return simulation.history.violations.flatMap(({ invariant, message }) =>
    message.endsWith("Planted.") ? invariant : message,
  );
}

describe("a client of the store", () => {
  const unexpected = "no unexpected error";
  const put = { kind: "put", client: 0, key: "k/a", conditional: false } as const;

  it.each<[ErrorCode, string, InvariantName | undefined, ClientOperation]>([
    ["INVALID_ARGUMENT", "read", unexpected, { kind: "get", client: 0, key: "k/a" }],
    ["INVALID_ARGUMENT", "write", unexpected, put],
    ["INVALID_ARGUMENT", "lease request", unexpected, { kind: "requestHandover", client: 0, name: "x" }],
    ["INVALID_ARGUMENT", "send", "queue delivery", { kind: "queues", client: 0, action: "send", seed: 1 }],
    ["STALE_TERM", "write without a fence", unexpected, put],
    ["ABORTED", "write without a signal", unexpected, put],
    ["UNAVAILABLE", "write", undefined, put],
  ])("that gets %s from a %s violates %s", async (code, _call, invariant, operation) => {
    const simulation = await healthyCluster({ seed: 1, nodes: 1, layer: "store", leaseClients: 1 });
    // A read opens the client's watch, and no session. So the first request of the operation gets the error.
    expect(await violationsAfter(simulation, { kind: "get", client: 0, key: "k/a" })).toEqual([]);
    const call = vi.spyOn(Retrier.prototype, "call").mockRejectedValueOnce(planted(code));
    expect(await violationsAfter(simulation, operation)).toEqual(invariant ? [invariant] : []);
    expect(call).toHaveBeenCalled();
  });
});

it.each([
  ["read", "readIndex"],
  ["write", "propose"],
] as const)("reports INVALID_ARGUMENT from a %s of the Raft layer", async (kind, method) => {
  const simulation = await healthyCluster({ seed: 1, nodes: 1, layer: "raft" });
  vi.spyOn(leaderOf(simulation).running!.raft, method).mockRejectedValue(planted("INVALID_ARGUMENT"));
  expect(await violationsAfter(simulation, { kind, node: "n1", timeoutMs: 100 })).toEqual([
    "no unexpected error",
  ]);
});
