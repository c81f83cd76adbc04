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

/** Wraps a `DefinitionUnderTest` in a `MachineUnderTest`. Returns `subject` unchanged if it is not a definition. */
export function underTest(subject: AnyMachineUnderTest | AnyDefinitionUnderTest): AnyMachineUnderTest {
  if (typeof subject?.machine !== "object" || "state" in subject) return subject as AnyMachineUnderTest;
  if (subject.invariant !== undefined) parseValue(callback, subject.invariant, "invariant");
  if (Reflect.get(subject, "encode") !== undefined) {
    throw invalidArgument("Omit encode, because the commands of a machine definition are JSON");
  }
  const { definition } = runnerOf(subject.machine);
  return {
    ...subject,
    machine: ({ node }) => new DefinedMachine(new MachineRunner(definition), node === "n1"),
    state: ({ runner }: DefinedMachine) => runner.state,
    encode: (command) => encodeMachineValue(command, "command"),
    invariant: ({ runner }: DefinedMachine, applied) =>
      requireSynchronous(subject.invariant?.(runner.state, applied), "The invariant"),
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

class DefinedMachine {
  readonly runner: MachineRunner;
  /**
   * If true, this replica saves and reloads its state after every command. If saving loses data, this replica diverges
   * from the others, which exposes the bug.
   */
  readonly #reloads: boolean;

  constructor(runner: MachineRunner, reloads: boolean) {
    this.runner = runner;
    this.#reloads = reloads;
  }

  apply({ data, index }: Entry): unknown {
    const result = this.runner.apply(data, { index, version: this.runner.definition.version });
    if (this.#reloads) this.runner.reload();
    return result;
  }
}
