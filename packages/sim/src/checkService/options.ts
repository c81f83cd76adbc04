import { invalidArgument, isRecord, isUrl } from "@quorate/base";
import {
  abortSignal,
  boolean,
  callback,
  integer,
  listOf,
  type OptionSet,
  oneOf,
  optionSet,
  parseOptions,
  satisfying,
  text,
  unchecked,
  withDefault,
} from "@quorate/base/options";
import type { Cluster, ConnectOptions } from "@quorate/client";
import { nodeCount, seed } from "@quorate/sim-cluster";
import { timelineOption } from "../virtualCluster/failure.ts";
import type { ProcessContext } from "../virtualCluster/processes.ts";
import type { VirtualClusterOptions } from "../virtualCluster/virtualCluster.ts";
import type { Host } from "../virtualCluster/virtualWorld.ts";
import type { EntryFile } from "./entryFile.ts";
import { type ServiceFaultKind, serviceFaultKinds } from "./faults.ts";

/** The argument of a replica's main function. */
export interface ReplicaContext<State> extends ProcessContext {
  readonly state: State;
}

type Variables = Readonly<Record<string, string | undefined>>;

/** The argument of `load`. */
export interface LoadContext<State> {
  readonly state: State;
  /** Sends a URL that starts with `/` to a random replica. It rejects if that replica dies, or if none listens. */
  readonly fetch: typeof fetch;
  /** Aborts when the faults have ended. */
  readonly signal: AbortSignal;
  /** A client of the test, which is never paused or killed. */
  readonly cluster: Cluster;
}

type Hosts = Readonly<Record<string, Host>>;

/** `cluster` is a client of the test, which is never paused or killed. */
type Hook<State, Result> = (state: State, cluster: Cluster) => Result | Promise<Result>;

/** The options of `checkService`. Conditions are keyed by their descriptions. */
export interface ServiceOptions<State>
  extends Pick<VirtualClusterOptions, "nodes" | "heartbeatMs" | "machines" | "startsAt" | "timeline"> {
  /** Creates the outside world of one run, such as a database. It survives crashes, and may use real I/O. */
  readonly state?: () => State | Promise<State>;
  /**
   * The file that starts the service, as a `file:` URL or a path. Each start of a replica evaluates it and all its
   * imports afresh. `connect()` and `join()` in them reach the simulated cluster. Set either `entry` or `replica`.
   *
   * @experimental It depends on internals of Node.js, so a new release of Node.js may break it, and it may change in
   * any release of this package.
   */
  readonly entry?: string | URL;
  /**
   * The environment variables of `entry`, or a function of the replica's name that returns them. They are added to a
   * few defaults, such as `PORT=3000` and `NODE_ENV=production`, and not to the test's own variables.
   *
   * @experimental See `entry`.
   */
  readonly env?: Variables | ((name: string) => Variables);
  /**
   * Returns replacements for modules of `entry`, and is called at each start. A key is the name in an import, or a path
   * from the entry file. A value is the module's exports.
   *
   * @experimental See `entry`.
   */
  readonly modules?: (
    context: Pick<ReplicaContext<State>, "name" | "remote" | "state">,
  ) => Readonly<Record<string, unknown>>;
  /**
   * The main function of each replica. It is called again after each restart. All replicas and runs share its modules,
   * so a module-level variable can hide a race or survive a crash. With `entry`, they share none.
   */
  readonly replica?: (context: ReplicaContext<State>) => unknown;
  /** The servers that the replicas can reach, keyed by `name` or `name:port`. Any other host fails the run. */
  readonly hosts?: Hosts | ((state: State) => Hosts);
  /** Creates work from outside, once the replicas listen. It must return after `signal` has aborted. */
  readonly load?: (context: LoadContext<State>) => unknown;
  /** Checked after every event, as by `world.always`. These conditions must be synchronous. */
  // biome-ignore lint/suspicious/noConfusingVoidType: an invariant may throw instead of returning a value.
  readonly always?: Readonly<Record<string, (state: State) => boolean | void>>;
  /** Must all return true within `withinMs` after the faults and the load have ended. An error counts as false. */
  readonly eventually?: Readonly<Record<string, Hook<State, boolean>>>;
  /**
   * Must each return true in at least one run. They are checked after every event. One that returns a promise, or
   * takes `cluster`, is checked at the end of each run.
   */
  readonly sometimes?: Readonly<Record<string, Hook<State, boolean>>>;
  /**
   * If true, an uncaught error that kills a replica fails the check. Otherwise, the replica is restarted, and the error
   * is in the result and in a warning. Default: false.
   */
  readonly failOnUncaughtError?: boolean;
  /** Called before the replicas start. */
  readonly setup?: Hook<State, unknown>;
  /** Called when the faults have ended, so that the replicas can stop creating work. */
  readonly endLoad?: Hook<State, unknown>;
  /** Called after each run, in real time. */
  readonly teardown?: (state: State) => unknown;
  /** The number of replicas, 1 to 26. They are named a, b, c, … Default: 3. */
  readonly replicas?: number;
  /** If true, each replica embeds a node, and has its name. Default: whether `entry` calls `join()`. */
  readonly embedded?: boolean;
  /**
   * The options of the replicas' clients, unless `entry` sets them. Default: the defaults of `connect()`. Faults
   * outlast timeouts of a minute, or of `sessionTtlMs` if that is longer.
   */
  readonly client?: Pick<ConnectOptions, "requestTimeoutMs" | "sessionTtlMs" | "failureDetector">;
  /** The number of runs with faults. Default: 100. */
  readonly runs?: number;
  /** The seed that determines all runs. Default: 1. */
  readonly seed?: number;
  /** The fault kinds to inject. Default: `serviceFaultKinds`. The last fifth of the runs has the silent ones. */
  readonly faults?: readonly ServiceFaultKind[];
  /** The maximum number of faults per run. Default: 3. */
  readonly maxFaults?: number;
  /**
   * The virtual time in which faults begin. Default: until 10 s after the replicas have last reached a new call site,
   * within the first 70 s of a run without faults.
   */
  readonly durationMs?: number;
  /** The virtual time that `eventually` and each hook may take. Default: 120,000 ms. */
  readonly withinMs?: number;
  /** The value from the message of a failure. If set, only that run is repeated. */
  readonly replay?: string;
  /** Stops the search after the current run. It then rejects with the smallest failure so far, or with `ABORTED`. */
  readonly signal?: AbortSignal;
}

type Defaulted =
  | "always"
  | "eventually"
  | "sometimes"
  | "replicas"
  | "runs"
  | "seed"
  | "faults"
  | "maxFaults"
  | "withinMs";

export type ResolvedServiceOptions = ServiceOptions<unknown> &
  Required<Pick<ServiceOptions<unknown>, Defaulted>> & { readonly service?: EntryFile };

const conditions = <Condition>() =>
  withDefault(
    satisfying<Readonly<Record<string, Condition>>>(
      'an object of functions, such as { "nobody is charged twice": (state) => … }',
      (value) => isRecord(value) && Object.values(value).every((each) => typeof each === "function"),
    ),
    {},
  );

const recordOrFunction = <Value>() =>
  satisfying<Value>("an object or a function", (value) => isRecord(value) || typeof value === "function");

/** The stage checks the values that are unchecked here. */
const serviceOptions: OptionSet<ServiceOptions<unknown>, Defaulted> = optionSet({
  state: callback,
  entry: satisfying("a path or a file: URL", (value) => typeof value === "string" || isUrl(value)),
  env: recordOrFunction(),
  modules: callback,
  replica: callback,
  hosts: recordOrFunction(),
  load: callback,
  always: conditions(),
  eventually: conditions(),
  sometimes: conditions(),
  failOnUncaughtError: boolean,
  setup: callback,
  endLoad: callback,
  teardown: callback,
  replicas: withDefault(integer(1, 26), 3),
  embedded: boolean,
  nodes: nodeCount,
  client: unchecked,
  heartbeatMs: unchecked,
  machines: unchecked,
  startsAt: unchecked,
  runs: withDefault(integer(1, 1_000_000), 100),
  seed: withDefault(seed, 1),
  faults: withDefault(listOf(oneOf(serviceFaultKinds)), serviceFaultKinds),
  maxFaults: withDefault(integer(0, 100), 3),
  durationMs: integer(1, 1e9),
  withinMs: withDefault(integer(1, 1e9), 120_000),
  replay: text,
  timeline: timelineOption,
  signal: abortSignal,
});

const clientOptions = optionSet<NonNullable<ServiceOptions<unknown>["client"]>>({
  requestTimeoutMs: unchecked,
  sessionTtlMs: unchecked,
  failureDetector: unchecked,
});

export async function resolveServiceOptions(
  options: Pick<ServiceOptions<unknown>, "replicas">,
): Promise<ResolvedServiceOptions> {
  const parsed = parseOptions(serviceOptions, options, "checkService()");
  parseOptions(clientOptions, parsed.client, "client");
  if (parsed.embedded && options.replicas !== undefined) {
    throw invalidArgument("With embedded, each node is a replica. Set nodes instead of replicas.");
  }
  if ((parsed.entry === undefined) === (parsed.replica === undefined)) {
    throw invalidArgument("Set either entry, the file that starts the service, or replica, a function.");
  }
  if (parsed.entry === undefined) {
    if ((parsed.env ?? parsed.modules) === undefined) return Object.freeze(parsed);
    throw invalidArgument("env and modules need entry. A replica function shares both with the test.");
  }
  // The loader needs native addons, which other tests should not have to load.
  const { EntryFile } = await import("./entryFile.ts");
  return Object.freeze({ ...parsed, service: new EntryFile(parsed) });
}

/** Returns the options for an entry file that turns out to call `join()`. */
export function withEmbeddedNodes(options: ResolvedServiceOptions): ResolvedServiceOptions {
  const { embedded, replicas, nodes = replicas } = options;
  if (embedded) return options;
  if (embedded === undefined && nodes === replicas) {
    return Object.freeze({ ...options, embedded: true, nodes });
  }
  throw invalidArgument("The service calls join(), so each replica is a node. Remove nodes and embedded.");
}
