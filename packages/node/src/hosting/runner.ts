/** Runs application-defined machines. Real nodes and `checkSafety` use the same runner. */

import { types } from "node:util";
import { crc32 } from "node:zlib";
import { type Clock, extendChecksum, invalidArgument, isUrl, type Logger, QuorateError } from "@quorate/base";
import type { AnyMachineDefinition, CommandContext } from "@quorate/client";
import {
  decodeMachineValue,
  encodeMachineValue,
  type ResolvedMachine,
  resolveMachine,
} from "@quorate/client/internal";
import type { LoggedCommand, MachineCode, MachineInstance, QueryRefusal } from "@quorate/kv/machine";
import { type MachineResult, maxValueBytes } from "@quorate/protocol";
import { maxFeatures } from "@quorate/raft";
import { isExhaustion, messageOf, runWithin } from "./limitedRun.ts";
import { importDefault } from "./machineModule.ts";
import { hashMachineState, readOnly, saveState } from "./plainState.ts";
import { loadState } from "./savedState.ts";
import { MachineSupervisor } from "./supervisor.ts";

/** A definition, or the URL of a module whose default export is a definition. */
export type MachineSource = AnyMachineDefinition | URL | string;

export class MachineRunner {
  readonly definition: ResolvedMachine;
  readonly state: unknown;

  constructor(definition: AnyMachineDefinition, saved: readonly Uint8Array[] = []) {
    this.definition = resolveMachine(definition);
    // The initial state is copied, because `initial` may return the same object to several nodes.
    this.state = loadState(saved.length > 0 ? saved : [saveState(this.definition.initial())]);
  }

  apply(command: Uint8Array, context: CommandContext, maxResultBytes: number): Uint8Array {
    return encodeResult(
      this.definition.apply(this.state, decodeMachineValue(command), context),
      maxResultBytes,
    );
  }

  query(name: string, argument: Uint8Array): Uint8Array {
    const { queries } = this.definition;
    if (!Object.hasOwn(queries, name)) throw new TypeError(`There is no query ${JSON.stringify(name)}.`);
    return encodeResult(
      queries[name]?.(readOnly(this.state), decodeMachineValue(argument) as never),
      maxValueBytes,
    );
  }

  save(): Uint8Array {
    return saveState(this.state);
  }
}

function encodeResult(result: unknown, maxBytes: number): Uint8Array {
  // A promise is an invalid result, so encoding it throws. If the promise rejects, ignore the error, because an
  // unhandled rejection would crash the process.
  if (types.isPromise(result)) result.catch(() => {});
  return encodeMachineValue(result, "result", maxBytes);
}

/** Imports and validates the `machines` option. Rejects with `INVALID_ARGUMENT`. */
export async function loadMachines(
  sources: readonly MachineSource[],
  logger: Logger,
  clock: Pick<Clock, "nowMs">,
): Promise<ReadonlyMap<string, MachineCode>> {
  if (!Array.isArray(sources)) throw invalidArgument("machines must be an array.");
  if (sources.length > maxFeatures)
    throw invalidArgument(`machines has ${sources.length} items, but the limit is ${maxFeatures}.`);
  const machines = new Map<string, MachineCode>();
  for (const [at, source] of sources.entries()) {
    try {
      const isModule = typeof source === "string" || isUrl(source);
      if (typeof source === "string" && !URL.canParse(source))
        throw new Error(`"${source}" is not a URL. Convert a path with pathToFileURL() from node:url.`);
      const definition = resolveMachine(isModule ? await importDefault(new URL(String(source))) : source);
      const supervisor = new MachineSupervisor(definition, logger, clock);
      const runner = supervisor.run(() => new MachineRunner(definition));
      const { name, version, minVersion } = definition;
      const initial = [withResults(0, runner.save())];
      if (machines.has(name)) throw new Error(`The name "${name}" is used twice.`);
      machines.set(name, {
        version,
        minVersion,
        start: (saved) => new GuardedMachine(supervisor, saved.length > 0 ? saved : initial),
        warnings: () => supervisor.warnings(),
      });
    } catch (cause) {
      throw new QuorateError("INVALID_ARGUMENT", `Cannot load machines[${at}]: ${messageOf(cause)}`, {
        cause,
      });
    }
  }
  return machines;
}

/** An image starts with the digest of all results so far. */
const resultsBytes = 4;

function withResults(results: number, state: Uint8Array): Uint8Array {
  const saved = Buffer.concat([Buffer.alloc(resultsBytes), state]);
  saved.writeUInt32BE(results);
  return saved;
}

/** Starting a time limit is expensive, so commands that start within this time share one. */
const sharedLimitMs = 5;
/** The average number of values that one corruption check may hash. A larger state is hashed less often. */
const valuesPerCheck = 200_000;

/**
 * Turns exceptions into results. Otherwise one failing command would stop every node. Each node would also stop again
 * after a restart, when it replays that command.
 */
class GuardedMachine implements MachineInstance {
  saveFailure: string | undefined;
  readonly #runner: MachineRunner;
  readonly #supervisor: MachineSupervisor;
  #results: number;
  /** Undefined if a command has been applied since the state was hashed. */
  #hash: number | undefined;
  /** A power of two, so that nodes with different intervals still have checks in common. */
  #checksPerHash = 1;

  constructor(supervisor: MachineSupervisor, saved: readonly Uint8Array[]) {
    const bytes = Buffer.concat(saved);
    this.#results = bytes.readUInt32BE();
    this.#runner = new MachineRunner(supervisor.definition, [bytes.subarray(resultsBytes)]);
    this.#supervisor = supervisor;
  }

  apply(commands: readonly LoggedCommand[]): readonly MachineResult[] {
    const { name: machine, timeoutMs } = this.#runner.definition;
    const results: MachineResult[] = [];
    const errors: { err: unknown; index: number }[] = [];
    const applySome = (): void => {
      const endMs = performance.now() + sharedLimitMs;
      do results.push(this.#applyOne(commands[results.length] as LoggedCommand, errors));
      while (results.length < commands.length && performance.now() < endMs);
    };
    try {
      while (results.length < commands.length)
        this.#supervisor.run(() => runWithin(timeoutMs + sharedLimitMs, applySome));
    } catch (cause) {
      const index = commands[results.length]?.index;
      this.#supervisor.logger.error(
        { err: cause, machine, index },
        "A machine could not complete a command.",
      );
      throw new Error(`It could not complete the command at entry ${index}: ${messageOf(cause)}.`, { cause });
    }
    for (const error of errors)
      this.#supervisor.commandLogger.error({ ...error, machine }, "A machine failed to apply a command.");
    return results;
  }

  #applyOne(command: LoggedCommand, errors: { err: unknown; index: number }[]): MachineResult {
    const { index, version, maxResultBytes: reservedBytes } = command;
    this.#hash = undefined;
    try {
      const data = this.#runner.apply(command.data, { index, version }, reservedBytes);
      this.#results = extendChecksum(crc32("result", this.#results), data);
      return { kind: "machineResult", failed: false, data, reservedBytes };
    } catch (err) {
      if (isExhaustion(err)) throw err;
      // The message is not part of the digest, because it may differ between JavaScript runtimes.
      this.#results = crc32("failure", this.#results);
      errors.push({ err, index });
      return failure(err, reservedBytes);
    }
  }

  query(name: string, argument: Uint8Array): MachineResult | QueryRefusal {
    try {
      const data = this.#supervisor.query(name, () => this.#runner.query(name, argument));
      if ("kind" in data) return data;
      return { kind: "machineResult", failed: false, data, reservedBytes: data.length };
    } catch (error) {
      return failure(error, this.#runner.definition.maxResultBytes);
    }
  }

  save(): Uint8Array | undefined {
    return this.#examine(() => withResults(this.#results, this.#runner.save()));
  }

  digest(check: number): { readonly results: number; readonly state: number } {
    if (this.#hash === undefined && check % this.#checksPerHash === 0) {
      const { hash = 0, values = 0 } = this.#examine(() => hashMachineState(this.#runner.state)) ?? {};
      this.#hash = hash;
      this.#checksPerHash = 2 ** Math.ceil(Math.log2(Math.max(1, values / valuesPerCheck)));
    }
    return { results: this.#results, state: this.#hash ?? 0 };
  }

  #examine<T>(read: () => T): T | undefined {
    const machine = this.#runner.definition.name;
    try {
      const value = read();
      this.saveFailure = undefined;
      return value;
    } catch (err) {
      const isNew = this.saveFailure === undefined;
      this.saveFailure = `Cannot save the machine "${machine}". ${messageOf(err)}`;
      if (isNew) this.#supervisor.logger.error({ err, machine }, this.saveFailure);
      return undefined;
    }
  }
}

function failure(error: unknown, reservedBytes: number): MachineResult {
  const data = new TextEncoder().encode(messageOf(error)).slice(0, reservedBytes);
  return { kind: "machineResult", failed: true, data, reservedBytes };
}
