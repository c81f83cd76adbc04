/** Validates application-defined state machines, and sends their commands and queries. */

import {
  type Clock,
  invalidArgument,
  type Logger,
  type Outcome,
  QuorateError,
  type Random,
  showValue,
} from "@quorate/base";
import {
  type AnySchema,
  integer,
  optionSet,
  parseOptions,
  recordOf,
  required,
  satisfying,
  withDefault,
} from "@quorate/base/options";
import {
  abortOnReturn,
  longPollMs,
  losslessJson,
  type Poll,
  repeatPoll,
  type Write,
} from "@quorate/client-base/internal";
import {
  type CommandResult,
  isDeepJson,
  type MachineQuery,
  maxJsonDepth,
  maxValueBytes,
} from "@quorate/protocol";
import type {
  AnyMachineDefinition,
  MachineDefinition,
  QueryOptions,
  ReplicatedMachine,
} from "./api/machine.ts";
import { executeFenced, type WritePorts } from "./lease/fencedCalls.ts";
import { checkOptions } from "./options.ts";
import { query as send } from "./rpc/retry.ts";
import { errorOfResult } from "./session/writer.ts";

/** Makes a definition a type error if `apply` can only return values that are not JSON. */
type JsonResult<Result> = [Result] extends [never]
  ? unknown
  : Result extends ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | PromiseLike<unknown>
    ? "apply() must be synchronous, change the state in place, and return JSON or nothing"
    : unknown;

/** Validates a definition and returns it, with inferred types. Throws `INVALID_ARGUMENT`. */
export function defineMachine<State extends object, Command, Result, Queries = Record<never, never>>(
  definition: MachineDefinition<State, Command, Result, Queries> & NoInfer<JsonResult<Result>>,
): MachineDefinition<State, Command, Result, Queries> {
  resolveMachine(definition);
  return definition;
}

const nameRule = '1 to 128 letters, digits or any of "-_./"';
const validName = /^[\w./-]{1,128}$/;
/**
 * The lowest allowed `maxResultBytes`. The limit must leave room for an error message, because the message of a failed
 * command is stored as its result.
 */
const minResultBytes = 256;
const maxTimeoutMs = 600_000;

export type ResolvedMachine = Required<Omit<AnyMachineDefinition, "minVersion">> & AnyMachineDefinition;

const synchronous: AnySchema<never> = satisfying(
  "a synchronous function, without async",
  (value) => typeof value === "function" && value.constructor.name === "Function",
);

const definitionOptions = optionSet<
  AnyMachineDefinition,
  "version" | "timeoutMs" | "maxResultBytes" | "queries"
>({
  name: required(satisfying(nameRule, (name) => typeof name === "string" && validName.test(name))),
  version: withDefault(integer(1), 1),
  minVersion: integer(1),
  timeoutMs: withDefault(integer(1, maxTimeoutMs), 2_000),
  maxResultBytes: withDefault(integer(minResultBytes, maxValueBytes), 4_096),
  initial: required(synchronous),
  apply: required(synchronous),
  queries: withDefault(recordOf<(state: unknown, argument: never) => unknown>(synchronous), {}),
});

/** Validates a definition and applies the defaults. Throws `INVALID_ARGUMENT`. */
export function resolveMachine(definition: AnyMachineDefinition): ResolvedMachine {
  // An ES module that imports a CommonJS module gets the whole `exports` object as the default export.
  if (Object.hasOwn(definition ?? {}, "default")) {
    throw invalidArgument("Expected a machine definition, but got a module. Pass its default property");
  }
  const machine = parseOptions(definitionOptions, definition, "a machine definition");
  const { version, minVersion = version, queries } = machine;
  if (minVersion > version) {
    throw invalidArgument(`minVersion must be at most version (${version}), but is ${minVersion}`);
  }
  const invalid = Object.keys(queries).find((name) => !validName.test(name));
  if (invalid !== undefined) {
    throw invalidArgument(`The name of a query must be ${nameRule}, but is ${JSON.stringify(invalid)}`);
  }
  return machine;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Returns the JSON of a value, or an empty text for `undefined`. Throws `INVALID_ARGUMENT` or `TOO_LARGE`. */
export function machineText(value: unknown, name: string, maxBytes: number = maxValueBytes): string {
  return value === undefined ? "" : losslessJson(value, { name, maxBytes });
}

/** Encodes `machineText` into a buffer of its own. For bytes that nobody keeps, `Buffer.from` is faster. */
export function encodeMachineValue(value: unknown, name: string, maxBytes?: number): Uint8Array {
  return encoder.encode(machineText(value, name, maxBytes));
}

export function decodeMachineValue(bytes: Uint8Array): unknown {
  const text = decoder.decode(bytes);
  // A deeper command is slow to parse, and would halt the machine if its code overflowed the stack.
  if (isDeepJson(text)) throw invalidArgument(`The value is nested more than ${maxJsonDepth} levels deep.`);
  return bytes.length === 0 ? undefined : JSON.parse(text);
}

interface MachinePorts extends WritePorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly write: Write;
}

type Query = Omit<MachineQuery, "kind" | "consistency">;

export function machineClient<State, Command, Result, Queries>(
  ports: MachinePorts,
  definition: MachineDefinition<State, Command, Result, Queries>,
): ReplicatedMachine<Command, Result, Queries> {
  const { name, version, minVersion = version, maxResultBytes, queries } = resolveMachine(definition);
  const versions = minVersion < version ? { version, minVersion } : { version };
  type Client = ReplicatedMachine<Command, Result, Queries>;

  function queryOf(query: string, argument: unknown): Query {
    if (typeof query !== "string" || !Object.hasOwn(queries, query)) {
      throw invalidArgument(`The machine "${name}" has no query ${showValue(query)}.`);
    }
    return { name, version, query, data: Buffer.from(machineText(argument, "argument")) };
  }

  return {
    propose: (command, given) =>
      ports.write("machine.propose", given, async (options) => {
        const data = encodeMachineValue(command, "command");
        const { result, earlierUnanswered } = await executeFenced(
          ports,
          { kind: "machineCommand", name, ...versions, maxResultBytes, data },
          options,
        );
        return decodeMachineValue(dataOf(name, result, "unknown", earlierUnanswered)) as Result;
      }),
    query: (async (query: string, argument?: unknown, given: QueryOptions = {}) => {
      const options = checkOptions("machine.query", given);
      return decodeMachineValue((await runQuery(ports, queryOf(query, argument), options)).data);
    }) as Client["query"],
    watch: ((query: string, argument?: unknown, given: Pick<QueryOptions, "signal"> = {}) => {
      const { signal } = checkOptions("machine.watch", given);
      const watched = queryOf(query, argument);
      return abortOnReturn(ports.calls, signal, (stop) => watchQuery(ports, watched, stop));
    }) as Client["watch"],
  };
}

function dataOf(
  name: string,
  result: CommandResult,
  outcome: Outcome,
  earlierUnanswered = false,
): Uint8Array {
  if (result.kind !== "machineResult") throw errorOfResult(result, earlierUnanswered);
  if (!result.failed) return result.data;
  const message = `The machine "${name}" failed: ${decoder.decode(result.data)}`;
  throw new QuorateError("STATE_MACHINE_FAILED", message, { outcome: result.isUndone ? "none" : outcome });
}

async function runQuery(
  ports: MachinePorts,
  query: Query,
  { consistency = "linearizable", ...options }: QueryOptions,
): Promise<{ readonly data: Uint8Array; readonly clusterId: string }> {
  const { body, clusterId } = await send(ports, { kind: "queryMachine", ...query, consistency }, options);
  return { data: dataOf(query.name, body.result, "none"), clusterId };
}

/** Every read is linearizable and goes to the same cluster, so a result is never older than the previous one. */
function watchQuery(ports: MachinePorts, query: Query, signal: AbortSignal): AsyncIterable<unknown> {
  let last: Awaited<ReturnType<typeof runQuery>> | undefined;
  let offset = -1;
  const poll: Poll<unknown> = async () => {
    // Start with a plain query, because the client is slower to leave a stalled node during a long poll.
    if (last === undefined) {
      last = await runQuery(ports, query, { signal });
      return [decodeMachineValue(last.data)];
    }
    const { clusterId } = last;
    const options = { timeoutMs: longPollMs, signal, clusterId };
    const { body } = await send(ports, { kind: "awaitMachine", ...query, offset }, options);
    offset = body.offset;
    const data = body.result === undefined ? last.data : dataOf(query.name, body.result, "none");
    if (Buffer.compare(data, last.data) === 0) return [];
    last = { data, clusterId };
    return [decodeMachineValue(data)];
  };
  return repeatPoll(ports, poll, signal, (err) => {
    if (err.code === "CLUSTER_CHANGED") throw err;
    const fields = { err, machine: query.name, query: query.query };
    ports.logger.warn(fields, "No node serves the watch of a machine, which keeps trying.");
  });
}
