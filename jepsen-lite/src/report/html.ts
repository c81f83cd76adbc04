/** Renders the report as one HTML file that has no scripts and loads nothing. Violations come first. */
import { eventsOf, groupBy, isOk, operationsOf, seconds } from "../checkers/operations.ts";
import { runOf } from "../checkers/run.ts";
import type { CheckResult, History, Verdict } from "../history.ts";
import { colors, counterexampleChart, timelineCharts } from "./charts.ts";

const style = `
body { font: 15px/1.5 system-ui, sans-serif; color: #1c2330; background: #fff; max-width: 1160px; margin: 24px auto; padding: 0 16px }
header { color: #fff; background: #1d7a45; padding: 16px 20px; border-radius: 8px }
header.invalid { background: ${colors.violation} }
header p { margin: 4px 0 0 }
h1, h2 { margin: 0 }
h2 { font-size: 19px }
section { border: 1px solid #d5d9e0; border-radius: 8px; padding: 16px 19px; margin-top: 16px; overflow-x: auto }
section.violation { border-color: ${colors.violation} }
.message { font-size: 17px; white-space: pre-wrap; margin: 8px 0 }
.hint { color: #565f6e; margin: 4px 0 8px }
table { border-collapse: collapse; width: 100%; font-size: 14px; font-variant-numeric: tabular-nums }
th, td { text-align: left; vertical-align: top; padding: 4px 8px; border-bottom: 1px solid #e6e9ee }
tr.bad { color: ${colors.violation}; background: #fdeeee; font-weight: 600 }
summary { cursor: pointer }
svg { font-size: 12px }
i { display: inline-block; width: 10px; height: 10px; margin: 0 5px 0 14px }
`;

interface Row {
  readonly cells: readonly (string | number)[];
  readonly bad?: boolean;
}

function escapeHtml(text: string | number): string {
  return String(text).replaceAll(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);
}

function table(headings: readonly string[], rows: readonly Row[]): string {
  const body = rows.map(
    ({ cells, bad }) =>
      `<tr${bad ? ' class="bad"' : ""}>${cells.map((cell) => `<td>${escapeHtml(cell)}</td>`).join("")}</tr>`,
  );
  return `<table><tr>${headings.map((heading) => `<th>${heading}</th>`).join("")}</tr>${body.join("\n")}</table>`;
}

function violationSection(
  history: History,
  { checker, valid, summary, counterexample = [] }: CheckResult,
): string {
  const heading = `<h2>${valid === "unknown" ? "Undecided" : "Failed"} check: ${escapeHtml(checker)}</h2>
<p class="message">${escapeHtml(summary)}</p>`;
  const [first] = counterexample;
  if (first === undefined) return `<section class="violation">${heading}</section>`;
  const rows = counterexample.map(({ start, end, text, note, illegal }, index) => ({
    cells: [index + 1, seconds(start), seconds(end), text, note],
    bad: illegal,
  }));
  const last = Math.max(...counterexample.map(({ end }) => end));
  const faults = eventsOf(history, "fault")
    .filter(({ time, endTime }) => time <= last && endTime >= first.start)
    .map(({ nemesis, targets, time }) => `${nemesis} (${targets.join(", ")}) from ${seconds(time)}`);
  const listed = faults.length > 3 ? [...faults.slice(0, 3), `${faults.length - 3} more`] : faults;
  return `<section class="violation">${heading}
<p class="hint">Time runs from left to right. Each bar is one step, from its start to its end. A correct system cannot
produce the red step. Other steps are omitted.</p>
${counterexampleChart(counterexample)}
${table(["Step", "Start", "End", "What the client saw", "Explanation"], rows)}
<p>Faults during these steps: ${escapeHtml(listed.join("; ") || "none")}.</p></section>`;
}

function timeline(history: History, failed: readonly CheckResult[]): string {
  const illegal = failed.flatMap(({ counterexample = [] }) => counterexample.filter((step) => step.illegal));
  const draw = timelineCharts(
    history,
    illegal.map(({ start }) => start),
  );
  const end = Math.max(history.at(-1)?.time ?? 0, 1);
  const names = {
    ok: "succeeded",
    fail: "failed or rejected",
    info: "outcome unknown",
    fault: "fault",
    violation: "violation",
  };
  const legend = Object.entries(names).map(
    ([key, name]) => `<i style="background: ${colors[key as keyof typeof colors]}"></i>${name}`,
  );
  const partMs = Math.ceil(end / 1_200_000) * 60_000;
  const parts = Array.from({ length: end > 2 * partMs ? Math.ceil(end / partMs) : 0 }, (_, index) => {
    const part = { start: index * partMs, end: (index + 1) * partMs };
    return `<details><summary>Zoom in: ${part.start / 1000} to ${part.end / 1000} s</summary>${draw(part)}</details>`;
  });
  return `<p class="hint">Hover over a bar for details.${legend.join("")}</p>${draw({ start: 0, end })}${parts.join("\n")}`;
}

function operationsTable(history: History): string {
  const groups = groupBy(operationsOf(history), ({ workload, f }) => `${workload}: ${f}`);
  const rows = [...groups]
    .sort(([a], [b]) => a.localeCompare(b))
    .map(([name, operations]) => {
      const counts = ["ok", "fail", "info"].map(
        (type) => operations.filter((operation) => operation.type === type).length,
      );
      const latencies = operations
        .filter(isOk)
        .map(({ start, end }) => end - start)
        .sort((a, b) => a - b);
      const quantiles = [0.5, 0.99, 1].map(
        (q) => latencies[Math.ceil(q * latencies.length) - 1]?.toFixed(1) ?? "",
      );
      return { cells: [name, ...counts, ...quantiles] };
    });
  return table(
    ["Operation", "Succeeded", "Failed", "Unknown", "Median (ms)", "p99 (ms)", "Maximum (ms)"],
    rows,
  );
}

export function renderReport(history: History, { valid, results, statistics }: Verdict): string {
  const run = runOf(history);
  const failed = results.filter((result) => result.valid !== true);
  const title = valid
    ? `Valid: all ${results.length} checks passed`
    : `Invalid: ${failed.length} of ${results.length} checks failed`;
  const facts = [
    `${run.database} on ${run.nodes.length} nodes`,
    `${(statistics.ok + statistics.fail + statistics.info).toLocaleString("en")} operations`,
    `${statistics.faults} faults`,
    `longest outage ${seconds(statistics.longestOutageMs)}`,
    run.startedAt,
  ];
  const checks = results.map((result) => ({
    cells: [
      { true: "passed", false: "failed", unknown: "undecided" }[`${result.valid}`],
      result.checker,
      result.summary,
    ],
    bad: result.valid !== true,
  }));
  const faults = eventsOf(history, "fault").map(({ time, endTime, nemesis, targets, effect }) => ({
    cells: [seconds(time), seconds(endTime), nemesis, targets.join(", "), effect ?? "none"],
  }));
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>jepsen-lite: ${title}</title>
<style>${style}</style>
</head>
<body>
<header class="${valid ? "valid" : "invalid"}"><h1>${title}</h1>
<p>${escapeHtml(facts.join(" · "))}</p><p><code>${escapeHtml(run.command)}</code></p></header>
${failed.map((result) => violationSection(history, result)).join("\n")}
<section id="timeline"><h2>Timeline</h2>${timeline(history, failed)}</section>
<section id="checks"><h2>Checks</h2>${table(["Result", "Check", "Details"], checks)}</section>
<section id="operations"><h2>Operations</h2>${operationsTable(history)}</section>
<section id="faults"><h2>Faults</h2>${table(["Start", "End", "Nemesis", "Targets", "Observed effect"], faults)}</section>
</body>
</html>
`;
}
