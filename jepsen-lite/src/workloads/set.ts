/**
 * A grow-only set with one key per element. The final reads must contain every acknowledged element and no failed one.
 * A key whose version is above 1 was written twice.
 */
import type { Cluster } from "quorate";
import {
  eventsOf,
  illegalStep,
  isOk,
  type Operation,
  operationsOf,
  requireFinalRead,
  resultOf,
  step,
  type Violation,
} from "../checkers/operations.ts";
import type { History } from "../history.ts";
import { uniqueValues, type Workload } from "../workload.ts";

/** Only a successful add has a revision. */
type Add = Operation<{ readonly element: number; readonly revision: number }>;
type Contents = { readonly elements: number[]; readonly duplicates: number[] };

const prefix = "set/";

async function readAll({ kv }: Cluster): Promise<Contents> {
  const contents: Contents = { elements: [], duplicates: [] };
  for (const { value, version } of (await kv.list({ prefix })).entries) {
    contents.elements.push(value as number);
    if (version > 1) contents.duplicates.push(value as number);
  }
  return contents;
}

/**
 * Returns the adds that a restore may lose: those that the old cluster acknowledged after the backup had started. An
 * add that is in flight during the restore can be acknowledged by either cluster. Its revision identifies the cluster,
 * because the restored cluster starts at a much higher revision.
 */
function rolledBack(history: History, acknowledged: readonly Add[]): Add[] {
  return eventsOf(history, "restore").flatMap(({ time, backupTime }) => {
    let lastOld = acknowledged.reduce((least, { value }) => Math.min(least, value.revision), Infinity);
    let firstNew = Infinity;
    for (const { start, end, value } of acknowledged) {
      if (end <= time) lastOld = Math.max(lastOld, value.revision);
      if (start > time) firstNew = Math.min(firstNew, value.revision);
    }
    return acknowledged.filter(
      ({ start, end, value }) =>
        end >= backupTime && start <= time && value.revision < (lastOld + firstNew) / 2,
    );
  });
}

function compare(read: Operation<Contents>, adds: readonly Add[], durable: readonly Add[]): Violation[] {
  const present = new Set(read.value.elements);
  const possible = new Set(adds.filter(({ type }) => type !== "fail").map(({ value }) => value.element));
  const lost = durable.map(({ value }) => value.element).filter((element) => !present.has(element));
  const unexpected = read.value.elements.filter((element) => !possible.has(element));
  const problems = [
    [lost, "was acknowledged but is missing"],
    [read.value.duplicates, "was added once but written more than once"],
    [unexpected, "is present, but its add failed or was never invoked"],
  ] as const;
  return problems
    .filter(([elements]) => elements.length > 0)
    .map(([[element, ...others], problem]) => ({
      message: `Element ${element} ${problem} (${others.length + 1} of ${adds.length} elements affected).`,
      steps: [
        ...adds
          .filter(({ value }) => value.element === element)
          .map((add) => step(add, "The only write of this element.", `add ${element}`)),
        illegalStep(read, `Element ${element} ${problem}.`, `final read → ${present.size} elements`),
      ],
    }));
}

export const set: Workload = {
  description: "unique elements that must be neither lost nor duplicated",
  required: ["add"],
  toleratesRollback: true,
  open({ client, worker }) {
    const unique = uniqueValues(worker);
    return {
      next: () => ({ f: "add", value: { element: unique() } }),
      async invoke({ f, value }) {
        if (f === "final-read") return { type: "ok", value: await readAll(client) };
        const { element } = value as Add["value"];
        const { revision } = await client.kv.put(prefix + element, element);
        return { type: "ok", value: { element, revision } };
      },
      final: () => [{ f: "final-read", value: null }],
    };
  },
  check(history) {
    const adds: Add[] = operationsOf(history, "add");
    const exempt = new Set(rolledBack(history, adds.filter(isOk)));
    const durable = adds.filter((add) => isOk(add) && !exempt.has(add));
    const reads = operationsOf<Contents>(history, "final-read").filter(isOk);
    const exemption =
      exempt.size > 0 ? ` ${exempt.size} more were written between a backup and its restore.` : "";
    const summary = `${durable.length} acknowledged elements are present exactly once.${exemption}`;
    const violations = reads.flatMap((read) => compare(read, adds, durable));
    return [requireFinalRead(history, resultOf("no lost or duplicated write", violations, summary))];
  },
};
