/** Shrinks commands that break a machine without any fault. An attempt needs no cluster, so it is cheap. */
import type { AnyMachineUnderTest, InvariantName } from "@quorate/sim-cluster";
import type { Arbitrary, Random, Stream, Value } from "fast-check";
import { DefinedMachine } from "./definitionUnderTest.ts";
import { fc } from "./fastCheck.ts";
import { encodeCommand } from "./instances.ts";

/** Generates the same commands as `source`, and remembers what fast-check needs to shrink each of them. */
export class CommandShrinker extends fc.Arbitrary<unknown> {
  readonly contexts: Map<unknown, unknown> = new Map();
  readonly #source: Arbitrary<unknown>;

  constructor(source: Arbitrary<unknown>) {
    super();
    this.#source = source;
  }

  generate(random: Random, bias: number | undefined): Value<unknown> {
    const drawn = this.#source.generate(random, bias);
    this.contexts.set(drawn.value_, drawn.context);
    return drawn;
  }

  canShrinkWithoutContext(value: unknown): value is unknown {
    return this.#source.canShrinkWithoutContext(value);
  }

  shrink(value: unknown, context: unknown): Stream<Value<unknown>> {
    return this.#source.shrink(value, context);
  }

  /** Removes and simplifies commands, for as long as `fails` accepts the result. */
  async smallest(
    commands: readonly unknown[],
    fails: (list: unknown[]) => Promise<boolean>,
  ): Promise<unknown[]> {
    let best = commands.map((command) => new fc.Value(command, this.contexts.get(command)));
    const keeps = async (candidate: Value<unknown>[]): Promise<boolean> => {
      if (await fails(candidate.map(({ value }) => value))) best = candidate;
      return best === candidate;
    };
    const simplifies = async (at: number): Promise<boolean> => {
      const { context, value_: value } = best[at] as Value<unknown>;
      if (context === undefined && !this.canShrinkWithoutContext(value)) return false;
      for (const simpler of this.shrink(value, context)) if (await keeps(best.with(at, simpler))) return true;
      return false;
    };
    for (let before: unknown; before !== best; ) {
      before = best;
      // A few commands that undo each other can start anywhere.
      for (let size = best.length; size > 0; size = size > 4 ? size >> 1 : size - 1) {
        for (let at = 0; at < best.length; ) {
          if (!(await keeps(best.toSpliced(at, size)))) at += size > 4 ? size : 1;
        }
      }
      for (const at of best.keys()) while (await simplifies(at));
    }
    return best.map(({ value }) => value);
  }
}

/** Applies the commands to one new synchronous machine, and returns the first invariant that they violate. */
export function violatedBy(
  subject: AnyMachineUnderTest,
  list: readonly unknown[],
): InvariantName | undefined {
  const node = "n1";
  let ifThrown: InvariantName | undefined;
  try {
    const machine = subject.machine({ node, start: 1, disk: new Map(), directory: "" });
    for (const [at, command] of list.entries()) {
      const index = at + 2; // The first entry of a log is no command.
      const data = Buffer.from(encodeCommand(subject, command));
      ifThrown = "no unexpected stop";
      const result = machine.apply({ kind: "command", data, index, term: 1, position: String(index) });
      if (machine instanceof DefinedMachine && machine.queryMistake()) return "machine queries";
      ifThrown = "machine invariant";
      const applied = { command, result, index, node, commands: list.slice(0, at + 1) };
      if (subject.invariant?.(machine, applied) === false) return ifThrown;
    }
    return undefined;
  } catch {
    // The run that confirms the smallest case reports the error.
    return ifThrown;
  }
}
