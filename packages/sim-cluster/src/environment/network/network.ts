/**
 * Simulates listeners and connections. Each process has its own implementation of the `Network` interface. When a
 * process dies, its listeners and connections close. When a machine loses power, its peers notice only when their
 * connections time out.
 */

import {
  type Accept,
  type Channel,
  ConnectionRefusedError,
  type DialOptions,
  type Hello,
  type Listener,
  type Network,
  onAbort,
  QuorateError,
  type Refusal,
} from "@quorate/base";
import type { SimulatedProcess } from "../process.ts";
import { ChannelEnd, type NetworkContext } from "./connection.ts";
import { SimulatedLifelines } from "./lifelines.ts";

interface Listening {
  readonly host: string;
  readonly process: SimulatedProcess;
  readonly accept: Accept;
}

type DialResult = { readonly channel: Channel; readonly hello: Hello };

export class SimulatedNetwork {
  /**
   * The hosts whose address does not lead to them yet, as with a cached DNS record. Such a host can dial, but nobody
   * can dial it.
   */
  readonly unresolved: Set<string> = new Set();
  readonly lifelines: SimulatedLifelines;
  /** Called whenever a process tries to connect. */
  onDial: (() => void) | undefined;
  readonly #wire: NetworkContext;
  readonly #listeners = new Map<string, Listening>();
  #ends: ChannelEnd[] = [];
  #nextPort = 40_000;

  constructor(wire: NetworkContext) {
    this.#wire = wire;
    this.lifelines = new SimulatedLifelines(wire.scheduler);
    wire.paths.onHeal((from, to) => {
      wire.trace.observer?.ended("cut", from, to);
      for (const end of this.#ends) {
        if (end.host === from && end.peer.host === to) end.healed();
      }
    });
    wire.paths.onUnclog((from, to) => wire.trace.observer?.ended("clogged", from, to));
  }

  /** Returns the number of open channel ends, for leak checks. */
  openEnds(): number {
    this.#prune();
    return this.#ends.length;
  }

  cut(from: string, to: string): void {
    const { scheduler, paths, trace } = this.#wire;
    if (paths.isCut(from, to)) return;
    trace.observer?.began("cut", from, to);
    paths.cut(from, to, scheduler.nowMs);
    scheduler.schedule(paths.link.silenceMs, undefined, () => this.#breakSilent(from, to));
  }

  heal(from: string, to: string): void {
    this.#wire.paths.heal(from, to);
  }

  /** Holds back all frames on the path until `unclog` is called. */
  clog(from: string, to: string): void {
    const { paths, trace } = this.#wire;
    if (paths.isClogged(from, to)) return;
    trace.observer?.began("clogged", from, to);
    paths.clog(from, to);
  }

  unclog(from: string, to: string): void {
    this.#wire.paths.unclog(from, to);
  }

  /** Resets the far side of each connection of a live process, as a proxy can. The process itself is not told. */
  resetPeersOf(process: SimulatedProcess): void {
    this.lifelines.disconnect(process);
    for (const end of this.#ends) {
      if (end.process !== process) continue;
      end.peer.break("BROKEN", "the connection was reset");
      this.#wire.scheduler.schedule(this.#wire.paths.link.silenceMs, undefined, () =>
        end.break("TIMED_OUT", "keep-alive timed out"),
      );
    }
  }

  /** Called when a process ends. `isSilent` is true if its machine lost power. */
  processEnded(process: SimulatedProcess, isSilent: boolean): void {
    this.lifelines.processEnded(process, isSilent);
    if (!isSilent) process.clock.passDeadlines();
    for (const [address, listening] of this.#listeners) {
      if (listening.process === process) this.#listeners.delete(address);
    }
    for (const end of this.#ends) {
      if (end.process !== process) continue;
      end.die(isSilent);
      if (!isSilent) continue;
      const { peer } = end;
      this.#wire.scheduler.schedule(this.#wire.paths.link.silenceMs, undefined, () =>
        peer.break("TIMED_OUT", "keep-alive timed out"),
      );
    }
    this.#prune();
  }

  /** Returns the `Network` implementation for `process`, which runs on `host`. */
  portOf(process: SimulatedProcess, host: string): Network {
    return {
      dial: (address, hello, options) => this.#dial(process, host, address, hello, options),
      listen: (address, accept) => this.#listen(process, host, address, accept),
    };
  }

  #listen(process: SimulatedProcess, host: string, address: string, accept: Accept): Promise<Listener> {
    process.countInteraction();
    return new Promise((resolve, reject) => {
      this.#wire.scheduler.schedule(0.125, process, () => {
        const bound = address.endsWith(":0") ? address.replace(/:0$/, `:${this.#nextPort++}`) : address;
        const actual = bound.replace(anyHost, host);
        if (this.#listeners.has(actual)) {
          reject(new QuorateError("IN_USE", `${actual} is in use: another process listens there`));
          return;
        }
        const listening: Listening = { host, process, accept };
        this.#listeners.set(actual, listening);
        const close = (): Promise<void> =>
          new Promise((closed) => {
            if (this.#listeners.get(actual) === listening) this.#listeners.delete(actual);
            for (const end of this.#ends) {
              if (end.acceptedBy === listening) end.close("CLOSING", "the listener closed");
            }
            this.#wire.scheduler.schedule(0, process, closed);
          });
        resolve({ address: bound, close });
      });
    });
  }

  #dial(
    process: SimulatedProcess,
    host: string,
    address: string,
    hello: Hello,
    options: DialOptions,
  ): Promise<DialResult> {
    process.countInteraction();
    if (!process.isAlive) return new Promise(() => {});
    this.onDial?.();
    return new Promise((resolve, reject) => {
      let isSettled = false;
      const settle = (run: () => void): void => {
        if (isSettled) return;
        isSettled = true;
        cancelTimer();
        removeListener();
        run();
      };
      const fail = (why: string): void =>
        settle(() => reject(new QuorateError("UNAVAILABLE", `${address}: ${why}`, { retryable: true })));
      const aborted = (): void =>
        settle(() => reject(new QuorateError("ABORTED", `dialling ${address} was aborted`)));
      const cancelTimer = process.clock.after(options.timeoutMs, () =>
        fail(`no response within ${options.timeoutMs} ms`),
      );
      const removeListener = onAbort(options.signal, aborted);
      if (options.signal.aborted) {
        aborted();
        return;
      }
      const attempt = { process, host, address, hello: { ...hello } };
      this.request(attempt, {
        isWanted: () => !isSettled,
        connected: (channel, response) => settle(() => resolve({ channel, hello: response })),
        refused: (refusal) => settle(() => reject(new ConnectionRefusedError(address, refusal))),
        failed: fail,
      });
    });
  }

  /** Public, because a test replaces it to drop dials as a firewall would. */
  request(attempt: Attempt, outcome: DialOutcome): void {
    const { paths } = this.#wire;
    const target = this.#listeners.get(attempt.address);
    const from = attempt.host;
    // If nothing listens at the address, take the host name from the address itself.
    const to = target?.host ?? hostOf(attempt.address);
    if (paths.isCut(from, to)) return;
    const back = (run: () => void): void => {
      if (!paths.isCut(to, from)) this.#carry(to, from, attempt.process, run);
    };
    if (target === undefined || this.unresolved.has(to)) {
      this.#carry(from, to, undefined, () => back(() => outcome.failed("connection refused")));
      return;
    }
    this.#carry(from, to, target.process, () => {
      if (this.#listeners.get(attempt.address) !== target) {
        back(() => outcome.failed("connection refused"));
        return;
      }
      const response = target.accept(attempt.hello, { kind: "peer" });
      if (response.kind === "refuse") {
        back(() => outcome.refused(response));
        return;
      }
      const isDatagram = attempt.hello.role === "peer";
      const near = new ChannelEnd(this.#wire, attempt.process, from, isDatagram);
      const far = new ChannelEnd(this.#wire, target.process, to, isDatagram);
      near.peer = far;
      far.peer = near;
      far.acceptedBy = target;
      this.#prune();
      this.#ends.push(near, far);
      response.opened(far);
      if (!attempt.process.isAlive) {
        near.die(false);
      } else {
        back(() => {
          if (outcome.isWanted()) outcome.connected(near, response.hello);
          else near.close("UNUSED", "the dial was cancelled");
        });
      }
    });
  }

  /** Delivers one handshake message. */
  #carry(from: string, to: string, process: SimulatedProcess | undefined, run: () => void): void {
    const { scheduler, paths } = this.#wire;
    scheduler.schedule(paths.delayMs(), process, () => {
      if (paths.isClogged(from, to)) paths.whenUnclogged(from, to, () => scheduler.schedule(0, process, run));
      else run();
    });
  }

  #breakSilent(from: string, to: string): void {
    const { scheduler, paths } = this.#wire;
    const sinceMs = paths.cutSinceMs(from, to);
    if (sinceMs === undefined || scheduler.nowMs - sinceMs < paths.link.silenceMs) return;
    for (const end of this.#ends) {
      const isBetween =
        (end.host === from && end.peer.host === to) || (end.host === to && end.peer.host === from);
      if (isBetween) end.break("TIMED_OUT", "keep-alive timed out");
    }
    this.#prune();
  }

  #prune(): void {
    this.#ends = this.#ends.filter((end) => !end.isClosed || !end.peer.isClosed || end.hasStuck);
  }
}

interface Attempt {
  readonly process: SimulatedProcess;
  readonly host: string;
  readonly address: string;
  readonly hello: Hello;
}

interface DialOutcome {
  isWanted(): boolean;
  connected(channel: Channel, hello: Hello): void;
  refused(refusal: Refusal): void;
  failed(why: string): void;
}

/** A listener on this host accepts the connections to its own host, without knowing that host's name. */
export const anyHost = "0.0.0.0";

/** The host that all key-value clients share. */
export const clientsHost = "clients";

/** Returns the host name in an address. For example, returns `a` for `ws://a:7101`. */
export function hostOf(address: string): string {
  return address.replace(/^[a-z]+:\/\//, "").replace(/:\d+$/, "");
}

export function addressOf(host: string): string {
  return `ws://${host}:7101`;
}
