/** Validates application-defined state machines, and sends their commands and queries. */

import {
  invalidArgument,
  invalidOptions,
  type OptionNames,
  type Outcome,
  QuorateError,
  rejectUnknownOptions,
} from "@quorate/base";
import { type CommandResult, maxValueBytes } from "@quorate/protocol";
import type {
  AnyMachineDefinition,
  MachineDefinition,
  QueryOptions,
  ReplicatedMachine,
} from "./api/machine.ts";
import { losslessJson, requireShallowJson } from "./json.ts";
import { checkOptions } from "./options.ts";
import { type RequestPorts, reading, runCall, unexpectedResponse } from "./rpc/retry.ts";
import { unexpected, type Writer } from "./session/writer.ts";

/** Validates a definition and returns it, with inferred types. Throws `INVALID_OPTIONS`. */
export function defineMachine<State, Command, Result, Queries = Record<never, never>>(
  definition: MachineDefinition<State, Command, Result, Queries>,
): MachineDefinition<State, Command, Result, Queries> {
  resolveMachine(definition);
  return definition;
}

const names: OptionNames<AnyMachineDefinition> = {
  name: true,
  version: true,
  minVersion: true,
  timeoutMs: true,
  maxResultBytes: true,
  initial: true,
  apply: true,
  queries: true,
};
const validName = /^[\w./-]{1,128}$/;
/**
 * The lowest allowed `maxResultBytes`. The limit must leave room for an error message, because the message of a failed
 * command is stored as its result.
 */
const minResultBytes = 256;
const maxTimeoutMs = 600_000;

export type ResolvedMachine = Required<Omit<AnyMachineDefinition, "minVersion">> & AnyMachineDefinition;

/** Validates a definition and applies the defaults. Throws `INVALID_OPTIONS`. */
export function resolveMachine(definition: AnyMachineDefinition): ResolvedMachine {
  const check = (isValid: boolean, rule: string): void => {
    if (!isValid) throw invalidOptions(`Invalid machine definition: ${rule}.`);
  };
  check(typeof definition === "object" && definition !== null, "it must be an object");
  rejectUnknownOptions(definition, { call: "a machine definition", names });
  const { name, version = 1, maxResultBytes = 4_096, initial, apply, queries = {} } = definition;
  const { minVersion, timeoutMs = 2_000 } = definition;
  for (const each of [name, ...Object.keys(queries)]) {
    const rule = `the name ${JSON.stringify(each)} must have 1 to 128 letters, digits or any of "-_./"`;
    check(typeof each === "string" && validName.test(each), rule);
  }
  check(Number.isSafeInteger(version) && version >= 1, "version must be a positive integer");
  check(
    minVersion === undefined || (Number.isInteger(minVersion) && minVersion >= 1 && minVersion <= version),
    `minVersion must be an integer from 1 to version (${version})`,
  );
  check(
    Number.isInteger(timeoutMs) && timeoutMs >= 1 && timeoutMs <= maxTimeoutMs,
    `timeoutMs must be an integer from 1 to ${maxTimeoutMs}`,
  );
  check(
    Number.isInteger(maxResultBytes) && maxResultBytes >= minResultBytes && maxResultBytes <= maxValueBytes,
    `maxResultBytes must be an integer from ${minResultBytes} to ${maxValueBytes}`,
  );
  for (const [key, fn] of [...Object.entries({ initial, apply }), ...Object.entries(queries)]) {
    check(
      typeof fn === "function" && fn.constructor.name === "Function",
      `${key} must be a synchronous function`,
    );
  }
  const limits = { maxResultBytes, timeoutMs, ...(minVersion === undefined ? {} : { minVersion }) };
  return Object.freeze({ name, version, ...limits, initial, apply, queries: { ...queries } });
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Encodes a value as JSON. Encodes `undefined` as an empty byte array. Throws `INVALID_ARGUMENT` or `TOO_LARGE`. */
export function encodeMachineValue(
  value: unknown,
  name: string,
  maxBytes: number = maxValueBytes,
): Uint8Array {
  const bytes = encoder.encode(value === undefined ? "" : losslessJson(value, name, false));
  if (bytes.length <= maxBytes) return bytes;
  throw new QuorateError(
    "TOO_LARGE",
    `The ${name} has ${bytes.length} bytes; at most ${maxBytes} are allowed.`,
  );
}

export function decodeMachineValue(bytes: Uint8Array): unknown {
  const text = decoder.decode(bytes);
  // A deeper command is slow to parse, and would halt the machine if its code overflowed the stack.
  requireShallowJson(text);
  return bytes.length === 0 ? undefined : JSON.parse(text);
}

export function machineClient<State, Command, Result, Queries>(
  ports: RequestPorts & { readonly writer: Writer },
  definition: MachineDefinition<State, Command, Result, Queries>,
): ReplicatedMachine<Command, Result, Queries> {
  const { name, version, maxResultBytes, queries } = resolveMachine(definition);

  function decodeResult(result: CommandResult, outcome: Outcome, earlierUnanswered: boolean): unknown {
    if (result.kind !== "machineResult") throw unexpected(result, earlierUnanswered);
    if (!result.failed) return decodeMachineValue(result.data);
    const message = `The machine "${name}" failed: ${decoder.decode(result.data)}`;
    throw new QuorateError("STATE_MACHINE_FAILED", message, { outcome });
  }

  async function runQuery(query: string, argument?: unknown, given: QueryOptions = {}): Promise<unknown> {
    const { consistency = "linearizable", ...options } = checkOptions("machine.query", given);
    if (typeof query !== "string" || !Object.hasOwn(queries, query))
      throw invalidArgument(`The machine "${name}" has no query "${String(query)}".`);
    const data = encodeMachineValue(argument, "argument");
    const { body } = await runCall(ports, options, (context) =>
      ports.retrier.call({ kind: "queryMachine", name, version, query, data, consistency }, reading, context),
    );
    if (body.kind !== "executed") throw unexpectedResponse("a query", body, "none");
    return decodeResult(body.result, "none", false);
  }

  return {
    async propose(command, given = {}) {
      const options = checkOptions("machine.propose", given);
      const data = encodeMachineValue(command, "command");
      const { result, earlierUnanswered } = await runCall(ports, options, (context) =>
        ports.writer.execute({ kind: "machineCommand", name, version, maxResultBytes, data }, context),
      );
      return decodeResult(result, "unknown", earlierUnanswered) as Result;
    },
    query: runQuery as ReplicatedMachine<Command, Result, Queries>["query"],
  };
}
