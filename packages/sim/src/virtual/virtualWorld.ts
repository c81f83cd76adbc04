import {
  type Clock,
  invalidArgument,
  invalidOptions,
  type Network,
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
import { type ClientOptions, createCluster, resolveClientOptions } from "@quorate/client/internal";
import type { NodeCluster } from "@quorate/node";
import { onBehalfOf } from "@quorate/transport/links";
import type { SimulatedCluster } from "../cluster/cluster.ts";
import type { SimulatedHost } from "../cluster/host.ts";
import { traceLogger } from "../cluster/nodeFactory.ts";
import { cutsBetween, requireGroups } from "../faults/partitions.ts";
import { positive } from "../options.ts";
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

interface Client {
  readonly name: string;
  process: SimulatedProcess;
  connections: number;
}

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
  /** The names of the nodes: n1, n2, … */
  readonly nodes: readonly string[];
  /** The reference clock, which faults do not affect. */
  readonly clock: Clock;
  readonly #cluster: SimulatedCluster;
  readonly #clients: Map<string, Client> = new Map();
  readonly #calls: PendingCalls;
  readonly #conditions: Set<Condition> = new Set();
  readonly #invariants: Map<string, () => boolean> = new Map();
  readonly #pauseCounts: Map<string, number> = new Map();
  readonly #fail: (error: unknown) => void;
  readonly #resumeRandom: DeterministicRandom;
  #outside: Promise<void> | undefined;
  #outsideCount = 0;
  #isOver = false;

  /** @internal */
  constructor(cluster: SimulatedCluster, calls: PendingCalls, fail: (error: unknown) => void) {
    const { scheduler } = cluster.world;
    this.#fail = fail;
    this.#cluster = cluster;
    this.#calls = calls;
    this.#resumeRandom = cluster.world.random("wakings");
    this.nodes = cluster.hosts.map(({ name }) => name);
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
      typeof value === "string" && /^[\w.-]{1,64}$/.test(value) && !this.nodes.includes(name);
    const expected = "1 to 64 letters, digits or -._, and different from all node names";
    parseValue(satisfying(expected, isFree), name, "The name of a client");
    const { token } = parseOptions(clientOptions, options, "this call");
    const { world, hosts } = this.#cluster;
    const client = this.#startedClient(name);
    client.connections += 1;
    const { process } = client;
    const resolved = resolveClientOptions({ endpoints: hosts.map(({ address }) => address), ...options });
    const port = world.network.portOf(process, name);
    const network = (): Network =>
      token === undefined
        ? port
        : onBehalfOf(port, { kind: "token", token: typeof token === "function" ? token() : token });
    const made = createCluster(
      {
        network: {
          dial: (...given) => network().dial(...given),
          listen: (...given) => port.listen(...given),
        },
        clock: process.clock,
        random: world.random(`client ${name} ${client.connections}`),
        logger: traceLogger(world, name),
        holder: name,
      },
      resolved,
    );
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
    // An event loop may run either timers or I/O first.
    const timersFirst = this.#resumeRandom.happens(0.5);
    if (host !== undefined) this.#cluster.resume(host, timersFirst);
    else {
      this.#note(name, "resumed");
      process.resume(timersFirst);
    }
  }

  /** Kills a process. If `silent` is true, its machine loses power, so its peers detect the crash only by a timeout. */
  crash(name: string, options: { readonly silent?: boolean } = {}): void {
    const { silent = false } = parseOptions(crashOptions, options, "this call");
    const process = this.#process(name);
    const host = this.#hostOrUndefined(name);
    if (host !== undefined) this.#cluster.crash(host, silent);
    else {
      this.#note(name, silent ? "power cut" : "killed");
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
    this.#note(name, `work fails: ${fault}`);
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
    const process = this.#hostOrUndefined(name)?.process ?? this.#clients.get(name)?.process;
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
   * one group is given, that group is cut off from all other existing nodes and clients.
   */
  partition(...groups: readonly (readonly string[])[]): void {
    requireGroups(groups);
    const [only = []] = groups;
    const others = [...this.nodes, ...this.#clients.keys()].filter((name) => !only.includes(name));
    const apart = groups.length === 1 ? [only, others] : groups;
    for (const [at, name] of apart.flat().entries()) {
      this.#requireName(name);
      if (apart.flat().indexOf(name) !== at) throw invalidOptions(`${name} is in two groups of a partition.`);
    }
    this.#note("##", `partition ${apart.map((group) => group.join(" ")).join(" | ")}`);
    for (const [from, to] of cutsBetween(...apart)) this.#cluster.world.network.cut(from, to);
  }

  /** Cuts the path from `from` to `to` without notifying either end. The opposite direction is unaffected. */
  cut(from: string, to: string): void {
    this.#requireName(from);
    this.#requireName(to);
    this.#note("##", `cut ${from} → ${to}`);
    this.#cluster.world.network.cut(from, to);
  }

  /** Restores every network path that was cut. */
  heal(): void {
    this.#note("##", "every path heals");
    this.#cluster.world.paths.healAll();
  }

  /** Makes a process's clock and timers run `rate` times as fast as the reference clock. */
  setClockRate(name: string, rate: number): void {
    parseValue(positive(100), rate, "The rate of a clock");
    const process = this.#process(name);
    const host = this.#hostOrUndefined(name);
    if (host !== undefined) host.clockRate = rate;
    this.#note(name, `clock runs at ${rate}`);
    process.clock.setRate(rate);
  }

  /** Moves a process's clock forward. Timers that become due fire immediately. */
  bumpClock(name: string, byMs: number): void {
    parseValue(number(0, 1e9), byMs, "byMs");
    const process = this.#process(name);
    this.#note(name, `clock jumps by ${byMs}`);
    process.clock.bump(byMs);
  }

  /**
   * Sets the wall clock of a running process, in ms since 1970. Timers and leases are not affected. By default,
   * a run starts at 2030-01-01T00:00:00Z.
   */
  setWallClock(name: string, wallMs: number): void {
    parseValue(number(0, 1e14), wallMs, "wallMs");
    const process = this.#process(name);
    this.#note(name, `wall clock is set to ${wallMs}`);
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
        if (condition()) continue;
        const where = `at ${this.nowMs} ms of virtual time`;
        this.#fail(new QuorateError("INVARIANT_VIOLATED", `Invariant violated ${where}: ${message}.`));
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
    if (!this.nodes.includes(name) && !this.#clients.has(name)) return "";
    return { running: "", paused: " (paused)", down: " (killed)" }[this.stateOf(name)];
  }

  /** @internal */
  end(): void {
    this.#isOver = true;
  }

  #startedClient(name: string): Client {
    const known = this.#clients.get(name);
    if (known?.process.isAlive === true) return known;
    const process = this.#cluster.world.process(name);
    this.#note(name, "process starts");
    const client = known ?? { name, process, connections: 0 };
    client.process = process;
    this.#clients.set(name, client);
    return client;
  }

  #pauseProcess(name: string, isSuspended: boolean, forMs: number | undefined): void {
    if (forMs !== undefined) parseValue(number(0, 1e9), forMs, "forMs");
    const process = this.#process(name);
    const host = this.#hostOrUndefined(name);
    if (process.isPaused) throw invalidOptions(`${name} is already paused.`);
    if (host !== undefined) this.#cluster.pause(host, isSuspended);
    else {
      this.#note(name, isSuspended ? "suspended" : "paused");
      if (isSuspended) process.suspend();
      else process.pause();
    }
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
    const process = this.#hostOrUndefined(name)?.process ?? this.#clients.get(name)?.process;
    if (process?.isAlive !== true) throw invalidOptions(`${name} is down.`);
    return process;
  }

  #hostOrUndefined(name: string): SimulatedHost | undefined {
    return this.#cluster.hosts.find((host) => host.name === name);
  }

  #host(name: string): SimulatedHost {
    parseValue(text, name, "The name");
    const host = this.#hostOrUndefined(name);
    if (host === undefined) throw invalidOptions(`Unknown node ${name}. Nodes: ${this.nodes.join(", ")}.`);
    return host;
  }

  #requireName(name: string): void {
    parseValue(text, name, "The name");
    if (this.nodes.includes(name) || this.#clients.has(name)) return;
    const names = [...this.nodes, ...this.#clients.keys()];
    throw invalidOptions(`Unknown node or client ${name}. Known names: ${names.join(", ")}.`);
  }

  #requireOpen(): void {
    if (this.#isOver)
      throw new QuorateError("CLOSED", "The virtual cluster is closed because its callback has ended.");
  }

  #note(who: string, text: string): void {
    this.#requireOpen();
    this.#cluster.world.trace.note(who, text);
  }
}
