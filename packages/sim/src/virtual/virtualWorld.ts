import {
  type Cancel,
  type Clock,
  invalidArgument,
  invalidOptions,
  isRecord,
  QuorateError,
  requireFunction,
  showValue,
  sleep,
  unreachable,
  whenAborted,
  yieldTurn,
} from "@quorate/base";
import {
  abortSignal,
  boolean,
  number,
  oneOf,
  optionSet,
  parseOptions,
  parseValue,
  satisfying,
  text,
  unchecked,
} from "@quorate/base/options";
import type { Cluster } from "@quorate/client";
import { type ClientOptions, resolveClientOptions } from "@quorate/client/internal";
import type { NodeCluster } from "@quorate/node";
import { connectClient } from "../cluster/client.ts";
import type { SimulatedCluster } from "../cluster/cluster.ts";
import type { SimulatedHost } from "../cluster/host.ts";
import {
  deploymentKinds,
  describeFault,
  type Fault,
  faultLabel,
  type ScriptedFault,
  timedKinds,
} from "../faults/fault.ts";
import type { LinkProfile } from "../network/paths.ts";
import { positive } from "../options.ts";
import { faultSchema } from "../schedule/json.ts";
import type { Stage } from "../stage.ts";
import { epochMs, type SimulatedProcess } from "../world/process.ts";
import type { DeterministicRandom } from "../world/random.ts";
import type { PendingCalls } from "./pendingCalls.ts";
import { inRealTime } from "./realTime.ts";

/**
 * The options of `connect()`. `endpoints` defaults to all nodes. Without a `token`, the client has full access. If
 * `token` is a function, it is called for each new connection, as a `tokenFile` would be read.
 */
export type VirtualClientOptions = Partial<ClientOptions> & { readonly token?: string | (() => string) };

const workFaults = ["throw", "crash", "hang", "block", "ignoreSignal"] as const;

/** A way in which the application's own code fails. See `world.failWork`. */
export type WorkFault = (typeof workFaults)[number];

export interface WorkFaultOptions {
  /** The signal that the work was given. It ends a `hang`. */
  readonly signal?: AbortSignal | undefined;
  /** How long `block` and `ignoreSignal` last. By default, there is no limit. */
  readonly forMs?: number | undefined;
}

const crashOptions = optionSet<{ readonly silent?: boolean }>({ silent: boolean });
const workFaultOptions = optionSet<WorkFaultOptions>({ signal: abortSignal, forMs: number(0, 1e9) });

/** `resolveClientOptions` checks the values. */
const clientOptions = optionSet<Omit<VirtualClientOptions, "followUnrelatedCluster">>({
  endpoints: unchecked,
  requestTimeoutMs: unchecked,
  sessionTtlMs: unchecked,
  session: unchecked,
  token: satisfying("a string or a function", (token) => ["string", "function"].includes(typeof token)),
});

interface Condition {
  readonly isMet: () => boolean;
  readonly met: () => void;
  readonly failed: (error: unknown) => void;
}

/**
 * The API with which a test controls the nodes, clients and time of a virtual cluster. Each client is a
 * separate process with its own host and clock. Faults take effect immediately, and all waits use virtual
 * time.
 */
export class VirtualWorld {
  /** The names of the nodes: n1, n2, … A node that a membership fault adds is not listed. */
  readonly nodes: readonly string[];
  /** The reference clock, which faults do not affect. */
  readonly clock: Clock;
  readonly #hostNames: readonly string[];
  readonly #stage: Stage;
  /** The network conditions while the profile's faults are stopped. */
  readonly #link: LinkProfile;
  #stopGenerating: Cancel | undefined;
  readonly #cluster: SimulatedCluster;
  readonly #clients: Map<string, SimulatedProcess> = new Map();
  readonly #calls: PendingCalls;
  readonly #conditions: Set<Condition> = new Set();
  readonly #invariants: Map<string, () => boolean> = new Map();
  /** The crashes and pauses of nodes that `start` and `resume` end, and that `heal` does not. */
  readonly #manual = new WeakSet<Fault>();
  readonly #pauseCounts: Map<string, number> = new Map();
  readonly #fail: (error: unknown) => void;
  readonly #resumeRandom: DeterministicRandom;
  #outside: Promise<void> | undefined;
  #outsideCount = 0;
  #isOver = false;

  /** @internal */
  constructor(stage: Stage, calls: PendingCalls, fail: (error: unknown) => void) {
    const { cluster } = stage;
    this.#stage = stage;
    this.#link = stage.world.paths.link;
    const { scheduler } = cluster.world;
    this.#fail = fail;
    this.#cluster = cluster;
    this.#calls = calls;
    this.#resumeRandom = cluster.world.random("wakings");
    this.#hostNames = cluster.hosts.map(({ name }) => name);
    this.nodes = cluster.hosts.filter(({ isSpare }) => !isSpare).map(({ name }) => name);
    this.clock = {
      nowMs: () => scheduler.nowMs,
      bootMs: () => scheduler.nowMs,
      wallMs: () => Math.floor(epochMs + scheduler.nowMs),
      after: (delayMs, fn) => scheduler.schedule(delayMs, undefined, fn),
      defer: (fn) => void scheduler.schedule(0, undefined, fn),
    };
  }

  /** The virtual time since the nodes were started. */
  get nowMs(): number {
    return this.#cluster.world.scheduler.nowMs;
  }

  /** The name of the leader with the highest term, or undefined if there is no leader. */
  get leader(): string | undefined {
    return this.#cluster.leader()?.name;
  }

  /**
   * Connects a new client in the process `name`, and starts that process if necessary. Throws
   * `INVALID_OPTIONS` for an invalid name or option.
   */
  connect(name: string, options: VirtualClientOptions = {}): Cluster {
    this.#requireOpen();
    const isFree = (value: unknown) =>
      typeof value === "string" && /^[\w.-]{1,64}$/.test(value) && !this.#hostNames.includes(name);
    const expected = "1 to 64 letters, digits or -._, and different from all node names";
    parseValue(satisfying(expected, isFree), name, "The name of a client");
    const { token } = parseOptions(clientOptions, options, "this call");
    const { world, hosts } = this.#cluster;
    const made = connectClient(world, this.#startedClient(name), {
      ...resolveClientOptions({ endpoints: hosts.map(({ address }) => address), ...options }),
      token: typeof token === "string" ? () => token : token,
    });
    return this.#calls.watched<Cluster>(name, made);
  }

  /** Returns the node's embedded client, as `join()` would. Throws `INVALID_OPTIONS` if the node is down. */
  node(name: string): NodeCluster {
    this.#requireOpen();
    const store = this.#host(name).running?.store;
    if (store === undefined) throw invalidOptions(`${name} is down: start it, and wait until it is up.`);
    return this.#calls.watched<NodeCluster>(name, store);
  }

  /** Resolves after `ms` of virtual time. */
  sleep(ms: number): Promise<void> {
    this.#requireOpen();
    if (typeof ms !== "number" || !Number.isFinite(ms))
      return Promise.reject(invalidArgument(`ms must be a finite number, but is ${showValue(ms)}`));
    const { scheduler } = this.#cluster.world;
    const passed = new Promise<void>((resolve) => {
      scheduler.schedule(ms, undefined, resolve);
    });
    return this.#calls.follow("world", `sleep(${ms})`, passed);
  }

  /** Resolves as soon as `condition` is true. The condition is evaluated after each event. */
  until(condition: () => boolean): Promise<void> {
    this.#requireOpen();
    const met = new Promise<void>((resolve, reject) => {
      requireFunction(condition, "The condition");
      this.#conditions.add({ isMet: condition, met: resolve, failed: reject });
    });
    const code = (typeof condition === "function" ? String(condition) : "").replace(/\s+/g, " ");
    return this.#calls.follow("world", `until(${code.length > 80 ? `${code.slice(0, 80)}…` : code})`, met);
  }

  /**
   * Checks `condition` after every later event. If `condition` returns false, the run rejects with an
   * `INVARIANT_VIOLATED` error that includes `message`. If `condition` throws, the run rejects with that error.
   */
  always(message: string, condition: () => boolean): void {
    this.#requireOpen();
    parseValue(text, message, "The message");
    requireFunction(condition, "The condition");
    this.#invariants.set(message, condition);
  }

  /** Runs `fn` in real time, for example to use a database. Virtual time stops until `fn` settles. */
  outside<T>(fn: () => T | Promise<T>): Promise<T> {
    this.#requireOpen();
    const result = inRealTime(async () => {
      requireFunction(fn, "The argument of outside()");
      return fn();
    });
    this.#outsideCount += 1;
    const done = (): void => {
      this.#outsideCount -= 1;
    };
    const settled = result.then(done, done);
    const before = this.#outside;
    this.#outside = before === undefined ? settled : before.then(() => settled);
    return this.#calls.follow("world", "outside(…)", result);
  }

  /** Pauses a process as if its event loop were blocked. The pause ends after `forMs`, or when `resume` is called. */
  pause(name: string, forMs?: number): void {
    this.#pauseProcess(name, false, forMs);
  }

  /** Like `pause`, but suspends the whole machine. The clock's `nowMs` stops, while `bootMs` keeps running. */
  suspend(name: string, forMs?: number): void {
    this.#pauseProcess(name, true, forMs);
  }

  /** Resumes a paused process and delivers its pending events. Does nothing if the process is not paused. */
  resume(name: string): void {
    const host = this.#hostOrUndefined(name);
    const process = this.#process(name);
    if (!process.isPaused) return;
    if (host !== undefined) {
      this.#stage.nemesis.heal(
        (fault) => (fault.kind === "pause" || fault.kind === "suspend") && fault.node === name,
      );
    } else {
      this.#note(name, "resumed");
      // An event loop may run either timers or I/O first.
      process.resume(this.#resumeRandom.happens(0.5));
    }
  }

  /** Kills a process. If `silent` is true, its machine loses power, so its peers detect the crash only by a timeout. */
  crash(name: string, options: { readonly silent?: boolean } = {}): void {
    const { silent = false } = parseOptions(crashOptions, options, "this call");
    const process = this.#process(name);
    const fault = { kind: "crash", node: name, silent, forMs: Infinity } as const;
    if (this.#hostNames.includes(name)) this.#injectManual(fault);
    else {
      this.#noteFault(fault);
      process.kill();
      this.#cluster.world.network.processEnded(process, silent);
    }
  }

  /**
   * Simulates a fault of the application's code in the process `name`. Await the result inside a job or handler.
   *
   * - `throw` rejects at once.
   * - `crash` kills the process, and never settles.
   * - `hang` waits until `signal` aborts, and then rejects with its reason.
   * - `block` blocks the event loop of the process for `forMs`, and then resolves.
   * - `ignoreSignal` resolves after `forMs`, whether or not `signal` aborts.
   */
  async failWork(name: string, fault: WorkFault, options: WorkFaultOptions = {}): Promise<void> {
    parseValue(oneOf(workFaults), fault, "The fault");
    const { signal, forMs } = parseOptions(workFaultOptions, options, "this call");
    const never = new Promise<never>(() => {});
    // Promise callbacks still run during the event in which their process was killed or paused.
    if (this.stateOf(name) === "down") return never;
    const { clock } = this.#process(name);
    while (this.stateOf(name) === "paused") await yieldTurn(clock);
    if (fault === "crash" || fault === "block") this.#note(name, `work fails: ${fault}`);
    else this.#stage.world.trace.fault(`${fault} ${name}`, `${name} work fails: ${fault}`);
    switch (fault) {
      case "throw":
        throw new Error("Simulated failure of the work.");
      case "crash":
        this.crash(name);
        return never;
      case "hang":
        await (signal === undefined ? never : whenAborted(signal));
        throw signal?.reason;
      case "block":
        this.pause(name, forMs);
        return yieldTurn(clock);
      case "ignoreSignal":
        await (forMs === undefined ? never : sleep(clock, forMs));
        return;
      default:
        return unreachable(fault);
    }
  }

  /** Returns the state of a node's or a client's process. */
  stateOf(name: string): "running" | "paused" | "down" {
    this.#requireName(name);
    const process = this.#hostOrUndefined(name)?.process ?? this.#clients.get(name);
    if (process?.isAlive !== true) return "down";
    return process.isPaused ? "paused" : "running";
  }

  /** Starts a node that is down. To start a client, use `connect`. */
  start(name: string): void {
    this.#requireOpen();
    const host = this.#host(name);
    if (host.isUp) throw invalidOptions(`${name} is already running.`);
    this.#cluster.start(host);
  }

  /**
   * Cuts all network paths between different groups until `heal` is called. Neither end of a path is notified. If only
   * one group is given, that group is cut off from all other nodes and clients.
   */
  partition(...groups: readonly (readonly string[])[]): Fault {
    return this.inject({ kind: "partition", groups });
  }

  /** Cuts the path from `from` to `to` without notifying either end. The opposite direction is unaffected. */
  cut(from: string, to: string): Fault {
    this.#requireName(from);
    this.#requireName(to);
    return this.inject({ kind: "partition", cuts: [[from, to]] });
  }

  /**
   * Injects a fault of any kind that a schedule can hold. It ends after `forMs`, or when the returned object is passed
   * to `heal`. Throws `INVALID_OPTIONS` if the fault is invalid, or if it needs autopilot and the run has no profile.
   */
  inject(fault: ScriptedFault): Fault {
    this.#requireOpen();
    const isOpenEnded =
      isRecord(fault) &&
      (fault.forMs ?? Infinity) === Infinity &&
      !timedKinds.some((kind) => kind === fault.kind);
    const schema = faultSchema(this.#hostNames, [...this.#clients.keys()]);
    parseValue(schema, isOpenEnded ? { ...fault, forMs: 0 } : fault, "fault");
    if (deploymentKinds.includes(fault.kind) && !this.#stage.profile.autopilot)
      throw invalidOptions(
        `The fault ${fault.kind} needs autopilot. Pass a profile that runs it, such as {}.`,
      );
    const injected = { ...fault, forMs: fault.forMs ?? Infinity };
    this.#stage.nemesis.inject(injected);
    return injected;
  }

  /**
   * Ends a fault that `inject`, `partition` or `cut` returned. Other faults stay in effect, even on the same node or
   * path. Without an argument, ends all of these faults and the current faults of the profile. Lost data and changes of
   * the membership are not undone.
   */
  heal(fault?: Fault): void {
    const { nemesis } = this.#stage;
    if (fault !== undefined && !nemesis.injected.some((each) => each.fault === fault))
      throw invalidArgument(
        `Expected the result of inject(), partition() or cut(), but got ${showValue(fault)}.`,
      );
    const label = fault === undefined ? "every fault heals" : `${faultLabel(fault)} heals`;
    this.#note("##", label);
    this.#stage.world.trace.observer?.faulted({ label, message: label, isEnd: true });
    nemesis.heal((each) => (fault === undefined ? !this.#manual.has(each) : each === fault));
  }

  /** Stops the random faults of the profile, including those of its links, and calls `heal()`. */
  stopFaults(): void {
    this.heal();
    this.#stopGenerating?.();
    this.#stopGenerating = undefined;
    this.#stage.world.paths.link = this.#link;
  }

  /** Starts the random faults of the profile again after `stopFaults`. */
  startFaults(): void {
    this.#requireOpen();
    const { nemesis, profile, world } = this.#stage;
    world.paths.link = profile.link;
    this.#stopGenerating ??= nemesis.generate();
  }

  /** Makes a process's clock and timers run `rate` times as fast as the reference clock. */
  setClockRate(name: string, rate: number): void {
    parseValue(positive(100), rate, "The rate of a clock");
    const process = this.#process(name);
    this.#noteFault({ kind: "clockRate", node: name, rate, forMs: Infinity });
    this.#hostOrUndefined(name)?.setClockRate(rate);
    process.clock.setRate(rate);
  }

  /** Moves a process's clock forward. Timers that become due fire immediately. */
  bumpClock(name: string, byMs: number): void {
    parseValue(number(0, 1e9), byMs, "byMs");
    const process = this.#process(name);
    this.#noteFault({ kind: "clockBump", node: name, forMs: byMs });
    process.clock.bump(byMs);
  }

  /**
   * Sets the wall clock of a running process, in ms since 1970. Timers and leases are not affected. By default,
   * a run starts at 2030-01-01T00:00:00Z.
   */
  setWallClock(name: string, wallMs: number): void {
    parseValue(number(0, 1e14), wallMs, "wallMs");
    const process = this.#process(name);
    this.#stage.world.trace.fault(`wall clock ${name}`, `the wall clock of ${name} is set to ${wallMs}`);
    process.clock.setWall(wallMs);
  }

  /** Adds a line to the trace. The line affects the trace hash. */
  note(line: string): void {
    this.#note("test", parseValue(text, line, "The note"));
  }

  /** Checks the `always` conditions after an event. @internal */
  afterEvent(): void {
    for (const [message, condition] of this.#invariants) {
      try {
        if (!condition()) this.#stage.history.fail("always", message);
      } catch (error) {
        this.#fail(error);
      }
    }
  }

  /**
   * Resolves the `until` calls whose conditions hold. Returns true if any call settled or an `outside` call is pending.
   * If the result is true, the caller must stop advancing virtual time. @internal
   */
  mustStop(): boolean {
    let isAnyMet = false;
    for (const condition of this.#conditions) {
      try {
        if (!condition.isMet()) continue;
        condition.met();
      } catch (error) {
        condition.failed(error);
      }
      this.#conditions.delete(condition);
      isAnyMet = true;
    }
    return isAnyMet || this.#outsideCount > 0;
  }

  /** Resolves when no `outside` call is pending. @internal */
  async settled(): Promise<void> {
    while (this.#outsideCount > 0) await this.#outside;
  }

  /** Returns a suffix that says why a process cannot run, or "" if the process is running. @internal */
  impairmentOf(name: string): string {
    if (!this.#hostNames.includes(name) && !this.#clients.has(name)) return "";
    return { running: "", paused: " (paused)", down: " (killed)" }[this.stateOf(name)];
  }

  /** @internal */
  end(): void {
    this.#isOver = true;
  }

  #startedClient(name: string): SimulatedProcess {
    const known = this.#clients.get(name);
    if (known?.isAlive === true) return known;
    const process = this.#cluster.world.process(name);
    this.#note(name, "process starts");
    this.#clients.set(name, process);
    return process;
  }

  #pauseProcess(name: string, isSuspended: boolean, forMs: number | undefined): void {
    if (forMs !== undefined) parseValue(number(0, 1e9), forMs, "forMs");
    const process = this.#process(name);
    if (process.isPaused) throw invalidOptions(`${name} is already paused.`);
    const fault = { kind: isSuspended ? "suspend" : "pause", node: name, forMs: forMs ?? Infinity } as const;
    if (this.#hostNames.includes(name)) {
      this.#injectManual({ ...fault, ...(!isSuspended && { timersFirst: this.#resumeRandom.happens(0.5) }) });
      return;
    }
    this.#noteFault(fault);
    if (isSuspended) process.suspend();
    else process.pause();
    const pause = (this.#pauseCounts.get(name) ?? 0) + 1;
    this.#pauseCounts.set(name, pause);
    if (forMs === undefined) return;
    this.#cluster.world.scheduler.schedule(forMs, undefined, () => {
      // If the process was resumed and then paused again, this timer must not end the newer pause.
      if (this.#pauseCounts.get(name) !== pause) return;
      if (process.isAlive && this.#process(name) === process) this.resume(name);
    });
  }

  /** Returns the named process. Throws if the process is down. */
  #process(name: string): SimulatedProcess {
    this.#requireOpen();
    this.#requireName(name);
    const process = this.#hostOrUndefined(name)?.process ?? this.#clients.get(name);
    if (process?.isAlive !== true) throw invalidOptions(`${name} is down.`);
    return process;
  }

  #hostOrUndefined(name: string): SimulatedHost | undefined {
    return this.#cluster.hosts.find((host) => host.name === name);
  }

  #host(name: string): SimulatedHost {
    parseValue(text, name, "The name");
    const host = this.#hostOrUndefined(name);
    if (host === undefined)
      throw invalidOptions(`Unknown node ${name}. Nodes: ${this.#hostNames.join(", ")}.`);
    return host;
  }

  #requireName(name: string): void {
    parseValue(text, name, "The name");
    if (this.#hostNames.includes(name) || this.#clients.has(name)) return;
    const names = [...this.#hostNames, ...this.#clients.keys()];
    throw invalidOptions(`Unknown node or client ${name}. Known names: ${names.join(", ")}.`);
  }

  #requireOpen(): void {
    if (this.#isOver)
      throw new QuorateError("CLOSED", "The virtual cluster is closed because its callback has ended.");
  }

  #injectManual(fault: Fault): void {
    this.#manual.add(fault);
    this.#stage.nemesis.inject(fault);
  }

  #noteFault(fault: Fault): void {
    this.#stage.world.trace.fault(faultLabel(fault), describeFault(fault));
  }

  #note(who: string, text: string): void {
    this.#requireOpen();
    this.#cluster.world.trace.note(who, text);
  }
}
