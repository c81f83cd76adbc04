/** One run of `checkService`: starts the replicas, injects the faults of a scenario, and checks the conditions. */
import { type Cancel, isThenable, propertiesOf, QuorateError, unreachable } from "@quorate/base";
import type { Cluster } from "@quorate/client";
import { type Recorder, type Stage, verdictOf } from "@quorate/sim-cluster";
import { type Connection, gatewayTimeoutMs } from "../nodejs/net/connection.ts";
import { ExternalCall } from "../nodejs/runtime/externalCall.ts";
import { isAssertion, type Point, Run, type UncaughtError } from "../nodejs/runtime/run.ts";
import { duration } from "../story/story.ts";
import { deathError } from "../virtualCluster/failure.ts";
import { describeRemoteFault } from "../virtualCluster/remote.ts";
import { openVirtualStage, play } from "../virtualCluster/virtualCluster.ts";
import type { VirtualWorld } from "../virtualCluster/virtualWorld.ts";
import {
  hitsMessage,
  methodKey,
  nameOf,
  type Scenario,
  type ServiceFault,
  silentKinds,
  siteKey,
  type Visits,
} from "./faults.ts";
import { addHosts, startLoad, untilListening } from "./load.ts";
import type { ResolvedServiceOptions } from "./options.ts";

/** How long a replica that has exited stays down. */
const restartMs = 1_000;
/** How long the load continues after a fault has ended, so that its effects can show. */
const aftermathMs = 5_000;
/** Faults outlast longer leases only if the option `client` asks for that, because a run would take too long. */
const maxTtlMs = 300_000;
/** How long a wall clock stays wrong. */
const skewedMs = 15_000;
const testClient = "test";
const withoutSilence =
  'To search without such faults, import serviceFaultKinds from "@quorate/sim/property", and add the option\n' +
  'faults: serviceFaultKinds.filter((kind) => kind !== "silentConnection" && kind !== "lostHost")';

/** The `sometimes` conditions that have not held yet, and when each of them is checked. */
export type Unmet = Map<string, "event" | "end">;

function falseIfAssertion(error: unknown): false {
  if (isAssertion(error)) return false;
  throw error;
}

export class ServiceRun {
  readonly scenario: Scenario;
  readonly stage: Stage;
  readonly run: Run;
  readonly replicas: readonly string[];
  requestTimeoutMs: number;
  readonly visits: Map<string, Visits> = new Map();
  /** When the replicas last reached a new call site, in ms since their start. */
  lastNewMs = 0;
  /** The longest TTL of the session and the leases. */
  ttlMs: number;
  /** The faults that occurred, in order, each with the form that a replay uses. */
  readonly injected: Map<ServiceFault, ServiceFault> = new Map();
  /** The uncaught errors that have killed a replica, each with the scenario that leads up to it. */
  readonly deaths: { readonly uncaught: UncaughtError; readonly scenario: Scenario }[] = [];
  /** True if the run was abandoned, because its scenario has no cluster and the code called Quorate. */
  lacksCluster = false;
  /** The conditions whose last result was undefined. */
  readonly withoutResult: Set<string> = new Set();
  readonly #options: ResolvedServiceOptions;
  readonly #unmet: Unmet;
  readonly #prints: boolean;
  readonly #methodCounts = new Map<string, number>();
  readonly #downForMs = new Map<string, number>();
  #world!: VirtualWorld;
  #created: { readonly state: unknown } | undefined;
  #startMs = 0;
  #loadStartMs = 0;
  #recoveredAtMs = 0;
  #deploys = 0;
  #isCalm = false;

  constructor(
    options: ResolvedServiceOptions,
    scenario: Scenario,
    unmet: Unmet,
    observers: { readonly recorder?: Recorder },
  ) {
    const { nodes = 3, heartbeatMs = 50, machines = [], client, embedded, replicas, startsAt } = options;
    this.#options = options;
    this.#unmet = unmet;
    this.#prints = options.replay !== undefined && observers.recorder === undefined;
    this.scenario = scenario;
    this.stage = openVirtualStage(
      { nodes, heartbeatMs, machines, startsAt, seed: scenario.seed, ...observers },
      client,
    );
    this.run = new Run(this.stage.world, true);
    this.run.story.hidden = testClient;
    if (observers.recorder) observers.recorder.steps = this.run.story.steps;
    const { cluster } = this.stage;
    for (const host of cluster.hosts) options.service?.configure(host);
    const { requestTimeoutMs, sessionTtlMs } = cluster.host("n1").clientOptions;
    this.requestTimeoutMs = requestTimeoutMs;
    this.ttlMs = sessionTtlMs;
    this.replicas = embedded
      ? cluster.hosts.map(({ name }) => name)
      : [..."abcdefghijklmnopqrstuvwxyz".slice(0, replicas)];
  }

  /** Identifies what failed, or is undefined if the run passed. */
  get failure(): string | undefined {
    const [violation] = this.stage.history.violations;
    if (violation?.invariant === "callback succeeds") return `error ${propertiesOf(violation.cause).name}`;
    return violation?.invariant === "always" || violation?.invariant === "eventually"
      ? violation.message
      : violation?.invariant;
  }

  /** The scenario without the faults that did not occur. */
  get effective(): Scenario {
    return { ...this.scenario, faults: [...this.injected.keys()] };
  }

  /** The scenario in the form that a replay uses. */
  get replayed(): Scenario {
    return { ...this.scenario, faults: [...this.injected.values()] };
  }

  /** For each request from the test that follows another, whether it began before that one ended. */
  get requestOverlaps(): readonly boolean[] {
    const requests = this.run.story.steps.filter(({ subkind }) => subkind === "inbound");
    return requests.slice(1).map(({ startMs }, at) => startMs < Number(requests[at]?.endMs));
  }

  async play(): Promise<this> {
    if (this.scenario.hasCluster) {
      this.stage.cluster.startAll();
    } else {
      this.stage.world.network.onDial = () => {
        this.lacksCluster = true;
        this.run.fail(new QuorateError("UNAVAILABLE", "This run has no cluster."));
      };
    }
    await play(this.stage, this.run, (world) => this.#script(world), Infinity);
    if (this.run.hasSilence) this.run.story.remedies.add(withoutSilence);
    if (this.#created !== undefined) await this.#options.teardown?.(this.#created.state);
    return this;
  }

  async #script(world: VirtualWorld): Promise<void> {
    const { always, endLoad, load, setup, sometimes } = this.#options;
    this.#world = world;
    const cluster = world.connect(testClient);
    const state = await this.#hook("state", () => this.#options.state?.());
    this.#created = { state };
    addHosts(world, this.#options, state);
    if (setup) await this.#hook("setup", () => setup(state, cluster));
    for (const [name, condition] of Object.entries(always)) {
      world.always(name, () => condition(state));
    }
    if (this.#unmet.size > 0) {
      world.until(() => this.#checkSometimes(state, cluster)).catch((error) => this.run.fail(error));
    }
    this.#startReplicas(state);
    if (load) await untilListening(world, this.replicas);
    const stopLoad = load && startLoad(world, this.#options, { state, cluster });
    this.#loadStartMs = world.nowMs;
    do await world.sleep(Math.max(100, this.#calmAtMs - world.nowMs));
    while (world.nowMs < this.#calmAtMs || this.#deploys > 0);
    const known = new Set(this.visits.keys());
    this.#isCalm = true;
    this.run.onPoint = (point) => known.add(siteKey(point));
    if (endLoad) await this.#hook("endLoad", () => endLoad(state, cluster));
    const cancelLimit = this.#limit("load", " Its signal has aborted. Check signal.aborted in its loops.");
    await stopLoad?.();
    cancelLimit();
    if (endLoad || load) await world.sleep(aftermathMs);
    // A condition may wait for a job that was not due yet. A timer alone, such as that of an idle pool, is no job.
    this.run.onPoint = (point) => {
      if (point.process === testClient || point.kind === "timer" || known.has(siteKey(point))) return;
      known.add(siteKey(point));
      this.lastNewMs = world.nowMs - this.#startMs;
    };
    await this.#checkEventually(state, cluster);
    for (const [name, when] of this.#unmet) {
      if (
        when === "end" &&
        (await this.#holds(name, () => sometimes[name]?.(state, cluster)).catch(falseIfAssertion))
      ) {
        this.#unmet.delete(name);
      }
    }
  }

  async #holds(name: string, condition: () => unknown): Promise<boolean> {
    const result = await this.#hook(`"${name}"`, condition);
    this.withoutResult[result === undefined ? "add" : "delete"](name);
    try {
      return verdictOf(result, `The condition "${name}"`) === true;
    } catch (error) {
      // `eventually` would try again after an error.
      this.run.fail(error);
      return false;
    }
  }

  /** Limits how long the test's own code may wait. After a silent fault, the service is the likely cause. */
  #limit(name: string, remedy: string = ""): Cancel {
    // One request without a response is no failure by itself.
    const ms = this.#options.withinMs + (this.run.hasSilence ? gatewayTimeoutMs : 0);
    const message = `${name} has not ended after ${ms} ms of virtual time (withinMs).${remedy}`;
    return this.#world.clock.after(ms, () => {
      if (!this.run.hasSilence) return this.run.fail(new QuorateError("TIMED_OUT", message));
      this.run.story.note("", `${name} has not returned in ${duration(ms)}`);
      this.stage.history.fail("eventually", name.replace(/^"(.*)"$/s, "$1"));
    });
  }

  async #hook<T>(name: string, fn: () => T | Promise<T>): Promise<T> {
    const cancel = this.#limit(name);
    const isSetup = name === "state" || name === "setup";
    try {
      return await new ExternalCall(this.#world.test, name, isSetup).call(fn);
    } finally {
      cancel();
      await this.#world.sleep(0);
    }
  }

  #checkSometimes(state: unknown, cluster: Cluster): boolean {
    for (const [name, when] of this.#unmet) {
      const calls = this.run.waiting.size;
      let result: unknown;
      try {
        result = when === "event" && this.#options.sometimes[name]?.(state, cluster);
      } catch (error) {
        result = falseIfAssertion(error);
      }
      if (isThenable(result) || this.run.waiting.size > calls) {
        this.#unmet.set(name, "end");
        Promise.resolve(result).catch((error) => isAssertion(error) || this.run.fail(error));
      } else if (result !== false && verdictOf(result, `The condition "${name}"`)) this.#unmet.delete(name);
    }
    return false;
  }

  async #checkEventually(state: unknown, cluster: Cluster): Promise<void> {
    const world = this.#world;
    const endMs = world.nowMs + this.#options.withinMs;
    const firstFalse = async (): Promise<{ readonly name: string; readonly error?: unknown } | undefined> => {
      for (const [name, condition] of Object.entries(this.#options.eventually)) {
        this.run.story.examined = [];
        try {
          if (!(await this.#holds(name, () => condition(state, cluster)))) return { name };
        } catch (error) {
          return { name, error };
        }
      }
      return undefined;
    };
    const random = this.run.random("eventually");
    this.run.story.pin();
    if (this.scenario.durationMs > this.faultsEndMs) {
      this.run.story.boundariesMs.push(this.#calmAtMs, world.nowMs);
    }
    for (let found = await firstFalse(); found !== undefined; found = await firstFalse()) {
      if (world.nowMs >= endMs) {
        this.run.story.note("", `the condition has not become true in ${duration(this.#options.withinMs)}`);
        return this.stage.history.fail("eventually", found.name, found.error);
      }
      // A fixed interval could always meet periodic work at the same step.
      await world.sleep(random.between(200, 1_800));
    }
  }

  #startReplicas(state: unknown): void {
    const { client, embedded, failOnUncaughtError, replica, service } = this.#options;
    const { run, scenario } = this;
    const world = this.#world;
    this.#startMs = world.nowMs;
    run.onPoint = (point) => point.process === testClient || this.#reach(point);
    run.onGrant = (leftMs) => {
      // The holder of an election gives up after two thirds of the TTL.
      if (leftMs < maxTtlMs) this.ttlMs = Math.max(this.ttlMs, 1.5 * leftMs);
    };
    run.onFatalError = (uncaught) => {
      const ignoredErrors = this.deaths.length;
      this.deaths.push({ uncaught, scenario: { ...this.replayed, ignoredErrors } });
      if (!failOnUncaughtError || ignoredErrors < (scenario.ignoredErrors ?? 0)) return;
      this.stage.history.fail("always", "no replica dies of an uncaught error", deathError(uncaught));
    };
    world.processes.onExit = (name) => {
      world.clock.after(this.#downForMs.get(name) ?? restartMs, () => world.processes.start(name));
      this.#downForMs.delete(name);
    };
    const program = service?.program({
      run,
      state,
      world,
      prints: this.#prints,
      onFailedStart: () => this.#extendBy(restartMs),
      onClient: ({ requestTimeoutMs, sessionTtlMs }) => {
        this.requestTimeoutMs = Math.max(this.requestTimeoutMs, Math.min(requestTimeoutMs, maxTtlMs));
        this.ttlMs = Math.max(this.ttlMs, Math.min(sessionTtlMs, maxTtlMs));
      },
    });
    for (const name of this.replicas) {
      if (program) {
        world.processes.install(name, program);
      } else {
        world.process(
          name,
          (context) => replica?.(Object.assign(context, { state })),
          embedded ? undefined : client,
        );
      }
      for (const fault of scenario.faults.filter(({ target }) => target === name)) {
        world.clock.after(fault.at, () => this.#isCalm || this.#inject(fault, fault, name));
      }
    }
  }

  #reach(point: Point): void {
    const site = siteKey(point);
    const method = methodKey(point);
    if (!this.visits.has(site)) this.lastNewMs = this.#world.nowMs - this.#startMs;
    const visits = this.visits.get(site) ?? { point, afterFaults: this.injected.size, count: 0 };
    const count = this.#methodCounts.get(method) ?? 0;
    for (const fault of this.scenario.faults) {
      if (
        (fault.target === site && fault.at === visits.count) ||
        (fault.target === method && fault.at === count)
      ) {
        this.#inject(fault, { ...fault, target: method, at: count }, point.process, point);
      }
    }
    visits.count += 1;
    this.visits.set(site, visits);
    this.#methodCounts.set(method, count + 1);
  }

  #inject(fault: ServiceFault, replayed: ServiceFault, name: string, point?: Point): void {
    const world = this.#world;
    const isActive = ["starting", "running"].includes(world.stateOf(name));
    const action = isActive ? this.#actionOf(fault, name, point) : undefined;
    if (action === undefined) return;
    const { kind, forMs } = fault;
    const [text, inject] = action;
    const isOwn = !["outage", "leaderCrash", "clusterCrash"].includes(kind) || point !== undefined;
    const when = point?.kind === "timer" ? "during" : point?.phase;
    const where = point === undefined ? "" : ` ${hitsMessage(kind) ? "at" : when} ${nameOf(point)}`;
    const site = (point?.kind === "timer" && point.site.path) || point?.site.place;
    const isSpan = ["partition", "lateRequest", "outage"].includes(kind);
    this.injected.set(fault, replayed);
    this.run.hasSilence ||= silentKinds.includes(kind);
    this.run.story.fault(isOwn ? name : "", `${text}${where}`, inject, site, isSpan ? forMs : 0);
    // A process that died keeps its leases and messages until its session expires.
    const mayKill = /crash|lostHost/i.test(kind);
    this.#extendBy(kind === "clusterCrash" ? forMs + this.ttlMs : Math.max(forMs, mayKill ? this.ttlMs : 0));
  }

  #extendBy(ms: number): void {
    this.#recoveredAtMs = Math.max(this.#recoveredAtMs, this.#world.nowMs + ms + aftermathMs);
  }

  /** When the effects of the faults have ended, in ms since the start of the load. */
  get faultsEndMs(): number {
    return Math.max(0, this.#recoveredAtMs - this.#loadStartMs);
  }

  get #calmAtMs(): number {
    return this.#loadStartMs + Math.max(this.scenario.durationMs, this.faultsEndMs);
  }

  #actionOf(
    { kind, forMs }: ServiceFault,
    name: string,
    point?: Point,
  ): readonly [string, () => unknown] | undefined {
    const world = this.#world;
    const { leader, nodes, remotes } = world;
    const length = `for ${duration(forMs)}`;
    switch (kind) {
      case "crash":
        this.#downForMs.set(name, forMs);
        return ["CRASHES", () => world.crash(name)];
      case "lostHost":
        this.#downForMs.set(name, forMs);
        return ["LOSES ITS MACHINE", () => world.crash(name, { silent: true })];
      case "silentConnection": {
        const found = this.#connectionOf(name, point);
        return found && ["CONNECTION GOES SILENT", () => found.silence()];
      }
      case "pause":
        return [`PAUSED ${length}`, () => world.pause(name, forMs)];
      case "partition": {
        const others = this.scenario.hasCluster ? "the cluster" : "the other replicas";
        return [`CUT OFF from ${others} ${length}`, () => world.inject({ kind, groups: [[name]], forMs })];
      }
      case "clockAhead":
        return [`CLOCK JUMPS ${duration(forMs)} AHEAD`, () => this.#skewClock(name, forMs)];
      case "clockBehind":
        return [`CLOCK JUMPS ${duration(forMs)} BACK`, () => this.#skewClock(name, -forMs)];
      case "deploy":
        return ["GETS SIGTERM from a rolling deploy", () => this.#deploy(name)];
      case "leaderCrash":
        if (leader === undefined) return undefined;
        return [
          `RAFT LEADER ${leader} CRASHES`,
          () => world.inject({ kind: "crash", node: leader, silent: true, forMs }),
        ];
      case "clusterCrash":
        for (const node of nodes) this.#downForMs.set(node, forMs);
        return [`ALL NODES DOWN ${length}`, () => world.inject({ kind: "crashAll", silent: false, forMs })];
      case "lateRequest":
      case "lostRequest":
      case "lostResponse":
      case "outage": {
        if (point?.kind === "call") {
          const cuts = nodes.map((node) => [node, name] as const);
          return [`GETS NO RESPONSES ${length}`, () => world.inject({ kind: "partition", cuts, forMs })];
        }
        const services = point?.service ? [point.service] : [...remotes.services.keys()];
        if (services.length === 0) return undefined;
        const names = services.map((each) => remotes.serviceOf(each).name ?? point?.connection?.address);
        return [
          describeRemoteFault(kind, forMs, names),
          () => services.map((each) => remotes.inject(each, kind, forMs)),
        ];
      }
      default:
        return unreachable(kind);
    }
  }

  /** Returns the connection of the point, or without a point a random one of the replica. */
  #connectionOf(name: string, point?: Point): Connection | undefined {
    const own = [...this.#world.network.connections].filter((each) => each.leaves(name));
    if (point !== undefined) return own.find((each) => each === point.connection);
    return own[Math.floor(this.run.random("silence").fraction() * own.length)];
  }

  /** Moves the wall clock of a replica, and corrects it later, as a time daemon would. */
  #skewClock(name: string, byMs: number): void {
    const world = this.#world;
    const process = world.processes.processOf(name);
    world.setWallClock(name, Math.max(0, world.clockOf(name).wallMs() + byMs));
    world.clock.after(skewedMs, () => {
      if (!process?.isAlive) return;
      process.clock.setWall(world.clock.wallMs());
      this.run.story.note(name, "its clock is corrected");
    });
    // The dates that a fast clock has produced stay in the future for a while.
    this.#extendBy(skewedMs + Math.max(0, byMs));
  }

  async #deploy(first: string): Promise<void> {
    const world = this.#world;
    this.#deploys += 1;
    for (const name of new Set([first, ...this.replicas])) {
      const process = world.processes.processOf(name);
      if (!process?.isAlive) continue;
      if (name !== first) this.run.story.note(name, "gets SIGTERM", "", { subkind: "sigterm" });
      const { code } = await (name === first ? world.stop(name) : world.processes.stop(process));
      this.#extendBy(code === 0 ? restartMs : this.ttlMs);
      await new Promise<void>((resolve) => world.clock.after(2 * restartMs, resolve));
    }
    this.#deploys -= 1;
  }
}
