/** Converts a history to Jepsen's `history.edn` format: one operation map per line, with times in nanoseconds. */
import type { Json } from "quorate";
import type { History, HistoryEvent } from "../history.ts";

function keyword(name: string): string {
  if (/^\d+$/.test(name)) return name;
  return /^[a-z][\w-]*$/i.test(name) ? `:${name}` : JSON.stringify(name);
}

/** Formats a value as EDN. Strings that are names become keywords, which Jepsen and Elle expect (`:ok`, `:append`). */
function edn(value: Json | undefined): string {
  if (value === null || value === undefined) return "nil";
  if (typeof value === "string") return keyword(value);
  if (typeof value !== "object") return String(value);
  if (Array.isArray(value)) return `[${value.map(edn).join(" ")}]`;
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return `{${fields.map(([key, field]) => `${keyword(key)} ${edn(field)}`).join(", ")}}`;
}

function jepsenOperations(event: HistoryEvent): ({ time: number } & Record<string, Json | undefined>)[] {
  if (event.kind === "operation") {
    const { time, type, process, f, value, error, workload } = event;
    return [{ time, type, process, f, value, error, workload }];
  }
  if (event.kind !== "fault") return [];
  const value = { nemesis: event.nemesis, targets: event.targets };
  const start = { time: event.time, type: "info", process: "nemesis", f: "start", value };
  const stop = { ...start, time: event.endTime, f: "stop" };
  // Jepsen logs each nemesis operation twice: as an invocation and as a completion.
  return [start, start, stop, stop];
}

/** Yields one line at a time, because a long history does not fit in a string. */
export function* toEdn(history: History): Iterable<string> {
  const operations = history.flatMap(jepsenOperations).sort((a, b) => a.time - b.time);
  for (const [index, operation] of operations.entries()) {
    yield `${edn({ index, ...operation, time: Math.round(operation.time * 1e6) })}\n`;
  }
}
