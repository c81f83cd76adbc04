/**
 * fast-check arbitraries for clusters, faults, workloads and schedules. When fast-check shrinks a failing case, it
 * removes items from lists, reduces the number of nodes and makes the network healthy. Times and seeds do not shrink,
 * because a smaller number does not make a run simpler.
 */
import { propertiesOf } from "@quorate/base";
import {
  boolean,
  dependingOn,
  integer,
  listOf,
  type OptionSet,
  oneOf,
  optionSet,
  parseOptions,
  type Schema,
  satisfying,
  withDefault,
} from "@quorate/base/options";
import {
  type ClientOperation,
  deploymentKinds,
  type FaultKind,
  faultWeights,
  healthyLink,
  healthyProfile,
  type LinkProfile,
  layers,
  nodeCount,
  type Profile,
  type RandomFault,
  type Schedule,
  type ScheduledOperation,
  scheduleVersion,
  withoutKinds,
} from "@quorate/sim-cluster";
import type { Arbitrary } from "fast-check";
import { fc } from "./fastCheck.ts";

export interface ScheduleConstraints {
  /** The number of nodes (1 to 7), or an ascending list of choices. Default: 3. */
  readonly nodes?: number | readonly number[];
  /**
   * If true, some runs use a faulty network that loses, delays, duplicates, reorders and replays frames. Default: true.
   */
  readonly faultyLinks?: boolean;
  /** The length of the period in which faults and operations begin, in virtual milliseconds. Default: 2,000. */
  readonly durationMs?: number;
  /** The maximum number of faults in a run. Default: 6. */
  readonly maxFaults?: number;
  /** The maximum number of operations in a run. Default: 20. */
  readonly maxOperations?: number;
  /** The kinds of faults to choose from. Default: all that need no autopilot. */
  readonly faults?: readonly FaultKind[];
  /** Commands for a custom state machine. If omitted, the workload is generated from the run's seed. */
  readonly commands?: Arbitrary<unknown>;
  /** The layer to simulate. Default: `raft` if `commands` is set, and `store` otherwise. */
  readonly layer?: Schedule["layer"];
}

type Defaulted = Exclude<keyof ScheduleConstraints, "commands" | "layer">;
type Limits = Required<Pick<ScheduleConstraints, Defaulted>>;

/** Generates times between `from` and `to`, in steps of 10 ms. */
function timesMs(from: number, to: number): Arbitrary<number> {
  return fc
    .noShrink(fc.integer({ min: Math.ceil(from / 10), max: Math.floor(to / 10) }))
    .map((tens) => tens * 10);
}

const seeds = fc.noShrink(fc.noBias(fc.integer({ min: 0, max: 0xffff_ffff })));

const faultyLinkProfiles: Arbitrary<LinkProfile> = fc.record({
  minDelayMs: fc.constantFrom(0.5, 2),
  meanDelayMs: fc.constantFrom(0.5, 4, 10),
  loss: fc.constantFrom(0, 0.02, 0.1),
  duplication: fc.constantFrom(0, 0.1, 0.3),
  reordering: fc.constantFrom(0, 0.1, 0.5),
  lateReplay: fc.constantFrom(0, 0.003),
  swapping: fc.constantFrom(0, 0.1),
  corruption: fc.constantFrom(0, 0.002),
  healMode: fc.constantFrom("keep" as const, "drop" as const, "reset" as const),
  silenceMs: fc.constantFrom(5_000, 500),
});

/** Generates a cluster size and a profile. */
function clusters({ faultyLinks, nodes }: Limits): Arbitrary<{ nodes: number; profile: Profile }> {
  const healthy = fc.constant(healthyLink);
  const links = faultyLinks
    ? fc.oneof(
        { withCrossShrink: true },
        { arbitrary: healthy, weight: 1 },
        { arbitrary: faultyLinkProfiles, weight: 2 },
      )
    : healthy;
  const counts = typeof nodes === "number" ? [nodes] : nodes;
  return fc
    .record({ place: fc.nat(counts.length - 1), link: links })
    .map(({ place, link }) => ({ nodes: counts[place] as number, profile: { ...healthyProfile, link } }));
}

/** Generates the `randomFaults` of a schedule. The simulator aims them as it aims the faults of a profile. */
function faultLists({ durationMs, faults: kinds, maxFaults }: Limits): Arbitrary<RandomFault[]> {
  if (kinds.length === 0) return fc.constant([]);
  const kind = fc.oneof(
    ...kinds.map((each) => ({ arbitrary: fc.constant(each), weight: Math.round(10 * faultWeights[each]) })),
  );
  return fc
    .array(fc.record({ atMs: timesMs(0, durationMs), kind, seed: seeds }), {
      maxLength: maxFaults,
      size: "max",
    })
    .map(inOrder);
}

/** Generates scheduled commands from three clients, for a custom state machine. */
function commandWorkloads(
  commands: Arbitrary<unknown>,
  { durationMs, maxOperations }: Limits,
): Arbitrary<ScheduledOperation[]> {
  const operation: Arbitrary<ClientOperation> = fc.record({
    kind: fc.constant("command" as const),
    client: fc.nat(2),
    command: commands,
    timeoutMs: timesMs(200, 2_000),
  });
  return fc
    .array(fc.record({ atMs: timesMs(0, durationMs), operation }), { maxLength: maxOperations, size: "max" })
    .map(inOrder);
}

/** Generates complete schedules for `simulate({ schedule })`. */
export function schedules(constraints: ScheduleConstraints = {}): Arbitrary<Schedule> {
  const limits = parseOptions(scheduleOptions, constraints, "schedules()");
  const { commands, durationMs, layer = commands === undefined ? "store" : "raft" } = limits;
  const head = { version: scheduleVersion, layer, durationMs, faults: [] } as const;
  return fc
    .record({
      randomFaults: faultLists(limits),
      operations: commands === undefined ? fc.constant(undefined) : commandWorkloads(commands, limits),
      cluster: clusters(limits),
      seed: seeds,
    })
    .map(({ cluster, operations, ...rest }) => ({
      ...head,
      ...cluster,
      ...rest,
      ...(operations && {
        operations,
        profile: { ...cluster.profile, options: frequentSnapshots(rest.seed) },
      }),
    }));
}

/** A run has few commands. With these options, a node that misses some of them needs a snapshot. */
function frequentSnapshots(seed: number): Profile["options"] {
  return {
    snapshotEntries: seed % 4 === 0 ? 3 : 1,
    snapshotGrowthPercent: 0,
    compactionTailEntries: 0,
    snapshotChunkBytes: 262_144,
    maxSnapshotBytesPerSecond: 67_108_864,
  };
}

const storeFaultKinds = Object.keys(withoutKinds(faultWeights, deploymentKinds)) as FaultKind[];
/** The clients of a custom state machine use no connections. */
export const machineFaultKinds: readonly FaultKind[] = storeFaultKinds.filter((kind) => kind !== "clientCut");

export const arbitrary: Schema<Arbitrary<unknown>> = satisfying(
  "a fast-check arbitrary",
  (value) => "generate" in propertiesOf(value),
);
export const nodeCounts: Schema<number | readonly number[]> = dependingOn((value) =>
  Array.isArray(value) ? listOf(nodeCount, 1) : nodeCount,
);
const scheduleOptions: OptionSet<ScheduleConstraints, Defaulted> = optionSet({
  nodes: withDefault(nodeCounts, 3),
  faultyLinks: withDefault(boolean, true),
  durationMs: withDefault(integer(0, 86_400_000), 2_000),
  maxFaults: withDefault(integer(0, 10_000), 6),
  maxOperations: withDefault(integer(0, 100_000), 20),
  faults: withDefault(listOf(oneOf(storeFaultKinds)), storeFaultKinds),
  commands: arbitrary,
  layer: oneOf(layers),
});

function inOrder<T extends { readonly atMs: number }>(events: readonly T[]): T[] {
  return events.toSorted((one, other) => one.atMs - other.atMs);
}
