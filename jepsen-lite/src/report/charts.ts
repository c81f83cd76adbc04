/** Draws the charts of the report as SVG. All charts have the same margins, so their time axes line up. */
import * as Plot from "@observablehq/plot";
import { parseHTML } from "linkedom";
import { holdsOf } from "../checkers/leases.ts";
import { eventsOf, groupBy, type Operation, operationsOf, seconds } from "../checkers/operations.ts";
import { beforeFinalReads } from "../checkers/run.ts";
import type { History, Step } from "../history.ts";

export interface Period {
  readonly start: number;
  readonly end: number;
}

interface Span extends Period {
  readonly lane: string;
  readonly label: string;
  readonly color: string;
}

export const colors = {
  ok: "#2f74c0",
  fail: "#8a919c",
  info: "#a23fc4",
  fault: "#f2b84b",
  violation: "#c81e1e",
} as const;

const width = 1_120;
const marginLeft = 190;
const marginRight = 30;
const plotWidth = width - marginLeft - marginRight;
const characterWidth = 7;

function draw(label: string, { start, end }: Period, options: Plot.PlotOptions): string {
  const svg = Plot.plot({
    document: parseHTML("<html></html>").document,
    ariaLabel: label,
    width,
    marginLeft,
    marginRight,
    x: {
      domain: [start, end],
      clamp: true,
      label: null,
      tickFormat: (ms: number) => `${+(ms / 1000).toFixed(6)} s`,
    },
    color: { type: "identity" },
    ...options,
  });
  return svg.outerHTML;
}

/** Draws each step as a bar from its invocation to its completion. */
export function counterexampleChart(steps: readonly Step[]): string {
  const first = Math.min(...steps.map(({ start }) => start));
  // An operation that timed out much later would compress all other bars.
  const last = Math.max(...steps.map(({ start, end, illegal }) => (illegal ? end : start)));
  const padding = Math.max((last - first) * 0.03, 1);
  const rows = steps.map((step, index) => ({
    ...step,
    row: `${index + 1}. ${step.actor}`,
    text: step.illegal ? `${step.text} (illegal)` : step.text,
    color: step.illegal ? colors.violation : colors.ok,
  }));
  const sides = groupBy(rows, ({ start }) => (start <= (first + last) / 2 ? "start" : "end"));
  return draw(
    "Counterexample",
    { start: first - padding, end: last + padding },
    {
      height: 45 + 42 * rows.length,
      marginTop: 15,
      y: { domain: rows.map(({ row }) => row), label: null, tickSize: 0, grid: true },
      marks: [
        Plot.ruleY(rows, {
          y: "row",
          x1: "start",
          x2: "end",
          stroke: "color",
          strokeWidth: 10,
          strokeLinecap: "round",
        }),
        [...sides].map(([side, labels]) =>
          Plot.text(labels, {
            y: "row",
            x: side,
            textAnchor: side,
            text: "text",
            fill: "color",
            dy: -16,
            fontSize: 14,
            fontWeight: 600,
          }),
        ),
      ],
    },
  );
}

function spansOf(history: History): Span[] {
  const end = history.at(-1)?.time ?? 0;
  const faults = eventsOf(history, "fault").map(({ time, endTime, nemesis, targets }) => ({
    start: time,
    end: endTime,
    lane: nemesis,
    label: targets.join(" "),
    color: colors.fault,
  }));
  const leaders = eventsOf(history, "leader").flatMap(({ time, leader, term }, index, all) => {
    const period = { start: time, end: all[index + 1]?.time ?? end };
    return leader === null
      ? []
      : [{ ...period, lane: `Raft leader ${leader}`, label: `term ${term}`, color: "#86cfa0" }];
  });
  // A client holds several shards at once, so each shard needs its own lane.
  const holds = holdsOf(history).map(({ workload, key, client, token, ...period }) => ({
    ...period,
    lane: key === undefined ? `${workload} held by ${client}` : `${workload} ${key}`,
    label: key === undefined ? `token ${token}` : `${client}, token ${token}`,
    color: "#8dbbea",
  }));
  return [faults, leaders, holds].flatMap((spans: Span[]) =>
    spans.sort((a, b) => a.lane.localeCompare(b.lane, "en", { numeric: true })),
  );
}

function lanesChart(spans: readonly Span[], period: Period, overlay: Plot.Markish): string {
  const lanes = [...new Set(spans.map(({ lane }) => lane))];
  const pixels = ({ start, end }: Span) =>
    ((Math.min(end, period.end) - Math.max(start, period.start)) / (period.end - period.start)) * plotWidth;
  const title = ({ lane, label, start, end }: Span) =>
    `${lane}: ${label}, ${seconds(start)} to ${seconds(end)}`;
  const labeledUntil = new Map<string, number>();
  const labeled = spans.filter((span) => {
    const left = Math.max(span.start, period.start);
    const fits = pixels(span) > span.label.length * characterWidth + 3;
    if (!fits || left < (labeledUntil.get(span.lane) ?? 0)) return false;
    const labelMs = ((span.label.length * characterWidth) / plotWidth) * (period.end - period.start);
    labeledUntil.set(span.lane, left + labelMs);
    return true;
  });
  return draw("Faults, leaders and lease holders", period, {
    height: 40 + 20 * lanes.length,
    marginTop: 10,
    y: { type: "band", domain: lanes, label: null, tickSize: 0, grid: true },
    marks: [
      Plot.barX(spans, { y: "lane", x1: "start", x2: "end", fill: "color", insetRight: -0.5, title }),
      Plot.text(labeled, { y: "lane", x: "start", text: "label", textAnchor: "start", dx: 3 }),
      overlay,
    ],
  });
}

function latencyChart(operations: readonly Operation[], period: Period, overlay: Plot.Markish): string {
  const latency = ({ start, end }: Operation): number => Math.max(end - start, 0.1);
  // Points that would cover each other are drawn once, which bounds the size of the report.
  const cellMs = ((period.end - period.start) / plotWidth) * 4;
  const cellOf = (operation: Operation): string =>
    `${operation.type} ${Math.round(operation.start / cellMs)} ${Math.round(Math.log10(latency(operation)) * 10)}`;
  const points = [...groupBy(operations, cellOf).values()].map(([first]) => first!);
  const byType = groupBy(points, ({ type }) => type);
  return draw("Latency", period, {
    height: 250,
    y: {
      type: "log",
      label: "Latency (ms)",
      grid: true,
      domain: [0.1, 20_000],
      clamp: true,
      ticks: [1, 10, 100, 1_000, 10_000],
      tickFormat: ",",
    },
    marks: [
      overlay,
      (["ok", "fail", "info"] as const).map((type) =>
        Plot.dot(byType.get(type) ?? [], {
          x: "start",
          y: latency,
          fill: colors[type],
          r: type === "info" ? 2.5 : 1.5,
        }),
      ),
    ],
  }).replaceAll(/( c[xy]="\d+\.\d)\d+/g, "$1");
}

function throughputChart(operations: readonly Operation[], period: Period, overlay: Plot.Markish): string {
  const bins = Math.min(200, Math.ceil((period.end - period.start) / 500));
  const binMs = (period.end - period.start) / bins;
  const counts = groupBy(
    operations,
    ({ type, end }) => `${type} ${Math.floor((end - period.start) / binMs)}`,
  );
  const lines = (["info", "fail", "ok"] as const).map((type) => {
    const points = Array.from({ length: bins }, (_, bin) => [
      period.start + (bin + 0.5) * binMs,
      ((counts.get(`${type} ${bin}`)?.length ?? 0) * 1000) / binMs,
    ]);
    return Plot.line(points, { stroke: colors[type] });
  });
  return draw("Throughput", period, {
    height: 180,
    y: { label: "Operations per second", grid: true },
    marks: [overlay, lines],
  });
}

/** Returns a function that draws the timeline, throughput and latency of any period of the run. */
export function timelineCharts(
  history: History,
  violationTimes: readonly number[],
): (period: Period) => string {
  // The final reads have no rate limit, so they would dominate the throughput axis.
  const operations = beforeFinalReads(history, operationsOf(history));
  const spans = spansOf(history);
  return (period) => {
    const contains = (time: number): boolean => time >= period.start && time <= period.end;
    const visible = spans.filter(({ start, end }) => end >= period.start && start <= period.end);
    const faults = visible.filter(({ color }) => color === colors.fault);
    const bands = Plot.rectX(faults, { x1: "start", x2: "end", fill: colors.fault, fillOpacity: 0.2 });
    const violations = Plot.ruleX(violationTimes.filter(contains), {
      stroke: colors.violation,
      strokeWidth: 2,
    });
    return [
      lanesChart(visible, period, violations),
      throughputChart(operations, period, [bands, violations]),
      latencyChart(
        operations.filter(({ start }) => contains(start)),
        period,
        [bands, violations],
      ),
    ].join("\n");
  };
}
