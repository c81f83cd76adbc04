/** Tests a `MachineDefinition` with the runner that real nodes use. */
import { errorText, invalidArgument, QuorateError } from "@quorate/base";
import { callback, parseValue } from "@quorate/base/options";
import { encodeMachineValue } from "@quorate/client/internal";
import { MachineRunner } from "@quorate/node/internal";
import type { Entry } from "@quorate/raft";
import {
  type AnyDefinitionUnderTest,
  type AnyMachineUnderTest,
  requireSynchronous,
} from "@quorate/sim-cluster";
import { QueryCheck } from "./queries.ts";

/** Wraps a `DefinitionUnderTest` in a `MachineUnderTest`. Returns `given` unchanged if it is not a definition. */
export function underTest(
  given: AnyMachineUnderTest | AnyDefinitionUnderTest,
  untestedQueries: Set<string> = new Set(),
): AnyMachineUnderTest {
  if (typeof given?.machine !== "object" || "state" in given) return given as AnyMachineUnderTest;
  const { queryArguments, ...subject } = given;
  if (subject.invariant !== undefined) parseValue(callback, subject.invariant, "invariant");
  if (Reflect.get(subject, "encode") !== undefined) {
    throw invalidArgument("Omit encode, because the commands of a machine definition are JSON");
  }
  const { definition } = runnerOf(subject.machine);
  const queries = new QueryCheck(definition, queryArguments, untestedQueries);
  return {
    ...subject,
    machine: ({ node }) => new DefinedMachine(new MachineRunner(definition), queries, node === "n1"),
    state: ({ runner }: DefinedMachine) => runner.state,
    encode: (command) => encodeMachineValue(command, "command"),
    invariant: ({ runner }: DefinedMachine, applied) =>
      requireSynchronous(given.invariant?.(runner.state, applied), "The invariant"),
  };
}

function runnerOf(definition: AnyDefinitionUnderTest["machine"]): MachineRunner {
  try {
    return new MachineRunner(definition);
  } catch (cause) {
    if (cause instanceof QuorateError) throw cause;
    throw new QuorateError("INVALID_ARGUMENT", `The initial state is invalid: ${errorText(cause)}`, {
      cause,
    });
  }
}

export class DefinedMachine {
  readonly runner: MachineRunner;
  readonly queryMistake: () => string | undefined;
  /**
   * If true, this replica saves and reloads its state after every command. If saving loses data, this replica diverges
   * from the others, which exposes the bug.
   */
  readonly #reloads: boolean;

  constructor(runner: MachineRunner, queries: QueryCheck, reloads: boolean) {
    this.runner = runner;
    this.queryMistake = () => queries.mistakeIn(runner.state);
    this.#reloads = reloads;
  }

  apply({ data, index }: Entry): unknown {
    const result = this.runner.apply(data, { index, version: this.runner.definition.version });
    if (this.#reloads) this.runner.reload();
    return result;
  }
}
