/**
 * Converts schedules to and from JSON, with one event per line. People edit schedule files by hand, so each validation
 * error says which field is invalid. This module does no file I/O.
 */
import { QuorateError } from "@quorate/base";
import {
  clientCutDirections,
  type FaultKind,
  partitionShapes,
  replacementKinds,
  singleNodeActions,
} from "../faults/fault.ts";
import { type AutopilotProfile, faultWeights, type Profile } from "../faults/profile.ts";
import { memberPhases, snapshotPhases } from "../invariants/history.ts";
import { leaseNames } from "../workload/lease/oracle.ts";
import { type ClientOperation, cutDirections, type LeaseOperation } from "../workload/operation.ts";
import { layers, type Schedule, scheduleVersion } from "./schedule.ts";

export function writeSchedule(schedule: Schedule): string {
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
 * which says where `text` came from.
 */
export function readSchedule(text: string, where: string = "the schedule"): Schedule {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw refusal(where, `is not valid JSON (${(error as Error).message})`);
  }
  if (!isRecord(value)) throw refusal(where, "must be an object");
  if (value.version !== scheduleVersion) {
    throw refusal(where, `must have "version": ${scheduleVersion}, but has ${JSON.stringify(value.version)}`);
  }
  const bounded = checkNumber(value, where);
  bounded("seed", 0, 0xffff_ffff);
  bounded("nodes", 1, 7);
  bounded("durationMs", 0, 86_400_000, false);
  const { layer } = value;
  if (!layers.some((known) => known === layer)) {
    const known = layers.map((name) => `"${name}"`).join(" or ");
    throw refusal(where, `: layer must be ${known}, but is ${JSON.stringify(layer)}`);
  }
  if (value.recovers !== undefined && typeof value.recovers !== "boolean") {
    throw refusal(where, ": recovers must be true or false");
  }
  checkFields(value.profile, {}, profileChecks, `${where}: profile`);
  const spares = (value.profile as { readonly spares?: number }).spares ?? 0;
  const names = Array.from({ length: (value.nodes as number) + spares }, (_, at) =>
    String.fromCharCode(97 + at),
  );
  checkEvents(value.faults, "fault", faultChecks(names), `${where}: faults`);
  if (value.operations !== undefined) {
    checkEvents(value.operations, "operation", operationChecks(names), `${where}: operations`);
  }
  const known = [
    "version",
    "seed",
    "nodes",
    "layer",
    "profile",
    "durationMs",
    "recovers",
    "faults",
    "operations",
  ];
  checkNames(value, known, where);
  return value as unknown as Schedule;
}

function checkNumber(
  record: Record<string, unknown>,
  where: string,
): (name: string, from: number, to: number, whole?: boolean) => void {
  return (name, from, to, whole = true) => {
    const value = record[name];
    const fits = typeof value === "number" && value >= from && value <= to;
    if (fits && (!whole || Number.isInteger(value))) return;
    const kind = whole ? "an integer" : "a number";
    throw refusal(where, `: ${name} must be ${kind} from ${from} to ${to}, but is ${JSON.stringify(value)}`);
  };
}

function checkEvents(
  list: unknown,
  name: "fault" | "operation",
  kinds: Readonly<Record<string, Readonly<Record<string, Check>>>>,
  where: string,
): void {
  if (!Array.isArray(list)) throw refusal(where, "must be a list");
  for (const [at, event] of list.entries()) {
    const place = `${where}[${at}]`;
    if (!isRecord(event)) throw refusal(place, `must be {"atMs": …, "${name}": {…}}`);
    checkNumber(event, place)("atMs", 0, 86_400_000, false);
    checkNames(event, ["atMs", name], place);
    const what = event[name];
    const kind = isRecord(what) ? what.kind : undefined;
    const fields = typeof kind === "string" && Object.hasOwn(kinds, kind) ? kinds[kind] : undefined;
    if (fields === undefined) {
      const known = Object.keys(kinds).join(", ");
      throw refusal(place, `: ${name} kind must be one of ${known}, but is ${JSON.stringify(kind)}`);
    }
    checkFields(what, fields, {}, `${place}: ${name}`, ["kind"]);
  }
}

function checkFields(
  value: unknown,
  required: Readonly<Record<string, Check>>,
  optional: Readonly<Record<string, Check>>,
  where: string,
  free: readonly string[] = [],
): void {
  if (!isRecord(value)) throw refusal(where, "must be an object");
  for (const [name, check] of Object.entries({ ...required, ...optional })) {
    if (value[name] === undefined && !Object.hasOwn(required, name)) continue;
    const expected = check(value[name]);
    if (expected === undefined) continue;
    throw refusal(where, `: ${name} must be ${expected}, but is ${JSON.stringify(value[name])}`);
  }
  checkNames(value, [...free, ...Object.keys(required), ...Object.keys(optional)], where);
}

function checkNames(value: Record<string, unknown>, known: readonly string[], where: string): void {
  const unknownField = Object.keys(value).find((name) => !known.includes(name));
  if (unknownField !== undefined)
    throw refusal(where, `has an unknown field "${unknownField}". Known fields: ${known.join(", ")}`);
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function refusal(where: string, what: string): QuorateError {
  return new QuorateError("INVALID_ARGUMENT", `${where}${what.startsWith(":") ? "" : " "}${what}.`);
}

// Validators for the fields of a schedule. The code compiles only if every kind of fault and operation has validators.

/** Returns a description of the expected value, or undefined if `value` is valid. */
export type Check = (value: unknown) => string | undefined;

const lengthMs: Check = between(0, 86_400_000);
const probability: Check = between(0, 1);
const boolean: Check = (value) => (typeof value === "boolean" ? undefined : "true or false");
const given: Check = (value) => (value === undefined ? "given" : undefined);
const text: Check = (value) => (typeof value === "string" ? undefined : "a string");

function between(from: number, to: number): Check {
  return (value) =>
    typeof value === "number" && value >= from && value <= to ? undefined : `a number from ${from} to ${to}`;
}

const lengths: Check = (value) =>
  Array.isArray(value) && value.length <= 1_000 && value.every((length) => lengthMs(length) === undefined)
    ? undefined
    : "a list of at most 1,000 numbers from 0 to 86400000";

function oneOf(values: readonly string[]): Check {
  return (value) => (values.includes(value as string) ? undefined : `one of ${values.join(", ")}`);
}

function numbers(names: readonly string[] | undefined): Check {
  const what =
    names === undefined ? "an object of numbers" : `an object of numbers with keys from ${names.join(", ")}`;
  return (value) => {
    if (typeof value !== "object" || value === null || Array.isArray(value)) return what;
    const fits = Object.entries(value).every(
      ([name, number]) => (names?.includes(name) ?? true) && typeof number === "number" && number >= 0,
    );
    return fits ? undefined : what;
  };
}

function faultChecks(nodes: readonly string[]): Readonly<Record<FaultKind, Readonly<Record<string, Check>>>> {
  const node = oneOf(nodes);
  const paths: Check = (value) =>
    Array.isArray(value) &&
    value.every(
      (path) => Array.isArray(path) && path.length === 2 && path.every((name) => nodes.includes(name)),
    )
      ? undefined
      : `a list of pairs [from, to] of node names (${nodes.join(", ")})`;
  const steps: Check = (value) =>
    Array.isArray(value) && value.every((step) => isMemberStep(step, nodes))
      ? undefined
      : `a list of {"action": "replace", "node": NODE, "of": NODE} or {"action": ACTION, "node": NODE}, ` +
        `where ACTION is one of ${singleNodeActions.join(", ")} and NODE is one of ${nodes.join(", ")}`;
  const someNodes: Check = (value) =>
    Array.isArray(value) && value.every((name) => nodes.includes(name))
      ? undefined
      : `a list of node names (${nodes.join(", ")})`;
  const forMs = lengthMs;
  const replacement = { silent: boolean, unreachableMs: lengthMs, isolatedMs: lengthMs, forMs };
  return {
    crash: { node, silent: boolean, whenWriting: boolean, forMs },
    crashAll: { silent: boolean, forMs },
    pause: { node, timersFirst: boolean, forMs },
    partition: { shape: oneOf(partitionShapes), cuts: paths, forMs },
    lossyPath: { from: node, to: node, loss: probability, forMs },
    clog: { from: node, to: node, forMs },
    swizzleClog: { stops: paths, releases: paths, forMs },
    flapping: { paths, gapsMs: lengths, forMs },
    clientCut: { node, lost: oneOf(clientCutDirections), forMs },
    slowDisk: { node, meanLatencyMs: lengthMs, forMs },
    hangingDisk: { node, forMs },
    diskError: { node, forMs },
    crashAtCall: { node, calls: between(1, 1_000_000), silent: boolean, forMs },
    crashAtSnapshot: {
      phase: oneOf(snapshotPhases),
      calls: between(1, 1_000_000),
      silent: boolean,
      forMs,
    },
    starvation: { node, eventMs: lengthMs, forMs },
    changedTimeouts: {
      node,
      heartbeatMs: between(1, 60_000),
      electionTimeoutMinMs: between(2, 60_000),
      electionTimeoutMaxMs: between(3, 60_000),
      forMs,
    },
    clockRate: { node, rate: between(0.1, 10), forMs },
    clockBump: { node, forMs },
    suspend: { node, forMs },
    fullDisk: { node, forMs },
    slowReads: { node, meanLatencyMs: lengthMs, forMs },
    foreignDisk: { node, from: node, forMs },
    olderDisk: { node, forMs },
    rot: { node, from: between(0, 1_000), to: between(0, 1_000), forMs },
    rotSnapshot: { node, at: between(0, 1_000_000), forMs },
    wipe: { node, forMs },
    member: { steps, crashAt: oneOf([...memberPhases, "never"]), forMs },
    scaleDown: { nodes: someNodes, gapMs: lengthMs, leaves: boolean, forMs },
    replaceHost: { node, removes: boolean, ...replacement },
    loseVoters: { nodes: someNodes, ...replacement },
    transfer: { target: text, times: between(1, 1_000), forMs },
  };
}

function isMemberStep(value: unknown, nodes: readonly string[]): boolean {
  if (typeof value !== "object" || value === null) return false;
  const { action, node, of, ...more } = value as Readonly<Record<string, unknown>>;
  if (!nodes.includes(node as string) || Object.keys(more).length > 0) return false;
  if (action === "replace") return nodes.includes(of as string);
  return of === undefined && singleNodeActions.some((known) => known === action);
}

function operationChecks(
  nodes: readonly string[],
): Readonly<Record<ClientOperation["kind"], Readonly<Record<string, Check>>>> {
  const node = oneOf(nodes);
  const client = (value: unknown): string | undefined =>
    value === 0 || value === 1 || value === 2 ? undefined : "0, 1 or 2";
  return {
    write: { node, timeoutMs: lengthMs },
    read: { node, timeoutMs: lengthMs },
    command: { client, command: given, timeoutMs: lengthMs },
    put: { client, key: text, conditional: boolean },
    get: { client, key: text },
    leave: { client, graceful: boolean, silent: boolean },
    ...leaseChecks(client),
  };
}

const leaseName: Check = oneOf(leaseNames);
const leaseNameList: Check = (value) =>
  Array.isArray(value) && value.length > 0 && value.every((name) => leaseName(name) === undefined)
    ? undefined
    : `a non-empty list of names from ${leaseNames.join(", ")}`;

function leaseChecks(
  client: Check,
): Readonly<Record<LeaseOperation["kind"], Readonly<Record<string, Check>>>> {
  return {
    acquire: {
      client,
      names: leaseNameList,
      timeoutMs: lengthMs,
      holdMs: lengthMs,
      ttlMs: lengthMs,
      priority: between(-100, 100),
      lockDelayMs: lengthMs,
    },
    fencedPut: { client },
    breakLease: { client, name: leaseName, afterMs: lengthMs, force: boolean },
    requestHandover: { client, name: leaseName },
    leaseLeave: { client, graceful: boolean, silent: boolean },
    leaseStall: { client, suspended: boolean, timersFirst: boolean, forMs: lengthMs },
    leaseCut: { client, lost: oneOf(cutDirections), forMs: lengthMs },
    leaseDrift: { client, rate: between(0.1, 10), forMs: lengthMs },
  };
}

const linkFields: Readonly<Record<keyof Profile["link"], Check>> = {
  minDelayMs: lengthMs,
  meanDelayMs: lengthMs,
  loss: probability,
  duplication: probability,
  reordering: probability,
  lateReplay: probability,
  swapping: probability,
  corruption: probability,
  healMode: oneOf(["keep", "drop", "reset"]),
  silenceMs: lengthMs,
};

/** Optional fault rates, which default to 0. */
const addedLater: ReadonlySet<string> = new Set(["swapping", "corruption"]);

function objectOf(checks: Readonly<Record<string, Check>>): Check {
  return (value) => {
    if (!isRecord(value)) return "an object";
    for (const [name, check] of Object.entries(checks)) {
      if (value[name] === undefined && addedLater.has(name)) continue;
      const expected = check(value[name]);
      if (expected !== undefined) return `an object whose ${name} is ${expected}`;
    }
    return undefined;
  };
}

const autopilotFields: Readonly<Record<keyof AutopilotProfile, Check>> = {
  listed: between(1, 7),
  aloneForMs: lengthMs,
  deadAfterMs: lengthMs,
  replaceAfterMs: lengthMs,
  stableAfterMs: lengthMs,
  maxSpares: between(1, 7),
};

const profileChecks: Readonly<Record<keyof Profile, Check>> = {
  link: objectOf(linkFields),
  autopilot: (value) => (value === false ? undefined : objectOf(autopilotFields)(value)),
  meanDiskLatencyMs: lengthMs,
  clockDrift: between(0, 0.9),
  faults: numbers(Object.keys(faultWeights)),
  spares: between(0, 2),
  leaseClients: between(0, 3),
  replacements: (value) =>
    Array.isArray(value) && value.every((kind) => Object.hasOwn(replacementKinds, kind))
      ? undefined
      : `a list of ${Object.keys(replacementKinds).join(", ")}`,
  meanFaultGapMs: lengthMs,
  faultsDuringBootstrap: boolean,
  smallRevisions: boolean,
  meanOperationGapMs: lengthMs,
  readShare: probability,
  noSnapshotShare: probability,
  options: numbers(undefined),
};
