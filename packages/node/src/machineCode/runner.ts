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
  machineText,
  type ResolvedMachine,
  resolveMachine,
} from "@quorate/client/internal";
import {
  finish,
  type MachineCode,
  type MachineDigest,
  type MachineInstance,
  type QueryResult,
  type StoredCommand,
  smallImageBytes,
} from "@quorate/kv/machine";
import type { MachineResult } from "@quorate/protocol";
import { maxFeatures } from "@quorate/raft";
import { withToJson } from "./earlierResults.ts";
import { isExhaustion, isTimeout, messageOf } from "./limitedRun.ts";
import { importDefault } from "./machineModule.ts";
import { changeRefusal, QueryGuard } from "./queryGuard.ts";
import { isChangedCopy, ReducerError, reducerRemedy } from "./reducerCheck.ts";
import { hashMachineState, loadState, saveState } from "./savedState.ts";
import { MachineSupervisor, sharedQueryMs } from "./supervisor.ts";

/** A definition, or the URL of a module whose default export is a definition. */
export type MachineSource = AnyMachineDefinition | URL | string;

export class MachineRunner {
  readonly definition: ResolvedMachine;
  state: unknown;

  constructor(definition: AnyMachineDefinition) {
    this.definition = resolveMachine(definition);
    // The initial state is copied, because `initial` may return the same object to several nodes.
    this.state = copyOf(this.definition.initial());
  }

  /**
   * If the definition's `apply` throws, restores the state and returns the message as `error`. Throws if the result is
   * invalid, or if a node would halt the machine.
   */
  apply(data: Uint8Array, context: CommandContext): unknown {
    const { definition, state } = this;
    const saved = finish(saveState(state));
    const command = { ...context, data, maxResultBytes: definition.maxResultBytes, isAtomic: true } as const;
    const hash = smallHashOf(state);
    let result: unknown;
    try {
      result = callApply(this, command);
    } catch (error) {
      if (isExhaustion(error)) throw error;
      this.state = finish(loadState(saved));
      return { error: messageOf(error) };
    }
    return decodeMachineValue(checkResult(state, command, result, hash));
  }

  /** Saves the state and loads it again. */
  reload(): void {
    this.state = copyOf(this.state);
  }
}

type Loaded = Pick<MachineRunner, "definition" | "state">;

function copyOf(state: unknown): unknown {
  return finish(loadState(finish(saveState(state))));
}

type Command = Pick<StoredCommand, "data" | "maxResultBytes" | "isAtomic"> & CommandContext;

function applyCommand(loaded: Loaded, command: Command, hash?: number): Uint8Array {
  return checkResult(loaded.state, command, callApply(loaded, command), hash);
}

function callApply({ definition, state }: Loaded, { data, index, version }: Command): unknown {
  return definition.apply(state, decodeMachineValue(data), { index, version });
}

/** Encodes the result. If `hash` is that of the state before the command, throws if `apply` acts as a reducer. */
function checkResult(
  state: unknown,
  { data, maxResultBytes, isAtomic }: Command,
  result: unknown,
  hash: number | undefined,
): Uint8Array {
  const isCopy = hash !== undefined && isChangedCopy(result, state, () => decodeMachineValue(data));
  if (isCopy && smallHashOf(state) === hash) throw new ReducerError();
  try {
    return encodeMachineValue(
      ignoringRejection(isAtomic ? result : withToJson(result)),
      "result",
      maxResultBytes,
    );
  } catch (cause) {
    // This is how a reducer fails whose state is large or is not JSON.
    if (typeof result !== "object" || result?.constructor !== (state as object).constructor) throw cause;
    throw new TypeError(`${messageOf(cause)} ${reducerRemedy}`, { cause });
  }
}

function ignoringRejection(result: unknown): unknown {
  // A promise is an invalid result, so encoding it throws. If the promise rejects, ignore the error, because an
  // unhandled rejection would crash the process.
  if (types.isPromise(result)) result.catch(() => {});
  return result;
}

/**
 * Imports and validates the `machines` option. Rejects with `INVALID_ARGUMENT`. A machine that blocks the node for
 * `longPauseMs` causes a warning.
 */
export async function loadMachines(
  sources: readonly MachineSource[],
  logger: Logger,
  clock: Pick<Clock, "nowMs">,
  longPauseMs: number = Infinity,
): Promise<ReadonlyMap<string, MachineCode>> {
  if (!Array.isArray(sources)) throw invalidArgument("machines must be an array.");
  if (sources.length > maxFeatures) {
    throw invalidArgument(`machines has ${sources.length} items, but the limit is ${maxFeatures}.`);
  }
  const machines = new Map<string, MachineCode>();
  for (const [at, source] of sources.entries()) {
    try {
      const isModule = typeof source === "string" || isUrl(source);
      if (typeof source === "string" && !URL.canParse(source)) {
        throw new Error(`"${source}" is not a URL. Convert a path with pathToFileURL() from node:url.`);
      }
      const definition = resolveMachine(isModule ? await importDefault(new URL(String(source))) : source);
      const supervisor = new MachineSupervisor(definition, logger, clock, longPauseMs);
      // An initial state that cannot be saved fails the start.
      finish(saveState(supervisor.run(() => definition.initial())));
      const { name, version, minVersion } = definition;
      if (machines.has(name)) throw new Error(`The name "${name}" is used twice.`);
      machines.set(name, {
        version,
        minVersion,
        start: (saved) => supervisor.timeSteps("loading its state", start(supervisor, saved)),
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

function* start(supervisor: MachineSupervisor, image: readonly Uint8Array[]): Steps<MachineInstance> {
  const { definition } = supervisor;
  // Each start calls `initial`, so that a replay shows if it is not deterministic.
  const saved =
    image.length > 0 ? image : withResults(0, yield* saveState(supervisor.run(() => definition.initial())));
  // No piece is empty, so these pieces contain the digest.
  const first = Buffer.concat(saved.slice(0, resultsBytes));
  const state = yield* loadState([first.subarray(resultsBytes), ...saved.slice(resultsBytes)]);
  return new GuardedMachine(supervisor, { definition, state }, first.readUInt32BE());
}

/** Starting a time limit is expensive, so commands that start within this time share one. */
const sharedLimitMs = 5;
/** No further call of a query starts in a step whose results have this size. */
const queryStepBytes = 65_536;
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
  divergence: string | undefined;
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
    const hasNext = (): boolean => results.length < commands.length && !this.isChanged;
    const applyNext = (): void => {
      const command = commands[results.length] as StoredCommand;
      const result = supervisor.skipped.get(command) ?? this.#applyOne(command, errors);
      // The message is not part of the digest, because it may differ between JavaScript runtimes.
      if (result.failed) this.#results = crc32("failure", this.#results);
      else this.#results = extendChecksum(crc32("result", this.#results), result.data);
      results.push(result);
    };
    const applySome = (forMs: number): void => {
      const endMs = performance.now() + forMs;
      supervisor.runLimited("applying a command", timeoutMs + sharedLimitMs, () => {
        do applyNext();
        while (hasNext() && performance.now() < endMs);
      });
    };
    const applyTwice = (command: StoredCommand): boolean => {
      const hash = this.#smallHash();
      const before = hash === undefined ? undefined : { hash, state: copyOf(this.#loaded.state) };
      applySome(0);
      const last = results.length - 1;
      const mistake = before && this.#applyAgain(command, results[last] as MachineResult, before);
      // Only this node's response changes. The digest of the results must not depend on which commands are checked.
      if (mistake !== undefined) results[last] = failure(mistake, command.maxResultBytes);
      return mistake === undefined;
    };
    try {
      do {
        const command = commands[results.length] as StoredCommand;
        if (this.#isCheckDue(command)) supervisor.check(() => applyTwice(command));
        else applySome(sharedLimitMs);
      } while (hasNext() && supervisor.clock.nowMs() < stepEndMs);
    } catch (cause) {
      const index = commands[results.length]?.index;
      supervisor.logger.error({ err: cause, machine, index }, "A machine could not complete a command.");
      throw new Error(`It could not complete the command at entry ${index}: ${messageOf(cause)}.`, { cause });
    }
    for (const { err, index } of errors) supervisor.commandFailed(err, index);
  }

  #applyOne(command: StoredCommand, errors: { err: unknown; index: number }[]): MachineResult {
    const { index, isAtomic, maxResultBytes: reservedBytes } = command;
    this.#hash = undefined;
    try {
      return {
        kind: "machineResult",
        failed: false,
        data: applyCommand(this.#loaded, command),
        reservedBytes,
      };
    } catch (err) {
      if (isExhaustion(err)) throw err;
      errors.push({ err, index });
      if (!isAtomic) return failure(err, reservedBytes);
      const result = { ...failure(err, reservedBytes), isUndone: true } as const;
      // Only a rebuild is sure to undo it. A proxy that records the changes can make `apply` take another path.
      this.isChanged = true;
      // If a query may have changed the state, the rebuild runs the command again, because it may succeed there.
      if (this.uncheckedQueries === 0) this.#supervisor.skipped.set(command, result);
      return result;
    }
  }

  /** A command without a pending result has run before. */
  #isCheckDue({ result, data }: StoredCommand): boolean {
    const isSmall = !this.#isLarge && data.length <= smallImageBytes;
    return result !== undefined && isSmall && this.#supervisor.mayCheck();
  }

  /** Applies the command to a copy of the state before it. Returns the mistake in `apply` that this shows, if any. */
  #applyAgain(
    command: StoredCommand,
    first: MachineResult,
    before: { readonly state: unknown; readonly hash: number },
  ): Error | undefined {
    const hash = this.#smallHash();
    if (hash === undefined) return undefined;
    const { definition } = this.#loaded;
    const apply = (): Uint8Array => applyCommand({ definition, state: before.state }, command, before.hash);
    let isSameResult = first.failed;
    try {
      const data = this.#supervisor.runLimited("applying a command", definition.timeoutMs, apply);
      isSameResult = !first.failed && Buffer.compare(data, first.data) === 0;
    } catch (error) {
      if (error instanceof ReducerError) return error;
      if (isTimeout(error) || isExhaustion(error)) return undefined;
    }
    if (isSameResult && (first.isUndone || smallHashOf(before.state) === hash)) return undefined;
    this.isChanged = true;
    this.divergence = this.#supervisor.reportRandomCommand(command.index);
    return new TypeError(this.divergence);
  }

  #smallHash(): number | undefined {
    const hash = this.#isLarge ? undefined : smallHashOf(this.#loaded.state);
    this.#isLarge = hash === undefined;
    return hash;
  }

  query(name: string, inputs: readonly Uint8Array[]): QueryResult[] {
    const { results, guard } = this.#query(name, inputs);
    if (!guard?.isLifted) return results;
    this.uncheckedQueries += 1;
    this.#hash = undefined;
    this.#supervisor.ranUnchecked(name);
    if (!guard.findsChange()) return results;
    this.isChanged = true;
    this.#supervisor.reportChangingQuery(name);
    return results.with(-1, failure(new TypeError(changeRefusal), this.#loaded.definition.maxResultBytes));
  }

  /** Also returns the guard of the last call. No call follows one that may have changed the state. */
  #query(
    name: string,
    inputs: readonly Uint8Array[],
  ): { results: QueryResult[]; guard: QueryGuard | undefined } {
    const supervisor = this.#supervisor;
    const { queries, maxResultBytes } = this.#loaded.definition;
    const results: QueryResult[] = [];
    let guard: QueryGuard | undefined;
    // The call that an error belongs to. The time limit can also end a call that has just added its result.
    let at = 0;
    let bytes = 0;
    const hasNext = (): boolean =>
      results.length < inputs.length && bytes < queryStepBytes && !guard?.isLifted;
    const run = (state: unknown): string =>
      machineText(
        ignoringRejection(queries[name]?.(state, decodeMachineValue(inputs[at] as Uint8Array) as never)),
        "result",
      );
    const runSome = (): void => {
      const endMs = performance.now() + sharedQueryMs;
      do {
        at = results.length;
        guard = new QueryGuard(this.#loaded.state);
        const data = Buffer.from(guard.run(run, supervisor.trusts(name)));
        bytes += data.length;
        results.push({ kind: "machineResult", failed: false, data, reservedBytes: data.length });
      } while (hasNext() && performance.now() < endMs);
    };
    // As for commands, the step is measured on the node's clock.
    const stepEndMs = supervisor.clock.nowMs() + sharedQueryMs;
    try {
      if (!Object.hasOwn(queries, name)) throw new TypeError(`There is no query ${JSON.stringify(name)}.`);
      do {
        at = results.length;
        const refusal = supervisor.query(name, runSome);
        if (refusal !== undefined) return { results: [...results.slice(0, at), refusal], guard };
      } while (hasNext() && supervisor.clock.nowMs() < stepEndMs);
    } catch (error) {
      results[at] = failure(error, maxResultBytes);
    }
    return { results, guard };
  }

  *save(): Steps<Uint8Array[] | undefined> {
    const saved = yield* this.#examine(saveState(this.#loaded.state));
    return saved && withResults(this.#results, saved);
  }

  *digest(check: number): Steps<MachineDigest> {
    const { uncheckedQueries } = this;
    if (this.#hash !== undefined || check % this.#checksPerHash !== 0) {
      return { results: this.#results, state: this.#hash ?? 0 };
    }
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
