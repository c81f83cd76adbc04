import type { FencedOptions, RequestOptions } from "@quorate/client-base";
import type { Consistency } from "@quorate/protocol";

/** Functions that read a machine's state. Each takes the state and at most one further argument. */
export type MachineQueries<State> = Readonly<Record<string, (state: State, argument: never) => unknown>>;

export interface CommandContext {
  /** The command's log index. Each command has a higher index than the previous one, but indexes may be skipped. */
  readonly index: number;
  /** The `version` of the definition that proposed the command, or a lower one that its `minVersion` allows. */
  readonly version: number;
}

/**
 * An application-defined state machine, for `join({ machines })`, `cluster.machine()` and `checkSafety()`.
 *
 * The state consists of primitives, plain objects, arrays, `Map`, `Set`, `Date` and typed arrays. Commands, query
 * arguments and results are JSON values or `undefined`.
 */
export interface MachineDefinition<State, Command, Result, Queries = MachineQueries<State>> {
  /** Identifies the machine in the cluster: 1 to 128 letters, digits or `-_./`. */
  readonly name: string;
  /**
   * Raise this integer if `apply` changes. The new `apply` must keep the old behaviour for commands of earlier
   * versions. A node never applies a command whose version is higher than that of the node's definition. Default 1.
   */
  readonly version?: number;
  /**
   * The lowest version of new commands that the nodes accept. It takes effect when a majority of the voters has that
   * version. By default, a command is rejected once a command of a higher version has been accepted.
   *
   * Set it to the previous version to deploy without failed writes. Older clients are then still served. Until a
   * majority has `version`, this definition's commands run under the older version, whose `apply` must handle them.
   */
  readonly minVersion?: number;
  /**
   * The time limit for one call of `apply` or of a query. A node that exceeds it in `apply` halts the machine, and
   * continues to serve keys and leases. Default 2,000.
   */
  readonly timeoutMs?: number;
  /** The size limit for a result of `apply`, from 256 bytes to 1.5 MiB. Default 4,096. */
  readonly maxResultBytes?: number;
  /** Returns the state before the first command. This state must be the same in every version. */
  initial(): State;
  /**
   * Changes `state` in place and returns the command's result, not the next state. This function runs on every node,
   * and may run several times for one command, so it must be synchronous and deterministic and have no other effects.
   * If it throws or returns an invalid result, the command changes nothing, provided that the cluster has version 2.
   */
  apply(state: State, command: Command, context: CommandContext): Result;
  /** Queries run on one node and must not change the state. A query is called twice for one request. */
  readonly queries?: Queries & MachineQueries<State>;
}

// biome-ignore lint/suspicious/noExplicitAny: each machine receives only its own state and commands.
export type AnyMachineDefinition = MachineDefinition<any, any, unknown, unknown>;

export interface QueryOptions extends RequestOptions {
  /** Default `"linearizable"`. A `"local"` query needs no quorum, and may be stale. */
  readonly consistency?: Consistency;
}

type QueryArguments<Query, Options> = Query extends (state: never) => unknown
  ? [argument?: ArgumentOf<Query>, options?: Options]
  : [argument: ArgumentOf<Query>, options?: Options];
type ResultOf<Query> = Query extends (...given: never[]) => infer Returned ? Returned : never;
type ArgumentOf<Query> = Query extends (state: never, ...rest: infer Rest) => unknown ? Rest[0] : never;

/** A client of a replicated state machine. */
export interface ReplicatedMachine<Command, Result, Queries> {
  /**
   * Applies a command of at most 1.5 MiB and returns its result. The command is never applied twice, even if the client
   * retries.
   *
   * Rejects with `UPGRADE_PENDING` unless a majority of the voters has this `version` or its `minVersion`, with
   * `UNSUPPORTED_VERSION` if this version is outdated (see `minVersion`), and with `STATE_MACHINE_FAILED` if `apply`
   * throws, returns an invalid result, or is found to be nondeterministic. The outcome is `none` if nothing changed.
   */
  propose(command: Command, options?: FencedOptions): Promise<Result>;
  /**
   * Runs a query. Rejects with `STATE_MACHINE_FAILED` if the query throws, or if its result is not JSON or exceeds 1.5
   * MiB.
   */
  query<Name extends keyof Queries & string>(
    name: Name,
    ...rest: QueryArguments<Queries[Name], QueryOptions>
  ): Promise<ResultOf<Queries[Name]>>;
  /**
   * Yields the current result of a query, and then each result whose JSON differs from the previous one. Every result
   * is read linearizably, so it is never older than the previous one. Nothing is buffered: if commands are applied
   * faster than the consumer reads, intermediate results are skipped. `signal` and `cluster.close()` end the loop.
   *
   * The first step rejects as `query` does. After that, the watch outlasts leader changes and outages.
   * It rejects with `STATE_MACHINE_FAILED` if the query fails, and with `CLUSTER_CHANGED`, `PERMISSION_DENIED`,
   * `UNAUTHENTICATED` or `CLOSED`. The call itself throws `INVALID_ARGUMENT` if the query does not exist.
   */
  watch<Name extends keyof Queries & string>(
    name: Name,
    ...rest: QueryArguments<Queries[Name], Pick<RequestOptions, "signal">>
  ): AsyncIterableIterator<ResultOf<Queries[Name]>>;
}
