/** Runs application-defined machines. Real nodes and `checkSafety` use the same runner. */
import { inspect, types } from "node:util";
import type { AnyMachineDefinition, CommandContext } from "@quorate/client";
import { decodeMachineValue, encodeMachineValue, resolveMachine } from "@quorate/client/internal";
import { type MachineResult, maxValueBytes } from "@quorate/protocol";
import { type Logger, QuorateError } from "@quorate/raft";
import type { MachineCode, MachineInstance } from "../machine/index.ts";
import { loadState, readOnly, saveState } from "./plainState.ts";

/** A definition, or the URL of a module whose default export is a definition. */
export type MachineSource = AnyMachineDefinition | URL | string;

export class MachineRunner {
  readonly definition: Required<AnyMachineDefinition>;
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

/** Imports and validates the `machines` option. Rejects with `INVALID_OPTIONS`. */
export async function loadMachines(
  sources: readonly MachineSource[],
  logger: Logger,
): Promise<ReadonlyMap<string, MachineCode>> {
  if (!Array.isArray(sources)) throw new QuorateError("INVALID_OPTIONS", "machines must be an array.");
  const machines = new Map<string, MachineCode>();
  for (const [at, source] of sources.entries()) {
    try {
      const isUrl = typeof source === "string" || source instanceof URL;
      const { definition } = new MachineRunner(isUrl ? (await import(new URL(source).href)).default : source);
      const { name, version } = definition;
      if (machines.has(name)) throw new Error(`The name "${name}" is used twice.`);
      machines.set(name, {
        version,
        start: (saved) => guarded(new MachineRunner(definition, saved), logger),
      });
    } catch (cause) {
      throw new QuorateError("INVALID_OPTIONS", `Cannot load machines[${at}]: ${messageOf(cause)}`, {
        cause,
      });
    }
  }
  return machines;
}

/**
 * Turns exceptions into results. Otherwise one failing command would stop every node. Each node would also stop again
 * after a restart, when it replays that command.
 */
function guarded(runner: MachineRunner, logger: Logger): MachineInstance {
  const kind = "machineResult";
  const failure = (error: unknown, reservedBytes: number): MachineResult => {
    const data = new TextEncoder().encode(messageOf(error)).slice(0, reservedBytes);
    return { kind, failed: true, data, reservedBytes };
  };
  let saveFailure: string | undefined;
  return {
    get saveFailure() {
      return saveFailure;
    },
    apply({ data, index, version, maxResultBytes: reservedBytes }) {
      try {
        return {
          kind,
          failed: false,
          data: runner.apply(data, { index, version }, reservedBytes),
          reservedBytes,
        };
      } catch (error) {
        logger.error(
          { err: error, machine: runner.definition.name, index },
          "A machine failed to apply a command.",
        );
        return failure(error, reservedBytes);
      }
    },
    query(name, argument) {
      try {
        const data = runner.query(name, argument);
        return { kind, failed: false, data, reservedBytes: data.length };
      } catch (error) {
        return failure(error, runner.definition.maxResultBytes);
      }
    },
    save() {
      try {
        saveFailure = undefined;
        return runner.save();
      } catch (cause) {
        saveFailure = `Cannot save the machine "${runner.definition.name}", so snapshots and backups fail. ${messageOf(cause)}`;
        throw new QuorateError("STATE_MACHINE_FAILED", saveFailure, { cause });
      }
    },
  };
}

function messageOf(error: unknown): string {
  return types.isNativeError(error) && typeof error.message === "string" ? error.message : inspect(error);
}
