/** The charts. Request rate and latency are summed over the reachable members. The page keeps the history. */
import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { apis, call, poll } from "./api.ts";
import type { Load } from "./model.ts";
import { Card, number, time } from "./parts.tsx";
import { type Interval, type Sample, sampleOf } from "./traffic.ts";

export const historyMs = 300_000;
const staleMs = 3_000;
const height = 150;
/** These colors are legible in both themes. */
const lines = {
  rates: { Writes: "#6474f2", Reads: "#14a38b", Renewals: "#d18b16", Failed: "#e5534b" },
  latencies: { Median: "#6474f2", "99th percentile": "#c061cb" },
  depth: {
    Ready: "#6474f2",
    "Held back": "#c061cb",
    Delayed: "#d18b16",
    "In flight": "#14a38b",
    Dead: "#e5534b",
  },
};
const axis = { stroke: "#7d8699", grid: { stroke: "#7d869926", width: 1 }, ticks: { show: false } };

export interface Traffic {
  readonly samples: readonly (Sample & { readonly atMs: number })[];
  readonly loads: readonly Load[];
}

export function useTraffic(isAllowed: boolean): Traffic {
  const [traffic, setTraffic] = useState<Traffic>({ samples: [], loads: [] });
  useEffect(() => {
    if (!isAllowed) return;
    const nodes = new Map<string, { interval: Interval; seenMs: number }>();
    const record = (load: Load) =>
      nodes.set(load.node, {
        interval: [nodes.get(load.node)?.interval[1] ?? load, load],
        seenMs: Date.now(),
      });
    // Ignore a failed call. The list above the chart omits a node that does not respond.
    const stops = apis.map((api) => poll(() => call<Load>(api, "load").then(record, () => {})));
    const sample = (): void => {
      const atMs = Date.now();
      const intervals = [...nodes.values()]
        .filter(({ seenMs }) => atMs - seenMs < staleMs)
        .map(({ interval }) => interval);
      setTraffic(({ samples }) => ({
        samples: [
          ...samples.filter((each) => atMs - each.atMs < historyMs),
          { ...sampleOf(intervals), atMs },
        ],
        loads: intervals.map(([, latest]) => latest),
      }));
    };
    stops.push(poll(sample));
    return () => {
      for (const stop of stops) stop();
    };
  }, [isAllowed]);
  return traffic;
}

export function TrafficChart(props: { title: string; kind: keyof Sample; traffic: Traffic }): VNode {
  const { title, kind, traffic } = props;
  const nodes = traffic.loads.map(({ node }) => node).sort();
  const points = traffic.samples.map((sample) => ({ atMs: sample.atMs, values: sample[kind] }));
  return <Chart title={title} kind={kind} note={`Nodes: ${nodes.join(", ") || "none"}`} points={points} />;
}

export interface Point {
  readonly atMs: number;
  /** One value for each line of the chart. */
  readonly values: readonly (number | null)[];
}

export function Chart(props: {
  title: string;
  kind: keyof typeof lines;
  note: string;
  points: readonly Point[];
}): VNode {
  const { title, kind, note, points } = props;
  const element = useRef<HTMLDivElement>(null);
  const [plot, setPlot] = useState<uPlot>();
  const [hovered, setHovered] = useState(-1);
  useEffect(() => {
    const target = element.current!;
    const options: uPlot.Options = {
      width: target.clientWidth,
      height,
      ms: 1,
      legend: { show: false },
      cursor: { y: false, drag: { x: false } },
      hooks: { setCursor: [({ cursor }) => setHovered(cursor.idx ?? -1)] },
      scales: {
        x: { range: (_plot, min, max) => [Math.min(min, max - 10_000), max] },
        y: { range: (_plot, _min, max) => [0, Math.max(1, max * 1.1)] },
      },
      axes: [{ ...axis, size: 28, space: 100, values: (_plot, ticks) => ticks.map(time) }, axis],
      series: [
        {},
        ...Object.values(lines[kind]).map((stroke) => ({
          stroke,
          fill: `${stroke}14`,
          width: 2,
          points: { show: true, size: 3, fill: stroke },
        })),
      ],
    };
    const created = new uPlot(options, undefined, target);
    const observer = new ResizeObserver(() => created.setSize({ width: target.clientWidth, height }));
    observer.observe(target);
    setPlot(created);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [kind]);
  useEffect(() => {
    const columns = Object.keys(lines[kind]).map((_, at) => points.map(({ values }) => values[at]));
    plot?.setData([points.map(({ atMs }) => atMs), ...columns]);
  }, [plot, points, kind]);
  return (
    <Card title={title} tools={<span class="muted">{note}</span>}>
      <div class="plot" ref={element} />
      <p class="legend">
        {Object.entries(lines[kind]).map(([label, background], at) => (
          <span key={label}>
            <i style={{ background }} /> {label} <b>{number(points.at(hovered)?.values[at])}</b>
          </span>
        ))}
      </p>
    </Card>
  );
}
