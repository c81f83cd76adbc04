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
  applyName,
  finish,
  type MachineCode,
  type MachineDigest,
  type MachineInstance,
  type QueryRefusal,
  type StoredCommand,
  smallImageBytes,
} from "@quorate/kv/machine";
import { type MachineResult, maxValueBytes } from "@quorate/protocol";
import { maxFeatures } from "@quorate/raft";
import { isExhaustion, isTimeout, messageOf } from "./limitedRun.ts";
import { importDefault } from "./machineModule.ts";
import { ReducerCheck, reducerRemedy } from "./reducerCheck.ts";
import { hashMachineState, loadState, saveState } from "./savedState.ts";
import { hasSample, sampleState } from "./stateSample.ts";
import { changeRefusal, MachineSupervisor } from "./supervisor.ts";

/** A definition, or the URL of a module whose default export is a definition. */
export type MachineSource = AnyMachineDefinition | URL | string;

export class MachineRunner {
  readonly definition: ResolvedMachine;
  readonly reducerCheck: ReducerCheck;
  state: unknown;

  constructor(definition: AnyMachineDefinition) {
    this.definition = resolveMachine(definition);
    // The initial state is copied, because `initial` may return the same object to several nodes.
    const initial = finish(saveState(this.definition.initial()));
    this.reducerCheck = new ReducerCheck(initial);
    this.state = finish(loadState(initial));
  }

  apply(command: Uint8Array, context: CommandContext, maxResultBytes: number): Uint8Array {
    return applyCommand(this, { ...context, data: command, maxResultBytes });
  }

  /** Saves the state and loads it again. */
  reload(): void {
    this.state = copyOf(this.state);
  }
}

type Loaded = Pick<MachineRunner, "definition" | "reducerCheck" | "state">;

function copyOf(state: unknown): unknown {
  return finish(loadState(finish(saveState(state))));
}

function applyCommand(
  { definition, reducerCheck, state }: Loaded,
  { data, index, version, maxResultBytes }: Pick<StoredCommand, "data" | "maxResultBytes"> & CommandContext,
): Uint8Array {
  const apply = (to: unknown): unknown => definition.apply(to, decodeMachineValue(data), { index, version });
  const result = apply(state);
  if (reducerCheck.isNextState(result, state, apply)) {
    throw new TypeError(
      `apply() returned a changed copy of the state, and left the state as it was. ${reducerRemedy} ` +
        "If the copy is meant as the result, return { result: copy }.",
    );
  }
  try {
    return encodeResult(result, maxResultBytes);
  } catch (cause) {
    // This is how a reducer fails whose state is large or is not JSON.
    if (typeof result !== "object" || result?.constructor !== (state as object).constructor) throw cause;
    throw new TypeError(`${messageOf(cause)} ${reducerRemedy}`, { cause });
  }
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
      const reducerCheck = new ReducerCheck(finish(saveState(supervisor.run(() => definition.initial()))));
      const { name, version, minVersion } = definition;
      if (machines.has(name)) throw new Error(`The name "${name}" is used twice.`);
      machines.set(name, {
        version,
        minVersion,
        start: (saved) => supervisor.timeSteps("loading its state", start(supervisor, reducerCheck, saved)),
        reportChange: (wasQueried) => supervisor.reportChange(wasQueried),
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

function* start(
  supervisor: MachineSupervisor,
  reducerCheck: ReducerCheck,
  image: readonly Uint8Array[],
): Steps<MachineInstance> {
  const { definition } = supervisor;
  // Each start calls `initial`, so that a replay shows if it is not deterministic.
  const saved =
    image.length > 0 ? image : withResults(0, yield* saveState(supervisor.run(() => definition.initial())));
  // No piece is empty, so these pieces contain the digest.
  const first = Buffer.concat(saved.slice(0, resultsBytes));
  const state = yield* loadState([first.subarray(resultsBytes), ...saved.slice(resultsBytes)]);
  return new GuardedMachine(supervisor, { definition, reducerCheck, state }, first.readUInt32BE());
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
  uncheckedQueries = 0;
  isChanged = false;
  readonly #loaded: Loaded;
  readonly #supervisor: MachineSupervisor;
  #results: number;
  /** Undefined if the state may have changed since it was hashed. */
  #hash: number | undefined;
  /** A power of two, so that nodes with different intervals still have checks in common. */
  #checksPerHash = 1;
  /** True if the state could not be hashed in one step when that was last tried. */
  #isLarge = false;

  constructor(supervisor: MachineSupervisor, loaded: Loaded, results: number) {
    this.#results = results;
    this.#loaded = loaded;
    this.#supervisor = supervisor;
  }

  apply(commands: readonly StoredCommand[], results: MachineResult[]): void {
    const supervisor = this.#supervisor;
    const { name: machine, timeoutMs } = supervisor.definition;
    const errors: { err: unknown; index: number }[] = [];
    // The step is measured on the node's clock, so that a simulation does not depend on real time.
    const stepEndMs = supervisor.clock.nowMs() + sharedLimitMs;
    const applySome = (forMs: number): void => {
      const endMs = performance.now() + forMs;
      const applyNext = () => results.push(this.#applyOne(commands[results.length] as StoredCommand, errors));
      supervisor.runLimited("applying a command", timeoutMs + sharedLimitMs, () => {
        do applyNext();
        while (results.length < commands.length && performance.now() < endMs);
      });
    };
    const applyTwice = (command: StoredCommand): void => {
      const copy = this.#smallHash() === undefined ? undefined : copyOf(this.#loaded.state);
      applySome(0);
      const last = results.length - 1;
      if (copy === undefined || this.#isRepeatable(command, results[last] as MachineResult, copy)) return;
      results[last] = failure(
        new TypeError(supervisor.reportRandomCommand(command.index)),
        command.maxResultBytes,
      );
    };
    try {
      do {
        const command = commands[results.length] as StoredCommand;
        if (this.#isCheckDue(command)) supervisor.check(applyName, () => applyTwice(command));
        else applySome(sharedLimitMs);
      } while (results.length < commands.length && supervisor.clock.nowMs() < stepEndMs);
    } catch (cause) {
      const index = commands[results.length]?.index;
      supervisor.logger.error({ err: cause, machine, index }, "A machine could not complete a command.");
      throw new Error(`It could not complete the command at entry ${index}: ${messageOf(cause)}.`, { cause });
    }
    for (const { err, index } of errors) supervisor.commandFailed(err, index);
  }

  #applyOne(command: StoredCommand, errors: { err: unknown; index: number }[]): MachineResult {
    const { index, maxResultBytes: reservedBytes } = command;
    this.#hash = undefined;
    try {
      const data = applyCommand(this.#loaded, command);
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

  /** A command without a pending result has run before. */
  #isCheckDue({ result, data }: StoredCommand): boolean {
    const isSmall = !this.#isLarge && data.length <= smallImageBytes;
    return result !== undefined && isSmall && this.#supervisor.mayCheck(applyName);
  }

  /** Applies the command to `copy`, which is the state before it, and compares the result and the state. */
  #isRepeatable(command: StoredCommand, first: MachineResult, copy: unknown): boolean {
    const hash = this.#smallHash();
    if (hash === undefined) return true;
    const { timeoutMs } = this.#loaded.definition;
    const apply = (): Uint8Array => applyCommand({ ...this.#loaded, state: copy }, command);
    try {
      const data = this.#supervisor.runLimited("applying a command", timeoutMs, apply);
      if (first.failed || Buffer.compare(data, first.data) !== 0) return false;
    } catch (error) {
      if (isTimeout(error) || isExhaustion(error)) return true;
      if (!first.failed) return false;
    }
    return smallHashOf(copy) === hash;
  }

  #smallHash(): number | undefined {
    const hash = this.#isLarge ? undefined : smallHashOf(this.#loaded.state);
    this.#isLarge = hash === undefined;
    return hash;
  }

  query(name: string, argument: Uint8Array): MachineResult | QueryRefusal {
    const supervisor = this.#supervisor;
    const { queries, maxResultBytes } = this.#loaded.definition;
    const refusal = (message: string): MachineResult => failure(new TypeError(message), maxResultBytes);
    if (!Object.hasOwn(queries, name)) return refusal(`There is no query ${JSON.stringify(name)}.`);
    if (!supervisor.trusts(name)) return refusal(changeRefusal);
    if (!supervisor.mayCheck(name)) return this.#uncheckedQuery(name, argument);
    const { state } = this.#loaded;
    const before = supervisor.check(name, () => this.#smallHash() ?? sampleState(state));
    const isHashed = typeof before === "number";
    const result = isHashed ? this.#query(name, argument) : this.#uncheckedQuery(name, argument);
    if (supervisor.check(name, () => (isHashed ? smallHashOf(state) === before : hasSample(state, before))))
      return result;
    this.isChanged = true;
    supervisor.reportChangingQuery(name);
    return refusal(changeRefusal);
  }

  #uncheckedQuery(name: string, argument: Uint8Array): MachineResult | QueryRefusal {
    this.uncheckedQueries += 1;
    this.#hash = undefined;
    this.#supervisor.ranUnchecked(name);
    return this.#query(name, argument);
  }

  #query(name: string, argument: Uint8Array): MachineResult | QueryRefusal {
    const { definition, state } = this.#loaded;
    const run = (): Uint8Array =>
      encodeResult(definition.queries[name]?.(state, decodeMachineValue(argument) as never), maxValueBytes);
    try {
      const data = this.#supervisor.query(name, run);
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
    const { uncheckedQueries } = this;
    if (this.#hash !== undefined || check % this.#checksPerHash !== 0)
      return { results: this.#results, state: this.#hash ?? 0 };
    const { hash = 0, lines = 0 } = (yield* this.#examine(hashMachineState(this.#loaded.state))) ?? {};
    if (uncheckedQueries === this.uncheckedQueries) this.#hash = hash;
    this.#isLarge = lines !== 1;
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

/** Returns undefined if the state takes more than one step to hash, or is not plain data. */
function smallHashOf(state: unknown): number | undefined {
  try {
    const step = hashMachineState(state).next();
    return step.done ? step.value.hash : undefined;
  } catch {
    // The next image reports what is wrong with the state.
    return undefined;
  }
}

function failure(error: unknown, reservedBytes: number): MachineResult {
  const data = new TextEncoder().encode(messageOf(error)).slice(0, reservedBytes);
  return { kind: "machineResult", failed: true, data, reservedBytes };
}
