/** The side panel, which shows the selected event and each node's state at the time of the cursor. */

import { intervalKinds, messageKinds, operationKinds, outcomes, type RecordedStep } from "./recording.ts";
import type { RunEvent, RunIndex } from "./runIndex.ts";
import { formatMs } from "./timeScale.ts";

export function element(id: string): HTMLElement {
  const found = document.getElementById(id);
  if (found === null) throw new Error(`The page has no element ${id}`);
  return found;
}

export function createElement(tag: string, text: string, className = ""): HTMLElement {
  const one = document.createElement(tag);
  one.textContent = text;
  if (className !== "") one.className = className;
  return one;
}

export function showState(index: RunIndex, cursorMs: number): void {
  element("cursor-time").textContent = formatMs(cursorMs);
  const rows = index.recording.nodes.map((name, node) => {
    const line = document.createElement("tr");
    line.append(createElement("th", name));
    const row = index.stateAt(node, cursorMs);
    if (row === undefined) {
      const cell = createElement("td", index.absence(node, cursorMs), "role down");
      cell.setAttribute("colspan", "6");
      line.append(cell);
      return line;
    }
    const role = index.roleAt(row);
    const isPaused = index.isDuring(index.pauses[node], cursorMs);
    const label = role === "preCandidate" ? "pre-cand." : role;
    line.append(createElement("td", isPaused ? `${label}, paused` : label, `role ${role}`));
    const vote = index.state(row, "vote");
    line.append(
      createElement("td", String(index.state(row, "term"))),
      createElement("td", vote < 0 ? "–" : index.name(vote)),
    );
    for (const column of ["commit", "applied", "last"] as const) {
      line.append(createElement("td", String(index.state(row, column))));
    }
    return line;
  });
  element("state").replaceChildren(...rows);
}

export function showEvent(index: RunIndex, event: RunEvent | undefined, place: string): void {
  const box = element("event");
  element("event-place").textContent = place;
  if (event === undefined) {
    box.replaceChildren(createElement("p", "Click an arrow or a bar, or step with ← and →.", "quiet"));
    return;
  }
  const { title, fields } = eventDetails(index, event);
  const list = document.createElement("dl");
  for (const [name, value] of fields) list.append(createElement("dt", name), createElement("dd", value));
  box.replaceChildren(createElement("h3", title), list);
}

export function showTip(text: string | undefined, x: number, y: number): void {
  const tip = element("tip");
  tip.hidden = text === undefined;
  if (text === undefined) return;
  tip.textContent = text;
  const width = tip.offsetWidth;
  tip.style.left = `${Math.min(x + 14, globalThis.innerWidth - width - 12)}px`;
  tip.style.top = `${Math.min(y + 16, globalThis.innerHeight - tip.offsetHeight)}px`;
}

/** The title and details of an event. This is plain text and must never be inserted as HTML. */
export interface EventDetails {
  readonly title: string;
  readonly fields: readonly (readonly [name: string, value: string])[];
}

export function eventDetails(index: RunIndex, { kind, row, atMs }: RunEvent): EventDetails {
  switch (kind) {
    case "state":
      return stateDetails(index, row);
    case "sent":
    case "arrived":
      return messageDetails(index, row);
    case "called":
    case "returned":
      return operationDetails(index, row);
    case "began":
    case "ended":
      return intervalDetails(index, row);
    case "step":
      return stepDetails(index.recording.steps?.[row] as RecordedStep);
    case "mark":
      return { title: index.marks[row]?.text ?? "", fields: [at(atMs)] };
    case "violation": {
      const violation = index.recording.violations[row];
      return {
        title: `Violation: ${violation?.invariant ?? ""}`,
        fields: [["details", violation?.message ?? ""], at(atMs)],
      };
    }
    default:
      throw new Error(`Unknown kind of event: ${JSON.stringify(kind satisfies never)}`);
  }
}

function at(ms: number): readonly [string, string] {
  return ["at", formatMs(ms)];
}

function stateDetails(index: RunIndex, row: number): EventDetails {
  const node = index.name(index.state(row, "node"));
  const role = index.roleAt(row) === "preCandidate" ? "pre-candidate" : index.roleAt(row);
  return {
    title: `${node} is ${role} of term ${index.state(row, "term")}`,
    fields: [
      at(index.state(row, "atMs")),
      ["vote", index.name(index.state(row, "vote"))],
      ["commit", String(index.state(row, "commit"))],
      ["last index", String(index.state(row, "last"))],
    ],
  };
}

function messageDetails(index: RunIndex, row: number): EventDetails {
  const sentMs = index.message(row, "sentMs");
  const arrivedMs = index.message(row, "arrivedMs");
  const kind = messageKinds[index.message(row, "kind")] ?? "message";
  return {
    title: `${index.name(index.message(row, "from"))} → ${index.name(index.message(row, "to"))}  ${spaced(kind)}`,
    fields: [
      ["content", index.recording.strings[index.message(row, "detail")] ?? ""],
      ["term", String(index.message(row, "term"))],
      ["sent", formatMs(sentMs)],
      ["arrived", arrivedMs < 0 ? "never" : `${formatMs(arrivedMs)}, after ${formatMs(arrivedMs - sentMs)}`],
    ],
  };
}

function operationDetails(index: RunIndex, row: number): EventDetails {
  const startMs = index.operation(row, "startMs");
  const endMs = index.operation(row, "endMs");
  const { strings } = index.recording;
  const kind = operationKinds[index.operation(row, "kind")] ?? "operation";
  const outcome = outcomes[index.operation(row, "outcome")] ?? "open";
  return {
    title: `${strings[index.operation(row, "client")] ?? "client"}  ${kind} ${strings[index.operation(row, "detail")] ?? ""}`,
    fields: [
      ["outcome", outcomeLabels[outcome]],
      ["called", formatMs(startMs)],
      ["returned", endMs < 0 ? "never" : `${formatMs(endMs)}, after ${formatMs(endMs - startMs)}`],
    ],
  };
}

function stepDetails({ process, text, site, outcome, startMs, endMs }: RecordedStep): EventDetails {
  const until = endMs < 0 ? "the end of the run" : `${formatMs(endMs)}, after ${formatMs(endMs - startMs)}`;
  const fields: EventDetails["fields"] = [
    ["site", site],
    ["outcome", outcome === "open" ? outcomeLabels.open : (outcome ?? "")],
    at(startMs),
    ["until", endMs === startMs ? "" : until],
  ];
  return { title: `${process}: ${text}`, fields: fields.filter(([, value]) => value !== "") };
}

const outcomeLabels = {
  ok: "done",
  failed: "failed without effect",
  unknown: "unknown to the client",
  open: "no response",
} as const;

function intervalDetails(index: RunIndex, row: number): EventDetails {
  const { intervals, endMs } = index.recording;
  const kind = intervalKinds[intervals.kind[row] as number] ?? "down";
  const node = index.name(intervals.node[row] as number);
  const other = index.name(intervals.other[row] as number);
  const ended = intervals.endMs[row] as number;
  const titles = {
    down: `${node} is down`,
    paused: `${node} is paused`,
    cut: `Path ${node} ↛ ${other} is cut`,
    clogged: `Path ${node} → ${other} is clogged`,
    starved: `${node} is starved of CPU`,
    fullDisk: `The disk of ${node} is full`,
    noClients: `${node} is cut off from its clients`,
  };
  const startMs = intervals.startMs[row] as number;
  return {
    title: titles[kind],
    fields: [
      ["from", formatMs(startMs)],
      ["until", ended < 0 ? "the end of the run" : formatMs(ended)],
      ["for", formatMs((ended < 0 ? endMs : ended) - startMs)],
    ],
  };
}

/** Converts `appendRequest` to `append request`. */
function spaced(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}
