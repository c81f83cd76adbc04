/** Runs application-defined machines. Real nodes and `checkSafety` use the same runner. */

import { types } from "node:util";
import { crc32 } from "node:zlib";
import {
  type Clock,
  extendChecksum,
  invalidArgument,
  isUrl,
  type Logger,
  QuorateError,
  type Steps,
} from "@quorate/base";
import type { AnyMachineDefinition, CommandContext } from "@quorate/client";
import {
  decodeMachineValue,
  encodeMachineValue,
  type ResolvedMachine,
  resolveMachine,
} from "@quorate/client/internal";
import {
  finish,
  type LoggedCommand,
  type MachineCode,
  type MachineDigest,
  type MachineInstance,
  type QueryRefusal,
} from "@quorate/kv/machine";
import { type MachineResult, maxValueBytes } from "@quorate/protocol";
import { maxFeatures } from "@quorate/raft";
import { isExhaustion, messageOf } from "./limitedRun.ts";
import { importDefault } from "./machineModule.ts";
import { changeRefusal, QueryGuard } from "./queryGuard.ts";
import { hashMachineState, loadState, saveState } from "./savedState.ts";
import { MachineSupervisor } from "./supervisor.ts";

/** A definition, or the URL of a module whose default export is a definition. */
export type MachineSource = AnyMachineDefinition | URL | string;

export class MachineRunner {
  readonly definition: ResolvedMachine;
  readonly state: unknown;

  constructor(definition: AnyMachineDefinition, saved: readonly Uint8Array[] = []) {
    this.definition = resolveMachine(definition);
    // The initial state is copied, because `initial` may return the same object to several nodes.
    this.state = finish(loadState(saved.length > 0 ? saved : finish(saveState(this.definition.initial()))));
  }

  apply(command: Uint8Array, context: CommandContext, maxResultBytes: number): Uint8Array {
    return applyCommand(this, command, context, maxResultBytes);
  }

  save(): Uint8Array {
    return Buffer.concat(finish(saveState(this.state)));
  }
}

type Loaded = Pick<MachineRunner, "definition" | "state">;

function applyCommand(
  { definition, state }: Loaded,
  command: Uint8Array,
  context: CommandContext,
  maxResultBytes: number,
): Uint8Array {
  return encodeResult(definition.apply(state, decodeMachineValue(command), context), maxResultBytes);
}

function runQuery(
  { definition: { queries }, state }: Loaded,
  name: string,
  argument: Uint8Array,
): Uint8Array {
  if (!Object.hasOwn(queries, name)) throw new TypeError(`There is no query ${JSON.stringify(name)}.`);
  return encodeResult(queries[name]?.(state, decodeMachineValue(argument) as never), maxValueBytes);
}

function encodeResult(result: unknown, maxBytes: number): Uint8Array {
  // A promise is an invalid result, so encoding it throws. If the promise rejects, ignore the error, because an
  // unhandled rejection would crash the process.
  if (types.isPromise(result)) result.catch(() => {});
  return encodeMachineValue(result, "result", maxBytes);
}

/**
 * Imports and validates the `machines` option. Rejects with `INVALID_ARGUMENT`. A machine that blocks the node for
 * `longPauseMs` causes a warning.
 */
export async function loadMachines(
  sources: readonly MachineSource[],
  logger: Logger,
  clock: Pick<Clock, "nowMs">,
  longPauseMs: number = Number.POSITIVE_INFINITY,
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
      const supervisor = new MachineSupervisor(definition, logger, clock, longPauseMs);
      const state = supervisor.run(() => definition.initial());
      const { name, version, minVersion } = definition;
      const initial = withResults(0, finish(saveState(state)));
      if (machines.has(name)) throw new Error(`The name "${name}" is used twice.`);
      machines.set(name, {
        version,
        minVersion,
        start: (saved) =>
          supervisor.timeSteps("loading its state", start(supervisor, saved.length > 0 ? saved : initial)),
        reportChange: () => supervisor.reportChange(),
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

function withResults(results: number, state: readonly Uint8Array[]): Uint8Array[] {
  const first = Buffer.concat([Buffer.alloc(resultsBytes), ...state.slice(0, 1)]);
  first.writeUInt32BE(results);
  return [first, ...state.slice(1)];
}

function* start(supervisor: MachineSupervisor, saved: readonly Uint8Array[]): Steps<MachineInstance> {
  // No piece is empty, so these pieces contain the digest.
  const first = Buffer.concat(saved.slice(0, resultsBytes));
  const state = yield* loadState([first.subarray(resultsBytes), ...saved.slice(resultsBytes)]);
  return new GuardedMachine(supervisor, state, first.readUInt32BE());
}

/** Starting a time limit is expensive, so commands that start within this time share one. */
const sharedLimitMs = 5;
/** The average number of lines that one corruption check may hash. A larger state is hashed less often. */
const linesPerCheck = 50;

/**
 * Turns exceptions into results. Otherwise one failing command would stop every node. Each node would also stop again
 * after a restart, when it replays that command.
 */
class GuardedMachine implements MachineInstance {
  saveFailure: string | undefined;
  unguardedQueries = 0;
  isChanged = false;
  readonly #loaded: Loaded;
  readonly #supervisor: MachineSupervisor;
  #results: number;
  /** Undefined if the state may have changed since it was hashed. */
  #hash: number | undefined;
  /** A power of two, so that nodes with different intervals still have checks in common. */
  #checksPerHash = 1;

  constructor(supervisor: MachineSupervisor, state: unknown, results: number) {
    this.#results = results;
    this.#loaded = { definition: supervisor.definition, state };
    this.#supervisor = supervisor;
  }

  apply(commands: readonly LoggedCommand[], results: MachineResult[]): void {
    const supervisor = this.#supervisor;
    const { name: machine, timeoutMs } = supervisor.definition;
    const errors: { err: unknown; index: number }[] = [];
    // The step is measured on the node's clock, so that a simulation does not depend on real time.
    const stepEndMs = supervisor.clock.nowMs() + sharedLimitMs;
    const applySome = (): void => {
      const endMs = performance.now() + sharedLimitMs;
      do results.push(this.#applyOne(commands[results.length] as LoggedCommand, errors));
      while (results.length < commands.length && performance.now() < endMs);
    };
    try {
      do supervisor.runLimited("applying a command", timeoutMs + sharedLimitMs, applySome);
      while (results.length < commands.length && supervisor.clock.nowMs() < stepEndMs);
    } catch (cause) {
      const index = commands[results.length]?.index;
      supervisor.logger.error({ err: cause, machine, index }, "A machine could not complete a command.");
      throw new Error(`It could not complete the command at entry ${index}: ${messageOf(cause)}.`, { cause });
    }
    for (const { err, index } of errors) supervisor.commandFailed(err, index);
  }

  #applyOne(command: LoggedCommand, errors: { err: unknown; index: number }[]): MachineResult {
    const { index, version, maxResultBytes: reservedBytes } = command;
    this.#hash = undefined;
    try {
      const data = applyCommand(this.#loaded, command.data, { index, version }, reservedBytes);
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
    const guard = new QueryGuard(this.#loaded.state);
    const result = this.#query(guard, name, argument);
    if (!guard.isLifted) return result;
    this.unguardedQueries += 1;
    this.#hash = undefined;
    this.#supervisor.ranUnguarded(name);
    if (!guard.findsChange()) return result;
    this.isChanged = true;
    this.#supervisor.reportChange(name);
    return failure(new TypeError(changeRefusal), this.#loaded.definition.maxResultBytes);
  }

  #query(guard: QueryGuard, name: string, argument: Uint8Array): MachineResult | QueryRefusal {
    const { definition } = this.#loaded;
    const run = (state: unknown): Uint8Array => runQuery({ definition, state }, name, argument);
    try {
      const data = this.#supervisor.query(name, () => guard.run(run, this.#supervisor.trusts(name)));
      if ("kind" in data) return data;
      return { kind: "machineResult", failed: false, data, reservedBytes: data.length };
    } catch (error) {
      return failure(error, definition.maxResultBytes);
    }
  }

  *save(): Steps<Uint8Array[] | undefined> {
    const saved = yield* this.#examine(saveState(this.#loaded.state));
    return saved && withResults(this.#results, saved);
  }

  *digest(check: number): Steps<MachineDigest> {
    const { unguardedQueries } = this;
    if (this.#hash !== undefined || check % this.#checksPerHash !== 0)
      return { results: this.#results, state: this.#hash ?? 0 };
    const { hash = 0, lines = 0 } = (yield* this.#examine(hashMachineState(this.#loaded.state))) ?? {};
    if (unguardedQueries === this.unguardedQueries) this.#hash = hash;
    this.#checksPerHash = 2 ** Math.ceil(Math.log2(Math.max(1, lines / linesPerCheck)));
    return { results: this.#results, state: hash };
  }

  *#examine<T>(steps: Steps<T>): Steps<T | undefined> {
    const machine = this.#loaded.definition.name;
    try {
      const value = yield* this.#supervisor.timeSteps("saving or hashing its state", steps);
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
