/** Formats metrics in the Prometheus text exposition format, version 0.0.4. */

import type { Latencies } from "@quorate/base";

export interface Sample {
  readonly labels?: Readonly<Record<string, string>>;
  readonly value: number;
  /** Identifies which of a histogram's series this sample belongs to. */
  readonly suffix?: "_bucket" | "_sum" | "_count";
}

export interface Metric {
  /** The name without the `quorate_` prefix. */
  readonly name: string;
  readonly kind: "gauge" | "counter" | "histogram";
  readonly help: string;
  readonly samples: readonly Sample[];
}

type Builder = (name: string, help: string, values: number | readonly Sample[]) => Metric;

function builderOf(kind: Metric["kind"]): Builder {
  return (name, help, value) => ({
    name,
    kind,
    help,
    samples: typeof value === "number" ? [{ value }] : value,
  });
}

export const counter: Builder = builderOf("counter");
export const gauge: Builder = builderOf("gauge");
export const histogram: Builder = builderOf("histogram");

/** Returns one sample for each key, which becomes the value of `label`. */
export function labelled(
  label: string,
  values: Readonly<Record<string, number>>,
  others: Sample["labels"] = {},
): Sample[] {
  return Object.entries(values).map(([key, value]) => ({ labels: { ...others, [label]: key }, value }));
}

export function histogramSamples(
  { buckets, count, sumMs }: Latencies,
  labels: Sample["labels"] = {},
): Sample[] {
  const bucket = (le: string, value: number): Sample => ({
    suffix: "_bucket",
    labels: { ...labels, le },
    value,
  });
  return [
    ...buckets.map(([boundMs, value]) => bucket(String(boundMs / 1_000), value)),
    bucket("+Inf", count),
    { suffix: "_sum", labels, value: sumMs / 1_000 },
    { suffix: "_count", labels, value: count },
  ];
}

export const metricsType = "text/plain; version=0.0.4; charset=utf-8";

export function* metricLines(metrics: readonly Metric[]): Generator<string, void> {
  for (const { name, kind, help, samples } of metrics) {
    const full = name.startsWith("leader_election_") ? name : `quorate_${name}`;
    yield `# HELP ${full} ${help}\n# TYPE ${full} ${kind}\n`;
    for (const { labels = {}, value, suffix = "" } of samples) {
      yield `${full}${suffix}${labelsText(labels)} ${value}\n`;
    }
  }
}

function labelsText(labels: Readonly<Record<string, string>>): string {
  const parts = Object.entries(labels).map(([name, value]) => `${name}="${escaped(value)}"`);
  return parts.length === 0 ? "" : `{${parts.join(",")}}`;
}

function escaped(value: string): string {
  return value.replace(/\\/g, "\\\\").replace(/"/g, '\\"').replace(/\n/g, "\\n");
}
