/** Saves, loads and checks histories. The verdict depends only on the history, so a saved run can be checked again. */
import { createWriteStream } from "node:fs";
import { mkdir, open, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { seconds } from "./checkers/operations.ts";
import { checkHistory } from "./checkers/run.ts";
import type { History, HistoryEvent, Verdict } from "./history.ts";
import { toEdn } from "./report/edn.ts";

/** Checks a history and writes `history.ndjson`, `history.edn` and `report.html` to `directory`. */
export async function analyze(history: History, directory: string): Promise<Verdict> {
  // The history is saved first, so that it survives an error in a checker.
  await mkdir(directory, { recursive: true });
  await pipeline(toNdjson(history), createWriteStream(join(directory, "history.ndjson")));
  await pipeline(toEdn(history), createWriteStream(join(directory, "history.edn")));
  const verdict = checkHistory(history);
  // The plotting library takes a second to load, which would delay usage errors and the start of a run.
  const { renderReport } = await import("./report/html.ts");
  await writeFile(join(directory, "report.html"), renderReport(history, verdict));
  return verdict;
}

function* toNdjson(history: History): Iterable<string> {
  for (const event of history) yield `${JSON.stringify(event)}\n`;
}

/** Reads a `history.ndjson` file. Rejects with the line number if a line is not an event. */
export async function readHistory(path: string): Promise<History> {
  const events: HistoryEvent[] = [];
  await using file = await open(path);
  const decoder = new TextDecoder("utf-8", { fatal: true });
  let number = 0;
  // A history can exceed the maximum length of a string, so each line is decoded alone. Latin-1 keeps its bytes.
  for await (const bytes of file.readLines({ encoding: "latin1" })) {
    number += 1;
    try {
      const line = decoder.decode(Buffer.from(bytes, "latin1"));
      if (line.trim() === "") continue;
      const event = JSON.parse(line) as HistoryEvent | null;
      if (typeof event?.kind !== "string" || typeof event.time !== "number") {
        throw new Error('"kind" or "time" is missing');
      }
      events.push(event);
    } catch (cause) {
      throw new Error(`${path}:${number} is not a history event: ${(cause as Error).message}`, {
        cause,
      });
    }
  }
  return events.sort((a, b) => a.time - b.time);
}

/** Formats a verdict for the terminal, without a final line break. */
export function formatVerdict({ valid, results, statistics }: Verdict): string {
  const { ok, fail, info, faults, longestOutageMs } = statistics;
  const width = Math.max(...results.map(({ checker }) => checker.length));
  const labels = { true: "ok", false: "FAILED", unknown: "UNKNOWN" };
  return [
    ...results.flatMap((result) => [
      `${labels[`${result.valid}`].padEnd(8)}${result.checker.padEnd(width)}  ${result.summary}`,
      ...(result.counterexample ?? []).map(
        ({ illegal, start, end, actor, text, note }) =>
          `        ${illegal ? ">" : " "} ${seconds(start)} to ${seconds(end)}  ${actor}: ${text}. ${note}`,
      ),
    ]),
    "",
    `${valid ? "VALID" : "INVALID"}: ${ok + fail + info} operations (${ok} ok, ${fail} failed, ${info} unknown), ` +
      `${faults} faults, longest outage ${seconds(longestOutageMs)}`,
  ].join("\n");
}
