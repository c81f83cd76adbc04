/**
 * Chooses the faults of `checkService`. The window of a bug is often one round trip in a run of many seconds, so most
 * faults are aimed at a point in the application's code. Each call site is tried
 * equally often, so that a line that runs once at start-up is tested as well as a hot loop. However, such lines get at
 * most half of the faults, because a service can have hundreds of migrations.
 */
import { invalidArgument } from "@quorate/base";
import type { Arbitrary } from "fast-check";
import { fc } from "../checkSafety/fastCheck.ts";
import type { Point } from "../nodejs/runtime/run.ts";
import { abridged } from "../story/story.ts";

/** All values of the option `faults`, which is also its default. */
export const serviceFaultKinds = [
  "crash",
  "pause",
  "partition",
  "deploy",
  "clockAhead",
  "clockBehind",
  "lateRequest",
  "lostRequest",
  "lostResponse",
  "outage",
  "leaderCrash",
  "clusterCrash",
  "silentConnection",
  "lostHost",
] as const;

export type ServiceFaultKind = (typeof serviceFaultKinds)[number];

/** Returns true if the fault affects one request or response, and not a process, a host or a connection. */
export function hitsMessage(kind: ServiceFaultKind): boolean {
  return kind.endsWith("Request") || kind.endsWith("Response");
}

/** Most services lack a timeout somewhere, so these kinds come last, where they cannot hide another bug. */
export const silentKinds: readonly ServiceFaultKind[] = ["silentConnection", "lostHost"];

export interface ServiceFault {
  readonly kind: ServiceFaultKind;
  /** How long the fault lasts, or how far it moves a clock. */
  readonly forMs: number;
  /** A key of a point. For a fault at a random time, the name of the replica. */
  readonly target: string;
  /** How often the point has been reached before, or the time since the replicas started. */
  readonly at: number;
}

/** Determines one run. */
export interface Scenario {
  readonly seed: number;
  readonly durationMs: number;
  /** If false, no node is started. */
  readonly hasCluster: boolean;
  readonly faults: readonly ServiceFault[];
  /** How many uncaught errors `failOnUncaughtError` ignores, so that a replay reaches a later one. Default: 0. */
  readonly ignoredErrors?: number;
}

/** A point that a run has reached. */
export interface Visits {
  readonly point: Point;
  /** The number of faults before the first visit. */
  readonly afterFaults: number;
  count: number;
}

/** Names a point without its line, so that a replay survives edits such as a new `console.log`. */
export function methodKey({ kind, name, phase }: Point): string {
  return `${phase}-${kind}-${name.replace(/[^\w.]/g, "")}`;
}

export function siteKey(point: Point): string {
  return `${methodKey(point)} ${point.site.path}`;
}

export function nameOf({ kind, name }: Point): string {
  return kind === "inbound" || kind === "outbound" ? name : `${name}()`;
}

/** The name of an SQL statement has only its verb and its table, and its shape has the rest. */
export function describeSite(point: Point): string {
  const { kind, site } = point;
  if (kind === "inbound") return `the route ${point.name}`;
  const call = kind === "outbound" && site.path !== "" ? abridged(site.path, 80) : nameOf(point);
  const place = kind === "outbound" ? site.place : site.path || site.place;
  if (place !== "") return `${call} at ${place}`;
  return site.library === undefined ? call : `${call} in ${site.library}`;
}

export function formatScenario({ durationMs, faults, hasCluster, ignoredErrors, seed }: Scenario): string {
  return [
    seed,
    durationMs,
    ...(hasCluster ? [] : ["noCluster"]),
    ...faults.map(({ at, forMs, kind, target }) => `${kind}:${forMs}:${target}:${at}`),
    ...(ignoredErrors ? [`afterErrors:${ignoredErrors}`] : []),
  ].join("/");
}

export function parseScenario(text: string): Scenario {
  const fault = `/(${serviceFaultKinds.join("|")}):(\\d{1,9}):([\\w.-]+):(\\d{1,9})`;
  const [, seed, durationMs, noCluster] =
    new RegExp(`^(\\d+)/(\\d{1,9})(/noCluster)?(?:${fault})*(?:/afterErrors:\\d+)?$`).exec(text) ?? [];
  if (seed === undefined) {
    throw invalidArgument(
      `replay must be the value from the message of a failure, but is ${JSON.stringify(text)}.`,
    );
  }
  const faults = [...text.matchAll(new RegExp(fault, "g"))].map(([, kind, forMs, target = "", at]) => ({
    kind: kind as ServiceFaultKind,
    forMs: Number(forMs),
    target,
    at: Number(at),
  }));
  const ignoredErrors = Number(/\/afterErrors:(\d+)$/.exec(text)?.[1] ?? 0);
  return {
    seed: Number(seed),
    durationMs: Number(durationMs),
    hasCluster: !noCluster,
    faults,
    ignoredErrors,
  };
}

/**
 * A short fault lasts about as long as a request may take, or much less. A long one outlasts the leases. The longest
 * also outlasts the service's own locks and timeouts, which the search cannot see.
 */
type Length = "short" | "long" | "longest";
type Variant = `${ServiceFaultKind} ${Length}`;

/** The longest faults outlast timeouts of up to this length, or the leases if those are longer. */
const ownTimeoutMs = 60_000;

const afterWaiting: readonly Variant[] = [
  "crash short",
  "crash longest",
  "pause long",
  "pause longest",
  "pause short",
];
const beforeRequest: readonly Variant[] = [
  "pause long",
  "pause longest",
  "lateRequest long",
  "lateRequest longest",
  "lateRequest short",
  "lostRequest short",
  "lostResponse short",
  "outage long",
];
const afterResponse: readonly Variant[] = [...afterWaiting, "deploy short", "partition long"];

const variants: Readonly<Record<`${Point["phase"]} ${Point["kind"]}`, readonly Variant[]>> = {
  "before call": [
    "pause long",
    "pause longest",
    "partition long",
    "lostResponse short",
    "lostResponse long",
    "leaderCrash short",
  ],
  "after call": [...afterWaiting, "deploy short"],
  "before remote": beforeRequest,
  "after remote": afterResponse,
  // A remote object replaces a client together with its timeouts, so only sockets go silent.
  "before outbound": [...beforeRequest, "silentConnection short"],
  "after outbound": [...afterResponse, "silentConnection short", "lostHost short"],
  "before inbound": ["lateRequest short", "lostResponse short"],
  "after inbound": ["crash short", "deploy short"],
  "before timer": ["deploy short", "partition long"],
  "after timer": afterWaiting,
};

/** Half-done work, a stale holder, a race and an unknown outcome cause most bugs, so they are tried twice as often. */
const likelyVariants: readonly Variant[] = ["crash short", "pause long", "pause short", "lostResponse short"];

/** The longest faults make a run slow, so they are tried after the likely variants, but before the others. */
function priceOf(variant: Variant): number {
  if (likelyVariants.includes(variant)) return 1;
  return /^(crash|pause) longest$/.test(variant) ? 1.5 : 2;
}

const timedKinds = serviceFaultKinds.filter((kind) => !hitsMessage(kind));
const timedShare = 0.2;
const timedLengths: readonly Length[] = ["longest", "long", "long", "short", "short", "short"];
/** A wrong clock matters for as long as it is wrong, so it is aimed at each replica instead of each point. */
const clockVariants: readonly Variant[] = [
  "clockAhead long",
  "clockAhead longest",
  "clockBehind long",
  "clockBehind longest",
];
/** Most bugs need one fault, so code that only another fault reaches is tried this many times less often. */
const recoveryCost = 3;

/** The random choices for one fault, each in [0, 1). The planner gives them their meaning. */
type Draw = Readonly<Record<"placement" | "target" | "at" | "stretch" | "scale", number>>;

export interface Draws {
  readonly seed: number;
  readonly faults: readonly Draw[];
}

export function draws(maxFaults: number): Arbitrary<Draws> {
  const share = fc.nat(999_999).map((value) => value / 1e6);
  const draw = fc.record({ placement: share, target: share, at: share, stretch: share, scale: share });
  const faults = fc.array(draw, { minLength: Math.min(1, maxFaults), maxLength: maxFaults, size: "max" });
  return fc.noBias(fc.record({ seed: fc.nat(999_999), faults }));
}

function pick<T>(list: readonly T[], share: number): T | undefined {
  return list[Math.floor(share * list.length)];
}

/** A call or a timer in the application's code. It has one point before it, and one after it. */
export interface Site {
  readonly point: Point;
  /** True if each replica gets there at most once without faults, as with a migration. */
  readonly runsOnce: boolean;
  hasFault: boolean;
}

interface Aim {
  readonly target: string;
  /** Undefined if the target is a replica. */
  readonly site?: Site;
  readonly count: number;
  readonly kind: ServiceFaultKind;
  readonly length: Length;
  /** The run that leads to the point, unless the first run has reached it. */
  readonly prefix: Scenario | undefined;
  /** What each try adds to `cost`. The aim with the lowest cost is tried next. */
  readonly price: number;
  cost: number;
}

export interface PlannerOptions {
  readonly faults: readonly ServiceFaultKind[];
  readonly maxFaults: number;
  readonly durationMs: number;
  readonly ttlMs: number;
  readonly requestTimeoutMs: number;
  readonly replicas: readonly string[];
  /** The visits of the longest run without faults. */
  readonly survey: ReadonlyMap<string, Visits>;
}

/** What a run has shown about the service. */
interface Observed {
  readonly visits: ReadonlyMap<string, Visits>;
  readonly effective: Scenario;
  readonly run: { readonly hasPeerTraffic: boolean };
}

export class FaultPlanner {
  readonly #options: PlannerOptions;
  readonly #aims: Aim[] = [];
  /** The site of each point that has aims. */
  readonly #sites = new Map<string, Site>();
  /** How many more faults were aimed at the sites that run once than at the others. */
  #onceLead = 0;
  #hasCluster = false;
  #hasPeerTraffic = false;

  constructor(options: PlannerOptions, baseline: Observed) {
    this.#options = options;
    this.learn(baseline, true);
    for (const target of options.replicas) {
      this.#addAims(clockVariants, { target, count: options.durationMs, prefix: undefined });
    }
  }

  /** Adds the points that a run has reached. */
  learn({ effective, run, visits }: Observed, isBaseline: boolean = false): void {
    const { maxFaults, replicas, survey } = this.#options;
    this.#hasCluster ||= effective.hasCluster;
    this.#hasPeerTraffic ||= run.hasPeerTraffic;
    for (const [target, { afterFaults, count, point }] of visits) {
      const isSynchronous = point.kind === "call" && !visits.has(siteKey({ ...point, phase: "after" }));
      if (this.#sites.has(target) || isSynchronous || afterFaults >= maxFaults) continue;
      const twin = siteKey({ ...point, phase: point.phase === "before" ? "after" : "before" });
      const runsOnce = isBaseline && (survey.get(target)?.count ?? count) <= replicas.length;
      const site = this.#sites.get(twin) ?? { point, runsOnce, hasFault: false };
      this.#sites.set(target, site);
      const prefix = isBaseline
        ? undefined
        : { ...effective, faults: effective.faults.slice(0, afterFaults) };
      this.#addAims(variants[`${point.phase} ${point.kind}`], { target, site, count, prefix });
    }
    for (const { target } of effective.faults) {
      const site = this.#sites.get(target);
      if (site !== undefined) site.hasFault = true;
    }
  }

  /** The sites at which a fault of the chosen kinds is possible. Those that run repeatedly come first. */
  get sites(): readonly Site[] {
    const sites = new Set(
      this.#aims.flatMap(({ kind, site }) => (site && this.#canAffect(kind) ? site : [])),
    );
    return [...sites].sort((one, other) => Number(one.runsOnce) - Number(other.runsOnce));
  }

  #addAims(list: readonly Variant[], place: Pick<Aim, "target" | "site" | "count" | "prefix">): void {
    for (const variant of list) {
      const [kind, length] = variant.split(" ") as [ServiceFaultKind, Length];
      const price = priceOf(variant) * (place.prefix?.faults.length ? recoveryCost : 1);
      this.#aims.push({ ...place, kind, length, price, cost: price / 2 });
    }
  }

  #canAffect(kind: ServiceFaultKind): boolean {
    if (!this.#options.faults.includes(kind)) return false;
    if (kind === "partition") return this.#hasCluster || this.#hasPeerTraffic;
    return this.#hasCluster || (kind !== "leaderCrash" && kind !== "clusterCrash");
  }

  /** Returns either the silent kinds, or the others. */
  #kindsOfRun(isLate: boolean): readonly ServiceFaultKind[] {
    const kinds = serviceFaultKinds.filter((kind) => this.#canAffect(kind));
    const silent = kinds.filter((kind) => silentKinds.includes(kind));
    const others = kinds.filter((kind) => !silentKinds.includes(kind));
    const hasAim = this.#aims.some(({ kind }) => silent.includes(kind));
    return (isLate && hasAim) || others.length === 0 ? silent : others;
  }

  /** `isLate` is true for the last fifth of the runs. */
  plan({ seed, faults: drawn }: Draws, isLate: boolean): Scenario {
    const { durationMs, faults: kinds, maxFaults, replicas } = this.#options;
    const faults: ServiceFault[] = [];
    const allowed = this.#kindsOfRun(isLate);
    const timed = timedKinds.filter((kind) => allowed.includes(kind));
    // A fault that recurs passes a role on until it returns to a former holder.
    const recurs = drawn.length === maxFaults && seed % 2 === 0;
    for (const draw of drawn) {
      const previous = faults.at(-1);
      if (recurs && previous !== undefined && !replicas.includes(previous.target)) {
        faults.push({ ...previous, at: previous.at + 1 + Math.floor(3 * draw.at ** 2) });
        continue;
      }
      const isTimed = draw.placement < timedShare && timed.length > 0;
      const aim = isTimed ? undefined : this.#leastTried(allowed, draw, faults.length === 0);
      if (aim === undefined) {
        const kind = pick(timed, (draw.placement / timedShare) % 1);
        const target = pick(replicas, draw.target) ?? "";
        if (kind === undefined) continue;
        const forMs = this.#lengthMs(pick(timedLengths, (draw.scale * 100) % 1) ?? "short", draw);
        faults.push({ kind, forMs, target, at: Math.floor(draw.at * durationMs) });
        continue;
      }
      const { kind } = aim;
      const forMs = this.#lengthMs(aim.length, draw);
      faults.push({ kind, forMs, target: aim.target, at: Math.floor(draw.at * aim.count) });
      aim.cost += aim.price;
      if (aim.site !== undefined) this.#onceLead += aim.site.runsOnce ? 1 : -1;
      if (aim.prefix !== undefined) {
        return { ...aim.prefix, faults: [...aim.prefix.faults, ...faults].slice(0, maxFaults) };
      }
    }
    if (faults.length === 0 && drawn.length > 0 && kinds.length > 0) {
      throw invalidArgument(`The replicas make no call that these faults can affect: ${kinds.join(", ")}.`);
    }
    return { seed, durationMs, hasCluster: this.#hasCluster, faults };
  }

  #leastTried(allowed: readonly ServiceFaultKind[], draw: Draw, isFirst: boolean): Aim | undefined {
    let aims = this.#aims.filter(
      ({ kind, prefix }) => allowed.includes(kind) && (isFirst || prefix === undefined),
    );
    if (this.#onceLead > 0 && aims.some(({ site }) => site?.runsOnce === false)) {
      aims = aims.filter(({ site }) => !site?.runsOnce);
    }
    const least = Math.min(...aims.map(({ cost }) => cost));
    return pick(
      aims.filter(({ cost }) => cost === least),
      draw.target,
    );
  }

  #lengthMs(length: Length, { scale, stretch }: Draw): number {
    const { requestTimeoutMs, ttlMs } = this.#options;
    if (length === "short") return Math.ceil(1 + requestTimeoutMs * (scale < 0.2 ? 0.1 : 1.6) * stretch);
    const outlastedMs = length === "long" ? ttlMs : Math.max(ttlMs, ownTimeoutMs);
    return Math.ceil(outlastedMs * (1.1 + 0.6 * stretch));
  }
}
