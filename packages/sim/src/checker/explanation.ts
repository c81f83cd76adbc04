import { inspect } from "node:util";
import type { Model } from "./model.ts";
import type { Operation } from "./operation.ts";
import type { IllegalVerdict, Verdict } from "./verdict.ts";

const shownOperations = 12;

/**
 * Formats a verdict as several lines, without a trailing newline. For an illegal history, shows the end of
 * the longest legal order and the operations that cannot follow it.
 */
export function explain<S, I, O>(model: Model<S, I, O>, verdict: Verdict<S, I, O>): string {
  const { operations, parts, steps } = verdict.effort;
  const effort = `${operations} operations on ${parts} object(s), ${steps} steps`;
  switch (verdict.kind) {
    case "linearizable":
      return `Linearizable: every ${model.name} has a legal order (${effort}).`;
    case "unknown":
      return (
        `Could not decide whether this history of a ${model.name} is linearizable: the limit on ` +
        `${verdict.reason} was reached (${effort}). Undecided: ${formatObjects(verdict.objects)}. This is not a pass. ` +
        "Record shorter histories, use fewer concurrent clients per object, write unique values, " +
        "avoid unknown outcomes, or raise " +
        `${verdict.reason === "memory" ? "maxMemoryBytes" : "maxSteps"}.`
      );
    case "illegal":
      return formatIllegal(model, verdict, effort);
  }
}

function formatIllegal<S, I, O>(
  model: Model<S, I, O>,
  verdict: IllegalVerdict<S, I, O>,
  effort: string,
): string {
  const { blocked, candidates, longest, state } = verdict;
  const placed = longest.operations;
  const cut = Math.max(placed.length - shownOperations, 0);
  const where = longest.object === "" ? "" : ` ${inspect(longest.object)}`;
  return [
    `Not linearizable: no order of the operations on this ${model.name}${where} is legal (${effort}).`,
    `The longest legal order has ${placed.length} operations${cut > 0 ? `; its last ${shownOperations}` : ""}:`,
    ...placed.slice(cut).map((operation) => `  ${formatOperation(operation)}`),
    `It leads to the state ${oneLine(state)}. One of these operations must come next, before client ` +
      `${blocked.client} returns, but none leads to a legal order:`,
    ...candidates.slice(0, shownOperations).map((operation) => `  ${formatOperation(operation)}`),
    ...(candidates.length > shownOperations ? [`  and ${candidates.length - shownOperations} more`] : []),
  ].join("\n");
}

function formatOperation<I, O>({ calledAt, client, end, input }: Operation<I, O>): string {
  const outcome = end.kind === "ok" ? `→ ${oneLine(end.output)}` : `→ ${end.kind}`;
  const until = end.kind === "ok" ? `${end.at}` : "";
  return `[${calledAt}..${until}] client ${client}: ${oneLine(input)} ${outcome}`;
}

function formatObjects(objects: readonly string[]): string {
  if (objects.length === 1 && objects[0] === "") return "the whole history";
  const named = objects.slice(0, 3).map((name) => inspect(name));
  return `${objects.length} object(s) (${named.join(", ")}${objects.length > 3 ? ", …" : ""})`;
}

function oneLine(value: unknown): string {
  return inspect(value, { breakLength: Number.POSITIVE_INFINITY, compact: true, depth: 4 });
}
