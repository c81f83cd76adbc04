/** The reductions that `minimize` tries. */

import { nodeNames } from "../cluster/host.ts";
import type { Fault, FaultKind, Path, ScheduledFault } from "../faults/fault.ts";
import { healthyProfile, type Profile } from "../faults/profile.ts";
import type { Violation } from "../invariants/history.ts";
import { type InvariantName, livenessNames } from "../invariants/names.ts";
import type { Schedule } from "../schedule/schedule.ts";
import type { ScheduledOperation } from "../workloads/operation.ts";

/** The invariants whose violations might not be detected until the liveness or convergence phase. */
const foundAtTheEnd: ReadonlySet<InvariantName> = new Set([
  ...livenessNames,
  "liveness",
  "replica equality",
  "no false refusal",
  "one cluster",
  "tokens never restart",
  "durability",
  "exactly once",
  "linearizability",
]);

/** Ends the schedule at the violation, provided that the violation occurred in the safety phase. */
export function cutAfter(schedule: Schedule, { atMs, invariant }: Violation): Schedule {
  if (atMs > schedule.durationMs || (atMs === schedule.durationMs && foundAtTheEnd.has(invariant))) {
    return schedule;
  }
  const until = <T extends { readonly atMs: number }>(events: readonly T[]): readonly T[] =>
    events.filter((event) => event.atMs <= atMs);
  return {
    ...schedule,
    durationMs: atMs,
    checksLiveness: false,
    faults: until(schedule.faults),
    ...(schedule.operations === undefined ? {} : { operations: until(schedule.operations) }),
  };
}

export function withoutKind(schedule: Schedule, kind: FaultKind): Schedule {
  return { ...schedule, faults: schedule.faults.filter(({ fault }) => fault.kind !== kind) };
}

/**
 * Keeps the last `count` operations, and starts them `delayMs` later. The run is the same up to the first operation, so
 * it usually elects the same leader, but the operations meet other random choices.
 */
export function withLastOperations(schedule: Schedule, count: number, delayMs: number): Schedule {
  const operations = (schedule.operations ?? [])
    .slice(-count)
    .map(({ atMs, operation }) => ({ atMs: atMs + delayMs, operation }));
  // The violation may take longer to appear than it did before.
  const marginMs = 100;
  return { ...schedule, operations, durationMs: schedule.durationMs + delayMs + marginMs };
}

type Simpler = (profile: Partial<Profile>) => Partial<Profile>;

function resetField(name: keyof Profile): Simpler {
  return (profile) =>
    JSON.stringify(profile[name]) === JSON.stringify(healthyProfile[name])
      ? profile
      : { ...profile, [name]: healthyProfile[name] };
}

function resetLinkField(name: keyof Profile["link"]): Simpler {
  return (profile) => {
    const { link } = profile;
    const healthy = healthyProfile.link[name];
    return link === undefined || link[name] === healthy
      ? profile
      : { ...profile, link: { ...link, [name]: healthy } };
  };
}

/**
 * Functions that simplify a profile, with the largest simplification first. A function that has nothing to change
 * returns the object that it was given.
 */
export const simplerProfiles: readonly Simpler[] = [
  resetField("link"),
  resetField("meanDiskLatencyMs"),
  resetField("clockDrift"),
  resetField("options"),
  resetField("thresholds"),
  resetField("faults"),
  ...(Object.keys(healthyProfile.link) as (keyof Profile["link"])[]).map(resetLinkField),
];

/** Reduces the cluster to its first `nodes` nodes. Drops the faults and operations that target the removed nodes. */
export function withFewerNodes(schedule: Schedule, nodes: number): Schedule {
  const { spares = 0 } = schedule.profile;
  const isLeft = (name: string): boolean => nodeNames(nodes + spares).some((node) => node === name);
  const operations = schedule.operations?.filter(
    ({ operation }: ScheduledOperation) => !("node" in operation) || isLeft(operation.node),
  );
  return {
    ...schedule,
    nodes,
    faults: schedule.faults.flatMap((scheduled) => faultAmong(scheduled, isLeft)),
    ...(operations === undefined ? {} : { operations }),
  };
}

function faultAmong(scheduled: ScheduledFault, isLeft: (name: string) => boolean): ScheduledFault[] {
  const { atMs, fault } = scheduled;
  const left = (paths: readonly Path[]): readonly Path[] => paths.filter((path) => path.every(isLeft));
  const some = (smaller: Fault, paths: readonly unknown[]): ScheduledFault[] =>
    paths.length === 0 ? [] : [{ atMs, fault: smaller }];
  switch (fault.kind) {
    case "partition": {
      if ("groups" in fault) {
        const groups = fault.groups.map((group) => group.filter(isLeft)).filter(({ length }) => length > 0);
        return some({ ...fault, groups }, groups);
      }
      const cuts = left(fault.cuts);
      return some({ ...fault, cuts }, cuts);
    }
    case "swizzleClog": {
      const stops = left(fault.stops);
      return some({ ...fault, stops, releases: left(fault.releases) }, stops);
    }
    case "flapping": {
      const paths = left(fault.paths);
      return some({ ...fault, paths }, paths);
    }
    case "lossyPath":
    case "clog":
      return isLeft(fault.from) && isLeft(fault.to) ? [scheduled] : [];
    case "foreignDisk":
      return isLeft(fault.from) && isLeft(fault.node) ? [scheduled] : [];
    case "crashAll":
    case "crashAtSnapshot":
      return [scheduled];
    case "scaleDown":
    case "loseVoters":
      return [{ atMs, fault: { ...fault, nodes: fault.nodes.filter(isLeft) } }];
    case "transfer":
      return fault.target === "" || isLeft(fault.target) ? [scheduled] : [];
    case "member": {
      const steps = fault.steps.filter((step) => isLeft(step.node) && (!("of" in step) || isLeft(step.of)));
      return steps.length === 0 ? [] : [{ atMs, fault: { ...fault, steps } }];
    }
    default:
      return isLeft(fault.node) ? [scheduled] : [];
  }
}

/** Replaces the fault at index `at` with a crash of its node, which is easier to understand. */
export function withPlainCrash(schedule: Schedule, at: number): Schedule | undefined {
  const { atMs = 0, fault } = schedule.faults[at] ?? {};
  if (fault === undefined || !("node" in fault) || (fault.kind === "crash" && !fault.inMachine)) {
    return undefined;
  }
  const crash = { kind: "crash", node: fault.node, forMs: 0 } as const;
  return { ...schedule, faults: schedule.faults.with(at, { atMs, fault: crash }) };
}

/** Halves the duration of the fault at index `at`. */
export function withShorterFaults(schedule: Schedule, at: number): Schedule {
  const faults = schedule.faults.map(({ atMs, fault }, place) =>
    place === at ? { atMs, fault: { ...fault, forMs: Math.floor(fault.forMs / 2) } } : { atMs, fault },
  );
  return { ...schedule, faults };
}
