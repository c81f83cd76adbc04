/**
 * A *run* is one execution of a test in one virtual cluster. This file has its failure, and its holds on virtual time.
 */
import { deferred, invalidArgument, propertiesOf, type QuorateError } from "@quorate/base";
import type { World } from "@quorate/sim-cluster";
import type { DeterministicRandom } from "@quorate/sim-cluster/random";
import { type CallSite, currentSite } from "../../story/callSites.ts";
import { Story } from "../../story/story.ts";

/** A moment in the application's code at which a search can inject a fault. */
export interface Point {
  readonly process: string;
  /** `outbound` is a request that the process sends through a socket, and `inbound` one that it gets from the test. */
  readonly kind: "call" | "remote" | "outbound" | "inbound" | "timer";
  readonly phase: "before" | "after";
  readonly site: CallSite;
  /** The name of the method or timer function. */
  readonly name: string;
  /** The object that a remote call goes to. */
  readonly service?: object;
  /** The connection that carries a request. */
  readonly connection?: { readonly address: string };
}

/** A call that has not finished. If a run times out, the error message lists these calls. */
export interface Waiting {
  readonly who: string;
  readonly what: string;
  readonly sinceMs: number;
}

/** An error that no `catch` in a process has taken. */
export interface UncaughtError {
  readonly process: string;
  readonly error: unknown;
  /** The application's line in the stack of the error, or "". */
  readonly thrownAt: string;
  /** `thrownAt`, or else the line that led to the error, as far as that is known. */
  readonly place: string;
}

/** Code that continues or reads the clock this often within one event is probably in an endless loop. */
const maxStepsPerEvent = 2_000_000;

/**
 * Recognizes the assertion errors of test frameworks by their fields, because the simulator imports no framework. Also
 * looks at the causes of an error.
 */
export function isAssertion(error: unknown, depth: number = 0): boolean {
  const { name, cause, errors, matcherResult, constructor: type } = propertiesOf(error);
  if (
    name === "AssertionError" ||
    matcherResult !== undefined ||
    /^Jest\w+Error$/.test(String(propertiesOf(type).name))
  ) {
    return true;
  }
  return depth < 4 && [cause, errors].flat().some((inner) => inner && isAssertion(inner, depth + 1));
}

/** The state that all application code in one virtual cluster shares. */
export class Run {
  readonly world: World;
  readonly story: Story;
  readonly waiting: Set<Waiting> = new Set();
  /** For the callback of each job, the number of calls that have not thrown. */
  readonly jobs: Map<string, number> = new Map();
  /** The first error that failed the run. */
  failure: { readonly error: unknown } | undefined;
  isOver = false;
  /** True once a replica has connected to another replica. */
  hasPeerTraffic = false;
  /** True once a search has injected a silent connection or a lost host. */
  hasSilence = false;
  /** The real timers of remote objects and hooks. Their deadlines are virtual dates, so they end with the run. */
  readonly realTimers: NodeJS.Timeout[] = [];
  /** Called and awaited in real time when the run is over. */
  readonly cleanups: ((hasPassed: boolean) => Promise<void>)[] = [];
  /** True for the runs of `checkService`, which print no process warnings. */
  readonly isSearch: boolean;
  /** Set by a search, which may inject a fault at the point. */
  onPoint: ((point: Point) => void) | undefined;
  /** Called with the remaining time of each lease that the application receives. */
  onGrant: ((remainingMs: number) => void) | undefined;
  /** Called when an uncaught error has ended a process. */
  onFatalError: ((uncaught: UncaughtError) => void) | undefined;
  readonly #randoms = new Map<string, DeterministicRandom>();
  readonly #holds = new Set<object>();
  #released = deferred();
  /** How often code has continued or read the clock in the current event. */
  #steps = { event: 0, count: 0 };

  constructor(world: World, isSearch: boolean = false) {
    this.isSearch = isSearch;
    this.world = world;
    this.story = new Story(world);
  }

  /** The clock of a database, which faults do not affect. */
  get wallMs(): number {
    return Math.floor(this.world.epochMs + this.world.scheduler.nowMs);
  }

  /** Keeps the first error. The event loop stops after the current event. */
  fail(error: unknown): void {
    if (!this.isOver) this.failure ??= { error };
    this.#released.resolve();
  }

  /** Fails the run, because code did something that cannot be simulated. */
  refuse(what: string, remedy: string, { library, place }: CallSite = currentSite()): QuorateError {
    const where = `${library ? ` through ${library}` : ""}${place && ` at ${place}`}`;
    const error = invalidArgument(`${what}${where}. ${remedy}`);
    this.fail(error);
    return error;
  }

  /**
   * Fails the run if `error` is an assertion of `node:assert`, Chai, Vitest or Jest, because a retry or a restart would
   * hide it. In a search, so does a programming error that occurs before the first fault.
   */
  failIfBug(error: unknown): void {
    const { name, code, cause } = propertiesOf(error);
    // `fetch` reports a failure of the network as a TypeError with a cause.
    const isMistake =
      (name === "TypeError" && !cause) || name === "ReferenceError" || code === "INVALID_ARGUMENT";
    if (isAssertion(error) || (isMistake && this.isSearch && this.story.faults === 0)) this.fail(error);
  }

  /** Counts a step of the current event. Returns an error if the event seems never to end. */
  countStep(who: string): QuorateError | undefined {
    if (this.#steps.event !== this.world.events) this.#steps = { event: this.world.events, count: 0 };
    if (++this.#steps.count <= maxStepsPerEvent || this.isHeld) return undefined;
    return this.refuse(
      `${who} is in a busy loop`,
      "Virtual time passes only while code waits for a timer or a call.",
    );
  }

  /** Each purpose has its own stream, so that one more draw for one purpose changes no other. */
  random(stream: string): DeterministicRandom {
    const random = this.#randoms.get(stream) ?? this.world.random(stream);
    this.#randoms.set(stream, random);
    return random;
  }

  /** True while virtual time must wait for work in real time. */
  get isHeld(): boolean {
    return this.#holds.size > 0;
  }

  /** Starts or ends the hold of `work` on virtual time. */
  setHold(work: object, isHeld: boolean): void {
    if (isHeld) this.#holds.add(work);
    else if (this.#holds.delete(work)) this.#released.resolve();
  }

  /** Resolves when virtual time may advance, or the run has failed. */
  async released(): Promise<void> {
    while (this.isHeld && this.failure === undefined) {
      this.#released = deferred();
      await this.#released.promise;
    }
  }
}
