/**
 * Renders a recording as a self-contained HTML file. The compiled browser script is inlined from the built
 * package. The content security policy blocks all external resources.
 */

import { readFileSync } from "node:fs";
import { invalidArgument, showValue } from "@quorate/base";
import { type RunRecording, violationName } from "./browser/recording.ts";
import { style } from "./style.ts";

/** The browser modules in dependency order. */
const scriptFiles = [
  "recording",
  "timeScale",
  "runIndex",
  "labels",
  "scene",
  "lanes",
  "replicas",
  "messages",
  "overlays",
  "overview",
  "panel",
  "pageState",
  "story",
  "inputs",
  "main",
] as const;

/** The directory of the compiled browser modules. The relative path is valid from both `src` and `dist`. */
const builtScripts = new URL("../../dist/viewer/browser/", import.meta.url);

const policy = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:";

/** Returns an HTML page that shows the run. Throws if the package has not been built. */
export function renderPage(recording: RunRecording): string {
  if (recording?.version !== 1) {
    throw invalidArgument(`Expected the result of recorder.recording(), but got ${showValue(recording)}.`);
  }
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<link rel="icon" href="data:,">
<title>Run of seed ${recording.seed}</title>
<style>${style}</style>
</head>
<body>
${bodyOf(recording)}
<script type="application/json" id="recording">${asInlineJson(recording)}</script>
<script type="module">${script()}</script>
</body>
</html>
`;
}

/** Escapes `<`, so that text from a run cannot close the script element. */
function asInlineJson(recording: RunRecording): string {
  return JSON.stringify(recording).replaceAll("<", "\\u003c");
}

/** Concatenates the browser modules into one scope. No two modules may declare the same top-level name. */
function script(): string {
  return scriptFiles
    .map((name) => withoutModule(readFileSync(new URL(`${name}.js`, builtScripts), "utf8")))
    .join("\n");
}

function withoutModule(source: string): string {
  return source
    .replaceAll(/^import [^;]*;\n/gm, "")
    .replaceAll(/^export (?=(?:const|function|class) )/gm, "")
    .replaceAll(/^export \{\};\n/gm, "")
    .replaceAll(/^\/\/# sourceMappingURL=.*\n?/gm, "");
}

/**
 * Escapes text for HTML. All text from a run must be escaped, unless the browser script assigns that text to
 * `textContent`.
 */
export function escapeHtml(text: string): string {
  const entities: Readonly<Record<string, string>> = {
    "&": "&amp;",
    "<": "&lt;",
    ">": "&gt;",
    '"': "&quot;",
    "'": "&#39;",
  };
  return text.replace(/[&<>"']/g, (letter) => entities[letter] as string);
}

export function bodyOf(recording: RunRecording): string {
  const hasSteps = recording.steps?.some(({ process }) => process !== "") ?? false;
  return `${headerOf(recording)}
${toolsOf(recording, hasSteps)}
<main id="stage"><canvas id="timeline" tabindex="0" role="img" aria-label="The nodes over time, with the messages between them. The state at the cursor is in the table beside this timeline."></canvas></main>
<aside>
<section id="story"${recording.story?.length ? "" : ' class="cluster"'}><h2>Story</h2></section>
<section aria-live="polite"${recording.nodes.length === 0 ? " hidden" : ""}><h2>State at <span id="cursor-time"></span></h2>
<table><thead><tr><th></th><th>role</th><th>term</th><th>vote</th><th>commit</th><th>applied</th><th>last</th></tr></thead>
<tbody id="state"></tbody></table></section>
<section><h2>Selection <span id="event-place"></span></h2><div id="event"></div></section>
<section><h2>Legend</h2>${hasSteps ? stepLegend : legend}
<p class="keys"><span><kbd>←</kbd> <kbd>→</kbd> step</span> <span><kbd>Shift</kbd> skip ${hasSteps ? "calls" : "messages"}</span> <span><kbd>+</kbd> <kbd>−</kbd> zoom</span> <span><kbd>0</kbd> whole run</span> <span><kbd>V</kbd> violation</span> <span>Scroll to zoom, drag to pan</span></p></section>
</aside>
<footer><canvas id="overview" aria-label="The whole run; drag to move through it."></canvas></footer>
<div id="tip" hidden></div>`;
}

function headerOf(recording: RunRecording): string {
  const { seed, nodes, spares, events, faults, endMs, violations, cutBeforeMs } = recording;
  const number = (value: number): string => value.toLocaleString("en", { maximumFractionDigits: 1 });
  const count = (value: number, noun: string): string =>
    `<b>${number(value)}</b> ${noun}${value === 1 ? "" : "s"}`;
  const [first] = violations;
  const verdict =
    first === undefined
      ? `<span id="verdict">No violation</span>`
      : `<span id="verdict" class="broken">${escapeHtml(violationName(first))} was violated</span>`;
  const notice =
    cutBeforeMs === undefined
      ? ""
      : `<p class="notice">The run exceeded the size limit. Events before ${number(cutBeforeMs)} ms are omitted.</p>`;
  return `<header><h1>Run of seed ${number(seed).replaceAll(",", "")}</h1>
<span class="fact"${nodes.length === 0 ? " hidden" : ""}>${count(nodes.length - spares, "node")}${spares > 0 ? ` + ${count(spares, "spare")}` : ""}</span>
<span class="fact"><b>${number(endMs / 1_000)} s</b> of virtual time</span>
<span class="fact">${count(events, "event")}</span>
<span class="fact">${count(faults.filter(({ isEnd }) => !isEnd).length, "fault")}</span>
${verdict}</header>${notice}`;
}

function toolsOf({ violations, messages, story }: RunRecording, hasSteps: boolean): string {
  const chip = (shows: string, color: string, text: string, isOn = true): string =>
    `<button type="button" data-shows="${shows}" aria-pressed="${isOn}" style="--mark: var(--${color})">${text}</button>`;
  const button = (id: string, text: string, label: string, isHidden = false): string =>
    `<button type="button" id="${id}" title="${label}" aria-label="${label}"${isHidden ? " hidden" : ""}>${text}</button>`;
  const gap = '<span class="gap"></span>';
  const messageChips = [
    chip("append", "append", "Appends"),
    chip("vote", "vote", "Votes"),
    chip("preVote", "pre-vote", "Pre-votes"),
    chip("read", "read", "Reads"),
    chip("heartbeat", "heartbeat", "Heartbeats", false),
  ];
  return `<nav>${[
    ...(hasSteps && messages.sentMs.length === 0 ? [] : messageChips),
    ...(hasSteps ? [] : [chip("commit", "commit", "Commit index"), chip("clients", "ok", "Clients")]),
    gap,
    button("previous-turn", "⇤", "Previous fault, role change or term change"),
    button("previous", "←", "Previous event"),
    button("next", "→", "Next event"),
    button("next-turn", "⇥", "Next fault, role change or term change"),
    gap,
    button("nearer", "+", "Zoom in"),
    button("farther", "−", "Zoom out"),
    button(
      "to-story",
      "Story",
      "Show the story, and collapse the time between its steps (S)",
      !story?.length,
    ),
    button("whole", "Whole run", "Show the whole run"),
    button("violation", "Go to violation", "Go to the violation", violations.length === 0),
  ].join("\n")}</nav>`;
}

const stepLegend = `<ul class="legend">
<li><i style="--mark: var(--lease)"></i>holds a lease</li><li><i style="--mark: var(--ok)"></i>call succeeded</li>
<li><i style="--mark: var(--pre-vote)"></i>fault</li><li><i style="--mark: var(--failed)"></i>call failed</li>
<li><i class="hatched" style="--angle: 90deg"></i>paused</li><li><i style="--mark: var(--unknown)"></i>outcome unknown</li>
<li><i class="hatched" style="--angle: 135deg"></i>down</li><li><i style="--mark: var(--open)"></i>did not return</li>
<li><i style="--mark: var(--text)"></i>note</li><li><i style="--mark: var(--side-1)"></i>node cut off</li>
<li><i style="--mark: var(--leader)"></i>leader node</li><li><i style="--mark: var(--follower)"></i>follower node</li>
</ul>`;

const legend = `<ul class="legend">
<li><i style="--mark: var(--leader)"></i>leader</li><li><i style="--mark: var(--ok)"></i>write succeeded</li>
<li><i style="--mark: var(--candidate)"></i>candidate</li><li><i style="--mark: var(--failed)"></i>write failed</li>
<li><i style="--mark: var(--pre-candidate)"></i>pre-candidate</li><li><i style="--mark: var(--unknown)"></i>outcome unknown</li>
<li><i style="--mark: var(--follower)"></i>follower</li><li><i class="hollow" style="--mark: var(--ok)"></i>read</li>
<li><i class="hatched" style="--angle: 135deg"></i>down</li><li><i class="hatched" style="--angle: 90deg"></i>paused</li>
<li><i style="--mark: var(--side-1)"></i>cut off</li><li><i class="lost">×</i>message lost</li>
<li><i class="line" style="--mark: var(--commit)"></i>commit index</li><li><i style="--mark: var(--tail)"></i>not committed yet</li>
</ul>`;
