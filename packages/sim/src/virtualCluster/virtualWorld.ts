import {
  type Cancel,
  type Clock,
  invalidArgument,
  isRecord,
  QuorateError,
  requireFunction,
  showValue,
} from "@quorate/base";
import {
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
import {
  connectClient,
  cutsExcept,
  deploymentKinds,
  describeFault,
  type Fault,
  faultLabel,
  faultSchema,
  type LinkProfile,
  positive,
  type ScriptedFault,
  type SimulatedCluster,
  type SimulatedHost,
  type SimulatedProcess,
  type Stage,
  timedKinds,
  verdictOf,
} from "@quorate/sim-cluster";
import type { DeterministicRandom } from "@quorate/sim-cluster/random";
import { acceptors } from "../nodejs/net/endpoint.ts";
import type { HttpHost } from "../nodejs/net/httpHost.ts";
import { VirtualNetwork } from "../nodejs/net/virtualNetwork.ts";
import {
  type Context,
  contexts,
  currentContext,
  follow,
  inRealTime,
  testContext,
} from "../nodejs/runtime/context.ts";
import { runOutside } from "../nodejs/runtime/externalCall.ts";
import type { Run } from "../nodejs/runtime/run.ts";
import type { ProcessExit } from "../nodejs/runtime/runtime.ts";
import { type RemoteFault, remoteFaults } from "../nodejs/runtime/service.ts";
import type { Postgres } from "../postgres/postgres.ts";
import type { Redis } from "../redis/redis.ts";
import { callSite } from "../story/callSites.ts";
import { duration } from "../story/story.ts";
import { type ProcessContext, Processes } from "./processes.ts";
import { type Remote, type RemoteOptions, Remotes } from "./remote.ts";

/** A server outside the simulated processes. */
export type Host = HttpHost | Postgres | Redis;

/**
 * The options of `connect()`. `endpoints` defaults to all nodes. Without a `token`, the client has full access. If
 * `token` is a function, it is called for each new connection, as a `tokenFile` would be read.
 */
export type VirtualClientOptions = Partial<ClientOptions> & { readonly token?: string | (() => string) };

const crashOptions = optionSet<{ readonly silent?: boolean }>({ silent: boolean });
const stopOptions = optionSet<{ readonly graceMs?: number }>({ graceMs: number(0, 1e9) });
const asyncRemedy =
  "It is checked after every event. Read a variable or a fake. In checkService, use eventually.";

/** `resolveClientOptions` checks the values. */
const clientOptions = optionSet<Omit<VirtualClientOptions, "followUnrelatedCluster">>({
  endpoints: unchecked,
  requestTimeoutMs: unchecked,
  sessionTtlMs: unchecked,
  session: unchecked,
  failureDetector: unchecked,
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
  /** @internal */
  readonly test: Context;
  /** @internal */
  readonly processes: Processes;
  /** @internal */
  readonly remotes: Remotes;
  /** @internal */
  readonly network: VirtualNetwork;
  readonly #hostNames: readonly string[];
  readonly #stage: Stage;
  /** The network conditions while the profile's faults are stopped. */
  readonly #link: LinkProfile;
  #stopGenerating: Cancel | undefined;
  readonly #cluster: SimulatedCluster;
  readonly #run: Run;
  readonly #conditions: Set<Condition> = new Set();
  readonly #invariants: (readonly [message: string, condition: () => unknown])[] = [];
  /** The crashes and pauses of nodes that `start` and `resume` end, and that `heal` does not. */
  readonly #manual = new WeakSet<Fault>();
  readonly #pauseCounts: Map<string, number> = new Map();
  readonly #resumeRandom: DeterministicRandom;

  /** @internal */
  constructor(stage: Stage, run: Run) {
    const { cluster } = stage;
    this.#stage = stage;
    this.#link = stage.world.paths.link;
    const { scheduler } = cluster.world;
    this.#cluster = cluster;
    this.#run = run;
    this.#resumeRandom = cluster.world.random("wakings");
    this.#hostNames = cluster.hosts.map(({ name }) => name);
    this.nodes = cluster.hosts.filter(({ isSpare }) => !isSpare).map(({ name }) => name);
    this.clock = {
      nowMs: () => scheduler.nowMs,
      bootMs: () => scheduler.nowMs,
      wallMs: () => Math.floor(cluster.world.epochMs + scheduler.nowMs),
      after: (delayMs, fn) => scheduler.schedule(delayMs, undefined, () => contexts.run(this.test, fn)),
      defer: (fn) => void this.clock.after(0, fn),
    };
    this.test = testContext(run, this.clock);
    this.remotes = new Remotes(this.test);
    this.network = new VirtualNetwork(this.test, this.remotes.services, () => [
      ...this.processes.programs.keys(),
    ]);
    this.processes = new Processes(run, cluster, this.remotes);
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
   * Starts the process `name`, and calls `main` in it, now and after each restart. If `name` is a node's, the process
   * embeds that node. Otherwise it has a client with the given options.
   *
   * The process continues when `main` returns. An uncaught error or `process.exit()` ends only this process. After an
   * uncaught error, the run fails at its end, unless the test has read that exit from `exitOf` or `stop`. Throws
   * `INVALID_ARGUMENT` for an invalid name or option, or if the process is up and already has a main function.
   */
  process(name: string, main: (context: ProcessContext) => unknown, options?: VirtualClientOptions): void {
    this.#requireOpen();
    requireFunction(main, "The main function");
    const isNode = this.#hostNames.includes(name);
    if (isNode && options !== undefined) {
      throw invalidArgument(`${name} is a node, so it takes no client options.`);
    }
    const connect = isNode ? () => this.node(name) : this.#connector(name, options ?? {});
    if (this.processes.programs.has(name) && this.stateOf(name) !== "down") {
      throw invalidArgument(`${name} is already running. Stop it first.`);
    }
    this.processes.install(name, (context) => main(Object.assign(context, { cluster: connect() })));
  }

  /**
   * Connects a new client in the process `name`, and starts that process if necessary. The client's callbacks run in
   * that process. Throws `INVALID_ARGUMENT` for an invalid name or option.
   */
  connect(name: string, options: VirtualClientOptions = {}): Cluster {
    this.#requireOpen();
    return this.#connector(name, options)();
  }

  /**
   * Returns a view of `object` as a service at the other end of a network. Each method call becomes a request, which
   * takes effect when it arrives, even if its process has died. Data in arguments and results is copied. A method may
   * use real I/O, during which virtual time stops for at most 10 s.
   */
  remote<T extends object>(object: T, options?: RemoteOptions): Remote<T> {
    this.#requireOpen();
    return this.remotes.connect(object, options);
  }

  /**
   * Lets sockets and `fetch` reach `host` under `name`, such as `"db"` for all ports, or `"localhost:5432"` for one.
   * Throws `INVALID_ARGUMENT` if the name or the host is invalid.
   */
  host(name: string, host: Host): void {
    this.#requireOpen();
    this.network.addHost(parseValue(text, name, "The name"), host);
    const service = this.remotes.serviceOf(host);
    service.name ??= name;
    service.onOutage.add(() => acceptors.get(host)?.restart?.(this.test.run));
  }

  /**
   * Injects a fault into the remote calls of `object`, or into the requests to a host.
   *
   * - `lateRequest` delays the next request by `forMs`.
   * - `lostRequest` makes the next call reject with `ECONNRESET`, without an effect.
   * - `lostResponse` makes the next call take effect, and then reject with `ECONNRESET`.
   * - `outage` makes all calls reject with `ECONNREFUSED` for `forMs`. It also restarts `redis()`.
   */
  failRemote(object: object, fault: RemoteFault, forMs?: number): void {
    this.#requireOpen();
    parseValue(oneOf(remoteFaults), fault, "The fault");
    this.remotes.inject(
      object,
      fault,
      fault.startsWith("lost") ? 0 : parseValue(number(0, 1e9), forMs, "forMs"),
    );
  }

  /** Returns the node's embedded client, as `join()` would. Throws `INVALID_ARGUMENT` until the node has started. */
  node(name: string): NodeCluster {
    this.#requireOpen();
    const store = this.#host(name).running?.store;
    if (store === undefined) {
      throw invalidArgument(
        `${name} is ${this.stateOf(name)}: start it, and wait until stateOf() returns "running".`,
      );
    }
    return this.processes.addClient(this.#process(name), () => store);
  }

  /** Resolves after `ms` of virtual time. */
  sleep(ms: number): Promise<void> {
    this.#requireOpen();
    if (typeof ms !== "number" || !Number.isFinite(ms)) {
      return Promise.reject(invalidArgument(`ms must be a finite number, but is ${showValue(ms)}`));
    }
    const { scheduler } = this.#cluster.world;
    const passed = new Promise<void>((resolve) => {
      scheduler.schedule(ms, undefined, resolve);
    });
    return follow(this.#run, "world", `sleep(${ms})`, passed);
  }

  /** Resolves as soon as `condition` is true. The condition is evaluated after each event, and must be synchronous. */
  until(condition: () => boolean): Promise<void> {
    this.#requireOpen();
    const met = new Promise<void>((resolve, reject) => {
      requireFunction(condition, "The condition");
      this.#conditions.add({ isMet: condition, met: resolve, failed: reject });
    });
    const code = (typeof condition === "function" ? String(condition) : "").replace(/\s+/g, " ");
    return follow(this.#run, "world", `until(${code.length > 80 ? `${code.slice(0, 80)}…` : code})`, met);
  }

  /**
   * Checks `condition` after every later event. If `condition` returns false, the run rejects with an
   * `INVARIANT_VIOLATED` error that includes `message`. If `condition` throws, the run rejects with that error.
   * If it returns anything but a boolean or undefined, the run rejects with `INVALID_ARGUMENT`.
   */
  // biome-ignore lint/suspicious/noConfusingVoidType: an invariant may throw instead of returning a value.
  always(message: string, condition: () => boolean | void): void {
    this.#requireOpen();
    parseValue(text, message, "The message");
    requireFunction(condition, "The condition");
    this.#invariants.push([message, condition]);
  }

  /** Runs `fn` in real time, for example to use a database. Virtual time stops until `fn` settles. */
  outside<T>(fn: () => T | Promise<T>): Promise<T> {
    this.#requireOpen();
    const result = runOutside(currentContext() ?? this.test, () => {
      requireFunction(fn, "The argument of outside()");
      return fn();
    });
    return follow(this.#run, "world", "outside(…)", result);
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
    const host = this.processes.hostOf(name);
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

  /**
   * Kills a process. A witness ends the sessions of a client at once, and those of a node when the node restarts. If
   * `silent` is true, the machine loses power, so its peers detect the crash only by a timeout.
   */
  crash(name: string, options: { readonly silent?: boolean } = {}): void {
    const { silent = false } = parseOptions(crashOptions, options, "this call");
    const process = this.#process(name);
    const fault = { kind: "crash", node: name, silent, forMs: Infinity } as const;
    this.#tellFault(name, silent ? "LOSES POWER" : "CRASHES", () => {
      if (silent) for (const each of this.network.connections) if (each.leaves(name)) each.silence();
      if (this.#hostNames.includes(name)) return this.#injectManual(fault);
      this.#noteFault(fault);
      this.processes.kill(process, silent);
    });
  }

  /**
   * Aborts the `signal` of a process, emits `SIGTERM` in it, and resolves when it has ended. If its main function uses
   * neither, it dies at once. Otherwise, its clients or its node are closed when no call or timer is pending. After
   * `graceMs` (default: 10,000), the process is killed.
   */
  async stop(name: string, options: { readonly graceMs?: number } = {}): Promise<ProcessExit> {
    const { graceMs } = parseOptions(stopOptions, options, "this call");
    const process = this.#process(name);
    this.#tellFault(name, "GETS SIGTERM", () => this.#stage.world.trace.fault(`stop ${name}`));
    const exit = await follow(this.#run, "world", `stop("${name}")`, this.processes.stop(process, graceMs));
    // A test that only waits for the end has not read the exit.
    const get = (_: ProcessExit, key: string | symbol): unknown => {
      if (key === "code" || key === "error") this.processes.unreadErrors.delete(process);
      return Reflect.get(exit, key);
    };
    return this.processes.unreadErrors.has(process) ? new Proxy(exit, { get }) : exit;
  }

  /** Returns how a process ended, or undefined if it is up. */
  exitOf(name: string): ProcessExit | undefined {
    const process = this.stateOf(name) === "down" ? this.processes.processOf(name) : undefined;
    if (process !== undefined) this.processes.unreadErrors.delete(process);
    return process && this.processes.exitOf(process);
  }

  /** Returns the clock of a process that is up. Its timers do not fire while the process is paused or dead. */
  clockOf(name: string): Clock {
    return this.#process(name).clock;
  }

  /** Returns the state of a node's or a client's process. A node is `starting` until `node()` can return it. */
  stateOf(name: string): "starting" | "running" | "paused" | "down" {
    this.#requireName(name);
    const process = this.processes.processOf(name);
    if (process?.isAlive !== true) return "down";
    if (process.isPaused) return "paused";
    const host = this.processes.hostOf(name);
    return host !== undefined && host.running === undefined ? "starting" : "running";
  }

  /** Starts a process that is down, with its node and its main function, if it has them. */
  start(name: string): void {
    this.#requireOpen();
    if (this.stateOf(name) !== "down") throw invalidArgument(`${name} is already running.`);
    this.processes.start(name);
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
   * Keeps only the given links between nodes, in both directions, and cuts the others until `heal` is called. Clients
   * still reach every node. Throws `INVALID_ARGUMENT` unless each link is a pair of different nodes.
   */
  links(...links: readonly (readonly [string, string])[]): Fault {
    for (const link of links) {
      if (!Array.isArray(link) || link.length !== 2 || link[0] === link[1] || Array.isArray(link[0])) {
        throw invalidArgument(
          `Pass each link as two different nodes, as in links(["n1", "n2"], ["n2", "n3"]), not ${showValue(link)}.`,
        );
      }
      for (const name of link) this.#host(name);
    }
    return this.inject({ kind: "partition", cuts: cutsExcept(this.#hostNames, links) });
  }

  /**
   * Injects a fault of any kind that a schedule can hold. It ends after `forMs`, or when the returned object is passed
   * to `heal`. Throws `INVALID_ARGUMENT` if the fault is invalid, or if it needs autopilot and the run has no profile.
   */
  inject(fault: ScriptedFault): Fault {
    this.#requireOpen();
    const isOpenEnded =
      isRecord(fault) &&
      (fault.forMs ?? Infinity) === Infinity &&
      !timedKinds.some((kind) => kind === fault.kind);
    const schema = faultSchema(this.#hostNames, [...this.processes.clients.keys()]);
    parseValue(schema, isOpenEnded ? { ...fault, forMs: 0 } : fault, "fault");
    if (deploymentKinds.includes(fault.kind) && !this.#stage.profile.autopilot) {
      throw invalidArgument(
        `The fault ${fault.kind} needs autopilot. Pass a profile that runs it, such as {}.`,
      );
    }
    const injected = { ...fault, forMs: fault.forMs ?? Infinity };
    inRealTime(() => this.#stage.nemesis.inject(injected));
    return injected;
  }

  /**
   * Ends a fault that `inject`, `partition`, `links` or `cut` returned. Other faults stay in effect, even on the same
   * node or path. Without an argument, ends all of these faults and the current faults of the profile. Lost data and
   * changes of the membership are not undone.
   */
  heal(fault?: Fault): void {
    const { nemesis } = this.#stage;
    if (fault !== undefined && !nemesis.injected.some((each) => each.fault === fault)) {
      throw invalidArgument(
        `Expected the result of inject(), partition(), links() or cut(), but got ${showValue(fault)}.`,
      );
    }
    const label = fault === undefined ? "every fault heals" : `${faultLabel(fault)} heals`;
    this.#note("##", label);
    this.#run.story.note("", label);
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
    this.processes.hostOf(name)?.setClockRate(rate);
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
        const calls = this.#run.waiting.size;
        const result = contexts.run(this.test, condition);
        // Each such call would cause another event, so virtual time would never pass.
        if (this.#run.waiting.size > calls) {
          throw invalidArgument(`"${message}" has made an asynchronous call. ${asyncRemedy}`);
        }
        if (result !== true && verdictOf(result, `The condition "${message}"`, asyncRemedy) === false) {
          this.#stage.history.fail("always", message);
        }
      } catch (error) {
        this.#run.fail(error);
        this.#stage.history.fail("always", message, error);
      }
    }
  }

  /**
   * Resolves the `until` calls whose conditions hold. Returns true if any call settled or real I/O is pending.
   * If the result is true, the caller must stop advancing virtual time. @internal
   */
  mustStop(): boolean {
    let isAnyMet = false;
    for (const condition of this.#conditions) {
      try {
        const isMet = contexts.run(this.test, condition.isMet);
        if (!verdictOf(isMet, "The condition of until()", asyncRemedy)) continue;
        condition.met();
      } catch (error) {
        condition.failed(error);
      }
      this.#conditions.delete(condition);
      isAnyMet = true;
    }
    return isAnyMet || this.#run.isHeld;
  }

  /** Returns a suffix that says why a process cannot run, or "" if the process is running. @internal */
  impairmentOf(name: string): string {
    if (!this.#hostNames.includes(name) && !this.processes.clients.has(name)) return "";
    return { starting: "", running: "", paused: " (paused)", down: " (killed)" }[this.stateOf(name)];
  }

  /** Checks the name and the options of a client, and returns a function that connects it. */
  #connector(name: string, options: VirtualClientOptions): () => Cluster {
    const isFree = (value: unknown) =>
      typeof value === "string" && /^[\w.-]{1,64}$/.test(value) && !this.#hostNames.includes(name);
    const expected = "1 to 64 letters, digits or -._, and different from all node names";
    parseValue(satisfying(expected, isFree), name, "The name of a client");
    const { token } = parseOptions(clientOptions, options, "this call");
    const { world, hosts } = this.#cluster;
    const setup = {
      ...resolveClientOptions({ endpoints: hosts.map(({ address }) => address), ...options }),
      witnesses: this.#hostNames,
      token: typeof token === "string" ? () => token : token,
    };
    return () => {
      const process = this.processes.start(name);
      return this.processes.addClient(process, () => connectClient(world, process, setup));
    };
  }

  #pauseProcess(name: string, isSuspended: boolean, forMs: number | undefined): void {
    if (forMs !== undefined) parseValue(number(0, 1e9), forMs, "forMs");
    const process = this.#process(name);
    if (process.isPaused) throw invalidArgument(`${name} is already paused.`);
    const fault = { kind: isSuspended ? "suspend" : "pause", node: name, forMs: forMs ?? Infinity } as const;
    const isNode = this.#hostNames.includes(name);
    const length = forMs === undefined ? "" : ` for ${duration(forMs)}`;
    this.#tellFault(name, `${isSuspended ? "SUSPENDED" : "PAUSED"}${length}`, () => {
      if (isNode) {
        return this.#injectManual({
          ...fault,
          ...(!isSuspended && { timersFirst: this.#resumeRandom.happens(0.5) }),
        });
      }
      this.#noteFault(fault);
      process[fault.kind]();
    });
    if (isNode) return;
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
    const process = this.processes.processOf(name);
    if (process?.isAlive !== true) throw invalidArgument(`${name} is down.`);
    return process;
  }

  #host(name: string): SimulatedHost {
    parseValue(text, name, "The name");
    const host = this.processes.hostOf(name);
    if (host === undefined) {
      throw invalidArgument(`Unknown node ${name}. Nodes: ${this.#hostNames.join(", ")}.`);
    }
    return host;
  }

  #requireName(name: string): void {
    parseValue(text, name, "The name");
    if (this.#hostNames.includes(name) || this.processes.clients.has(name)) return;
    const names = [...this.#hostNames, ...this.processes.clients.keys()];
    throw invalidArgument(`Unknown node or client ${name}. Known names: ${names.join(", ")}.`);
  }

  #requireOpen(): void {
    if (this.#run.isOver) {
      throw new QuorateError("CLOSED", "The virtual cluster is closed because its callback has ended.");
    }
  }

  #injectManual(fault: Fault): void {
    this.#manual.add(fault);
    this.#stage.nemesis.inject(fault);
  }

  #tellFault(name: string, text: string, inject: () => void): void {
    this.#run.story.fault(name, text, () => inRealTime(inject), callSite().place);
  }

  #noteFault(fault: Fault): void {
    this.#stage.world.trace.fault(faultLabel(fault), describeFault(fault));
  }

  #note(who: string, text: string): void {
    this.#requireOpen();
    this.#cluster.world.trace.note(who, text);
  }
}
