/**
 * Converts schedules to and from JSON, with one event per line. People edit schedule files by hand, so each validation
 * error says which field is invalid. This module does no file I/O.
 */

import { errorText, invalidArgument, isRecord, propertiesOf, QuorateError, showValue } from "@quorate/base";
import {
  type AnySchema,
  boolean,
  converted,
  dependingOn,
  integer,
  listOf,
  number,
  type OptionSet,
  oneOf,
  optionSet,
  parseOptions,
  parseValue,
  recordOf,
  required,
  type Schema,
  text,
  unchecked,
  withDefault,
} from "@quorate/base/options";
import { defaultThresholds } from "@quorate/kv/machine";
import type { AutopilotProfile } from "../cluster/deployment.ts";
import { nodeNames } from "../cluster/host.ts";
import {
  clientCutDirections,
  type Fault,
  type FaultKind,
  partitionShapes,
  replacementKinds,
  singleNodeActions,
} from "../faults/fault.ts";
import { faultWeights, type Profile, type ProfileName, profileNames, settingsOf } from "../faults/profile.ts";
import { memberPhases, snapshotPhases } from "../invariants/history.ts";
import { leaseNames } from "../workloads/lease/oracle.ts";
import {
  actionWeights,
  type ClientOperation,
  cutDirections,
  type WorkloadName,
  workloadNames,
} from "../workloads/operation.ts";
import { layers, nodeCount, type Schedule, scheduleVersion, seed } from "./schedule.ts";

export function writeSchedule(schedule: Schedule): string {
  requireSchedule(schedule);
  const { faults, operations, ...head } = schedule;
  const lists: [string, readonly unknown[]][] = [["faults", faults]];
  if (operations !== undefined) lists.push(["operations", operations]);
  const lines = [
    ...Object.entries(head).map(([name, value]) => `  ${JSON.stringify(name)}: ${JSON.stringify(value)}`),
    ...lists.map(([name, events]) => `  ${JSON.stringify(name)}: ${listText(events)}`),
  ];
  return `{\n${lines.join(",\n")}\n}\n`;
}

function listText(events: readonly unknown[]): string {
  if (events.length === 0) return "[]";
  return `[\n${events.map((event) => `    ${JSON.stringify(event)}`).join(",\n")}\n  ]`;
}

/**
 * Parses and validates a schedule. Throws `INVALID_ARGUMENT` if it is invalid. The error message starts with `where`,
 * which says where `json` came from. In a file, `profile` may also be the name of a profile.
 */
export function readSchedule(json: string, where: string = "the schedule"): Schedule {
  parseValue(text, json, "The text of a schedule");
  parseValue(text, where, "where");
  let value: unknown;
  try {
    value = JSON.parse(json);
  } catch (error) {
    throw invalidArgument(`${where} is not valid JSON (${errorText(error)})`);
  }
  if (isRecord(value) && typeof value.profile === "string") {
    parseValue(oneOf(profileNames), value.profile, `${where}: profile`);
    value = { ...value, profile: settingsOf(value.profile as ProfileName) };
  }
  requireSchedule(value, where);
  return value;
}

/** Throws `INVALID_ARGUMENT` unless `value` is a valid schedule. */
export function requireSchedule(value: unknown, where: string = "the schedule"): asserts value is Schedule {
  if (!isRecord(value)) throw invalidArgument(`${where} must be an object`);
  if (value.version !== scheduleVersion) {
    throw invalidArgument(
      `${where} must have "version": ${scheduleVersion}, but has ${showValue(value.version)}`,
    );
  }
  try {
    // The events are checked second, because the head of the schedule determines the node names.
    const { nodes, profile, durationMs, faults, operations } = parseOptions(head, value, "a schedule");
    const names = nodeNames(nodes + (profile.spares ?? 0));
    const lists = fields(
      { faults: events("fault", faultSchema(names, ["l1", "l2", "l3"])) },
      { operations: events("operation", tagged("kind", operationFields(names))) },
    );
    parseOptions(lists, { faults, operations }, "a schedule");
    const late = [...faults, ...(operations ?? [])].find(({ atMs }) => atMs > durationMs);
    if (late) {
      throw invalidArgument(
        `An event at ${late.atMs} ms would not run, because durationMs is ${durationMs}.`,
      );
    }
  } catch (error) {
    throw error instanceof QuorateError ? invalidArgument(`${where}: ${error.message}`) : error;
  }
}

// The schemas of a schedule. The code compiles only if every kind of fault and operation has one.

type Fields = Readonly<Record<string, AnySchema>>;

/** A boolean that may be omitted. */
const flag = withDefault(boolean, false);

/** An object that must have all the `needed` fields, except those with a default. */
function fields(needed: Fields, optional: Fields = {}): OptionSet<never> {
  const entries = Object.entries(needed).map(([name, schema]) => [name, required(schema)]);
  return optionSet<never>({ ...Object.fromEntries(entries), ...optional } as never);
}

/** An object whose other fields depend on the value of its field `tag`. */
function tagged(
  tag: string,
  kinds: Readonly<Record<string, Fields>>,
  optional: typeof kinds = {},
): Schema<unknown> {
  const kind = oneOf(Object.keys(kinds));
  const schemas = new Map<unknown, AnySchema>(
    Object.entries(kinds).map(([name, rest]) => [name, fields({ [tag]: kind, ...rest }, optional[name])]),
  );
  // If the tag is unknown, accept the other fields, so that the error is about the tag.
  const anyFields = (value: object) =>
    Object.fromEntries(Object.keys(value).map((name) => [name, unchecked]));
  return dependingOn(
    (value) =>
      schemas.get(propertiesOf(value)[tag]) ?? fields({ ...anyFields(propertiesOf(value)), [tag]: kind }),
  );
}

function events(name: string, event: AnySchema): AnySchema {
  return listOf<never>(fields({ atMs: lengthMs, [name]: event }));
}

const lengthMs = number(0, 86_400_000);
const probability = number(0, 1);

/** Returns the schema of a fault. A path may also lead to one of `clients`. */
export function faultSchema(nodes: readonly string[], clients: readonly string[] = []): Schema<Fault> {
  const host = oneOf([...nodes, ...clients]);
  const groups = converted(listOf(listOf(host, 1), 1), (given) => {
    const repeated = given.flat().find((name, at, all) => all.indexOf(name) !== at);
    if (repeated !== undefined) throw invalidArgument(`${repeated} is in two groups of a partition.`);
    return given;
  });
  const kinds = faultFields(nodes, host);
  const withCuts = tagged("kind", kinds);
  const withGroups = tagged(
    "kind",
    { ...kinds, partition: { groups, forMs: lengthMs } },
    { crash: { inMachine: oneOf(["apply", "restore"]) } },
  );
  return dependingOn((value) => ("cuts" in propertiesOf(value) ? withCuts : withGroups));
}

function faultFields(nodes: readonly string[], host: Schema<string>): Readonly<Record<FaultKind, Fields>> {
  const node = oneOf(nodes);
  const someNodes = listOf(node);
  const paths = listOf(listOf(host, 2, 2));
  const singleNode = Object.fromEntries(singleNodeActions.map((action) => [action, { node }]));
  const steps = listOf(tagged("action", { ...singleNode, replace: { node, of: node } }));
  const forMs = lengthMs;
  const replacement = { silent: flag, unreachableMs: lengthMs, isolatedMs: lengthMs, forMs };
  return {
    crash: {
      node,
      silent: flag,
      whenWriting: flag,

      forMs,
    },
    crashAll: { silent: flag, forMs },
    pause: { node, timersFirst: flag, forMs },
    partition: { shape: withDefault(oneOf(partitionShapes), "halves"), cuts: paths, forMs },
    lossyPath: { from: node, to: node, loss: probability, forMs },
    slowLink: { node: host, bytesPerSecond: number(1_000, 1e10), forMs },
    clog: { from: host, to: host, forMs },
    swizzleClog: { stops: paths, releases: paths, forMs },
    flapping: { paths, gapsMs: listOf(lengthMs, 0, 1_000), forMs },
    clientCut: { node, lost: oneOf(clientCutDirections), forMs },
    slowDisk: { node, meanLatencyMs: lengthMs, forMs },
    hangingDisk: { node, forMs },
    diskError: { node, forMs },
    crashAtCall: { node, calls: number(1, 1_000_000), silent: flag, forMs },
    crashAtSnapshot: {
      phase: oneOf(snapshotPhases),
      calls: number(1, 1_000_000),
      silent: flag,
      forMs,
    },
    starvation: { node, eventMs: lengthMs, forMs },
    changedTimeouts: {
      node,
      heartbeatMs: number(1, 60_000),
      electionTimeoutMs: fields({ min: number(2, 60_000), max: number(3, 60_000) }),
      forMs,
    },
    clockRate: { node, rate: number(0.1, 10), forMs },
    clockBump: { node, forMs },
    suspend: { node, forMs },
    fullDisk: { node, forMs },
    slowReads: { node, meanLatencyMs: lengthMs, forMs },
    foreignDisk: { node, from: node, forMs },
    olderDisk: { node, forMs },
    rot: { node, from: number(0, 1_000), to: number(0, 1_000), forMs },
    rotSnapshot: { node, at: number(0, 1_000_000), forMs },
    wipe: { node, forMs },
    member: { steps, crashAt: oneOf([...memberPhases, "never"]), forMs },
    scaleDown: { nodes: someNodes, gapMs: lengthMs, leaves: flag, forMs },
    replaceHost: { node, removes: flag, ...replacement },
    loseVoters: { nodes: someNodes, ...replacement },
    transfer: { target: text, times: number(1, 1_000), forMs },
  };
}

function operationFields(nodes: readonly string[]): Readonly<Record<ClientOperation["kind"], Fields>> {
  const node = oneOf(nodes);
  const client = integer(0, 2);
  const leaseName = oneOf(leaseNames);
  const actions = workloadNames.map((name) => [
    name,
    { client, action: oneOf(Object.keys(actionWeights[name])), seed },
  ]);
  return {
    ...(Object.fromEntries(actions) as Record<WorkloadName, Fields>),
    write: { node, timeoutMs: lengthMs },
    read: { node, timeoutMs: lengthMs },
    command: { client, command: unchecked, timeoutMs: lengthMs },
    put: { client, key: text, conditional: boolean },
    get: { client, key: text },
    leave: { client, graceful: boolean, silent: boolean },
    acquire: {
      client,
      names: listOf(leaseName, 1),
      timeoutMs: lengthMs,
      holdMs: lengthMs,
      ttlMs: lengthMs,
      priority: number(-100, 100),
      lockDelayMs: lengthMs,
    },
    fencedPut: { client },
    breakLease: { client, name: leaseName, afterMs: lengthMs, force: boolean },
    requestHandover: { client, name: leaseName },
    leaseLeave: { client, graceful: boolean, silent: boolean },
    leaseStall: { client, suspended: boolean, timersFirst: boolean, forMs: lengthMs },
    leaseCut: { client, lost: oneOf(cutDirections), forMs: lengthMs },
    leaseDrift: { client, rate: number(0.1, 10), forMs: lengthMs },
  };
}

const link = optionSet<Profile["link"]>({
  minDelayMs: required(lengthMs),
  meanDelayMs: required(lengthMs),
  loss: required(probability),
  duplication: required(probability),
  reordering: required(probability),
  lateReplay: required(probability),
  // Optional fault rates, which default to 0.
  swapping: withDefault(probability, 0),
  corruption: withDefault(probability, 0),
  healMode: required(oneOf(["keep", "drop", "reset"])),
  silenceMs: required(lengthMs),
});

/** Any of the fields of a link. */
export const partialLink: AnySchema<never> = fields(
  {},
  Object.fromEntries(
    Object.entries(link.entries).map(([name, schema]) => [name, { ...schema, isPresent: undefined }]),
  ) as never,
);

const autopilot = fields({
  listed: number(1, 7),
  aloneForMs: lengthMs,
  deadAfterMs: lengthMs,
  replaceAfterMs: lengthMs,
  stableAfterMs: lengthMs,
  maxSpares: number(1, 7),
} satisfies Record<keyof AutopilotProfile, AnySchema>);

export const profile: OptionSet<Partial<Profile>> = optionSet({
  link,
  autopilot: dependingOn((value) => (value === false ? unchecked : autopilot)),
  meanDiskLatencyMs: lengthMs,
  clockDrift: number(0, 0.9),
  faults: fields(
    {},
    Object.fromEntries(Object.keys(faultWeights).map((kind) => [kind, number(0)])),
  ) as AnySchema<never>,
  spares: integer(0, 7),
  leaseClients: number(0, 3),
  nodeClients: boolean,
  workloads: listOf(oneOf(workloadNames)),
  thresholds: fields(
    {},
    {
      ...Object.fromEntries(Object.keys(defaultThresholds).map((name) => [name, integer(2, 2 ** 30)])),
      maxUnpackedKeys: integer(0, 2 ** 30),
      keysPerStep: integer(1, 2 ** 30),
    },
  ) as AnySchema<never>,
  replacements: listOf(oneOf(Object.keys(replacementKinds) as (keyof typeof replacementKinds)[])),
  meanFaultGapMs: number(1, 86_400_000),
  faultsDuringBootstrap: boolean,
  smallRevisions: boolean,
  meanOperationGapMs: lengthMs,
  readShare: probability,
  noSnapshotShare: probability,
  options: recordOf(number(0)) as AnySchema<never>,
});

const head = optionSet<Schedule>({
  version: required(unchecked),
  seed: required(seed),
  nodes: required(nodeCount),
  layer: required(oneOf(layers)),
  profile: required(profile),
  durationMs: required(lengthMs),
  checksLiveness: boolean,
  faults: required(unchecked),
  randomFaults: listOf<never>(
    fields({ atMs: lengthMs, kind: oneOf(Object.keys(faultWeights)), seed }),
  ) as AnySchema<never>,
  operations: unchecked,
});
