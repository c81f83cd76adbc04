/** Checks the queries of a machine definition, under the guard that real nodes use. */
import { errorText, invalidArgument, propertiesOf } from "@quorate/base";
import { listOf, parseValue, recordOf, unchecked } from "@quorate/base/options";
import { decodeMachineValue, encodeMachineValue, type ResolvedMachine } from "@quorate/client/internal";
import { changeRefusal, QueryGuard } from "@quorate/node/internal";
import { detectNondeterminism } from "./determinism.ts";
import { formatCommand, formatValue } from "./instances.ts";

type Query = ResolvedMachine["queries"][string];

export class QueryCheck {
  readonly #untested: Set<string>;
  /** A query that lacks its argument is still called, because it may change the state regardless. */
  readonly #calls: { name: string; query: Query; argument: Uint8Array; lacksArgument: boolean }[];

  /** `untested` gets the names of the queries, and loses each once it has returned a result for a known argument. */
  constructor({ queries }: ResolvedMachine, given: unknown, untested: Set<string>) {
    const lists = new Map(Object.entries(parseValue(argumentLists, given ?? {}, "queryArguments")));
    this.#untested = untested;
    for (const name of Object.keys(queries)) untested.add(name);
    const unknown = [...lists.keys()].find((name) => !untested.has(name));
    if (unknown !== undefined) throw invalidArgument(`queryArguments has "${unknown}", which is no query.`);
    this.#calls = Object.entries<Query>(queries).flatMap(([name, query]) =>
      (lists.get(name) ?? [undefined]).map((value) => {
        const argument = encodeMachineValue(value, `queryArguments.${name}`);
        return { name, query, argument, lacksArgument: !lists.has(name) && query.length > 1 };
      }),
    );
  }

  /** Runs all queries on `state`, and describes the first mistake. */
  mistakeIn(state: unknown): string | undefined {
    const before = this.#calls.length > 0 ? formatValue(state) : "";
    for (const { name, query, argument, lacksArgument } of this.#calls) {
      const call = (on: unknown): unknown => query(on, decodeMachineValue(argument) as never);
      const used: string[] = [];
      const [first, second] = detectNondeterminism(
        () => [outcomeOf(() => new QueryGuard(state).run(call, true)), outcomeOf(() => call(state))],
        (clock) => used.push(clock),
      );
      const given = argument.length > 0 ? formatCommand(decodeMachineValue(argument)) : "";
      const subject = `the query ${name}(${given})`;
      if (first.text === changeRefusal || formatValue(state) !== before) {
        return `${subject} changes the state. Copy the data first, as in [...list].sort()`;
      }
      if (used.length > 0) return `${subject} calls ${used[0]}. Pass such a value as its argument`;
      if (first.text !== second.text) return `${subject} gives ${first.text}, and then ${second.text}`;
      if (lacksArgument || first.kind === "thrown") continue;
      // With an argument, a `TypeError` can be the refusal of a request for something that does not exist yet.
      if (first.kind === "typeError" && argument.length > 0) continue;
      if (first.kind !== "ok") return `${subject} fails: ${first.text}`;
      this.#untested.delete(name);
    }
    return undefined;
  }
}

const argumentLists = recordOf(listOf<unknown>(unchecked, 1));

/** A query may throw to refuse a request. `text` is the JSON of the result, or the message of the error. */
function outcomeOf(run: () => unknown): { kind: "ok" | "thrown" | "typeError" | "invalid"; text: string } {
  let kind: "thrown" | "invalid" = "thrown";
  try {
    const result = run();
    kind = "invalid";
    return { kind: "ok", text: Buffer.from(encodeMachineValue(result, "result")).toString() };
  } catch (error) {
    const { name } = propertiesOf(error);
    if (name === "ReferenceError") kind = "invalid";
    return { kind: kind === "thrown" && name === "TypeError" ? "typeError" : kind, text: errorText(error) };
  }
}
