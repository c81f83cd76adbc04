import { replacementKinds } from "./faults/fault.ts";
import { faultGroups } from "./faults/nemesis.ts";
import type { SimulationResult } from "./simulate.ts";
import { type ClientOperation, isLeaseOperation } from "./workloads/operation.ts";

/** What a run did, in the terms of its user. Each list has one item for each occurrence. */
export type RunSummary = Readonly<Record<"faults" | "operations" | "invariants", readonly string[]>>;

export function summarize({ schedule, probes, checkedOperations }: SimulationResult): RunSummary {
  const groups = Object.entries(faultGroups);
  const faults = schedule.faults.flatMap(
    ({ fault }) => groups.find(([, kinds]) => fault.kind in kinds)?.[0] ?? [],
  );
  for (const kind of Object.keys(replacementKinds)) {
    faults.push(...Array<string>(probes.get(`fault ${kind}`) ?? 0).fill("whole cluster"));
  }
  const operations = (schedule.operations ?? []).flatMap(({ operation }) => groupOf(operation));
  const invariants = [
    "Raft safety",
    ...[...probes.keys()].flatMap((probe) => /^checked (.*)/.exec(probe)?.[1] ?? []),
  ];
  if (checkedOperations > 0) invariants.push("linearizability");
  if (operations.includes("leases")) invariants.push("leases and fencing");
  return { faults, operations, invariants };
}

function groupOf(operation: ClientOperation): string {
  if ("action" in operation) return operation.kind;
  if (operation.kind === "leave") return "client exits";
  if (isLeaseOperation(operation)) return "leases";
  return operation.kind === "get" || operation.kind === "read" ? "reads" : "writes";
}
