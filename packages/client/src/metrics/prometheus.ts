/** Formats metrics in the Prometheus text exposition format, version 0.0.4. */

import type { Latencies } from "@quorate/base";
import { invalidArgument, isRecord, showValue } from "@quorate/base";
import type { RequestMetrics } from "@quorate/protocol";
import { requestKinds } from "@quorate/protocol";
import type { ClusterMetrics, LeaseMetrics } from "../api/metrics.ts";

/** Returns the metrics in Prometheus text format 0.0.4, for your service's metrics endpoint. */
export function prometheusText(metrics: ClusterMetrics): string {
  if (!isRecord(metrics?.requests)) {
    throw invalidArgument(
      `prometheusText() needs the result of cluster.metrics(), but got ${showValue(metrics)}.`,
    );
  }
  return [...metricLines(metricsOf(metrics))].join("");
}

/** Only the leases that have been held longest get series. */
export const maxExportedLeases = 1_000;
/** A lock or a barrier gets series only after this time, because each request may use a new name. */
export const minExportedMs = 60_000;
const brieflyUsed = ["read_lock", "write_lock", "semaphore", "barrier", "double_barrier"];

export function metricsOf(metrics: ClusterMetrics): readonly Metric[] {
  const { requests, failures, connections, leaderEndpoint, sessions, leases, overdueWork } = metrics;
  const each = (value: (one: RequestMetrics) => number): readonly Sample[] =>
    requestKinds.map((kind) => ({ labels: { kind }, value: value(requests[kind]) }));
  return [
    metric(
      "requests_completed_total",
      "counter",
      "Requests completed",
      each((one) => one.completed),
    ),
    metric(
      "requests_in_flight",
      "gauge",
      "Requests in flight",
      each((one) => one.inFlight),
    ),
    metric(
      "retries_total",
      "counter",
      "Request retries",
      each((one) => one.retries),
    ),
    metric(
      "redirects_total",
      "counter",
      "NOT_LEADER responses received",
      each((one) => one.redirects),
    ),
    metric(
      "request_failures_total",
      "counter",
      "Failed requests, by error code",
      Object.entries(failures).map(([code, value]) => ({ labels: { code }, value })),
    ),
    metric(
      "request_duration_seconds",
      "histogram",
      "Request duration, including retries",
      requestLatencySamples(requests),
    ),
    metric("connections", "gauge", "Connections to nodes", [{ value: connections }]),
    metric("has_leader", "gauge", "1 if the client knows a leader, otherwise 0", [
      { value: leaderEndpoint === null ? 0 : 1 },
    ]),
    metric("sessions_opened_total", "counter", "Sessions opened", [{ value: sessions.opened }]),
    metric("sessions_expired_total", "counter", "Sessions ended by the cluster", [
      { value: sessions.expired },
    ]),
    remainingSessionMetric(sessions),
    ...leaseMetrics(leases),
    metric("overdue_work", "gauge", "Work functions still running after their lease was lost", [
      { value: overdueWork.length },
    ]),
    metric("blocked_recipes", "gauge", "Running recipes that cannot work, at most 100", [
      { value: metrics.blockedRecipes.length },
    ]),
    ...recipeMetrics(metrics.recipes),
  ];
}

function remainingSessionMetric({ open }: ClusterMetrics["sessions"]): Metric {
  const leastMs = open.reduce((least, { remainingMs }) => Math.min(least, remainingMs), Infinity);
  const samples = open.length === 0 ? [] : [{ value: leastMs / 1_000 }];
  return metric(
    "session_remaining_seconds",
    "gauge",
    "Shortest remaining validity of an open session",
    samples,
  );
}

function recipeMetrics(recipes: ClusterMetrics["recipes"]): readonly Metric[] {
  const lasting = recipes.filter(
    ({ recipe, usedMs }) => usedMs >= minExportedMs || !brieflyUsed.includes(recipe),
  );
  const each = (label: "event" | "gauge"): readonly Sample[] =>
    lasting.flatMap(({ recipe, name, ...values }) =>
      Object.entries(values[`${label}s`]).map(([key, value]) => ({
        labels: { recipe, name, [label]: key },
        value,
      })),
    );
  return [
    metric("recipe_events_total", "counter", "Events of a recipe in this client", each("event")),
    metric("recipe_state", "gauge", "Current values of a recipe in this client", each("gauge")),
  ];
}

export function requestLatencySamples(requests: ClusterMetrics["requests"]): readonly Sample[] {
  return requestKinds.flatMap((kind) =>
    histogramSamples({ count: requests[kind].completed, ...requests[kind].latency }, { kind }),
  );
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

function leaseMetrics({ held, acquired, jeopardies, ended }: ClusterMetrics["leases"]): readonly Metric[] {
  // This client may hold several grants of one shared lease. Export only the newest, because the grants would have the
  // same labels and Prometheus rejects duplicate series.
  const lasting = held.filter(({ heldMs }) => heldMs >= minExportedMs);
  const newest = [...new Map(lasting.map((lease) => [lease.name, lease])).values()];
  const each = (value: (lease: LeaseMetrics) => number | null): readonly Sample[] =>
    newest.slice(0, maxExportedLeases).flatMap((lease) => {
      const found = value(lease);
      return found === null ? [] : [{ labels: { name: lease.name }, value: found }];
    });
  return [
    metric("leases_acquired_total", "counter", "Leases acquired by this client", [{ value: acquired }]),
    metric("lease_jeopardies_total", "counter", "Times a lease entered jeopardy", [{ value: jeopardies }]),
    metric(
      "leases_ended_total",
      "counter",
      "Leases released or lost, by reason",
      Object.entries(ended).map(([reason, value]) => ({ labels: { reason }, value })),
    ),
    metric(
      "lease_held_term",
      "gauge",
      "Term of the held lease",
      each(({ term }) => term),
    ),
    metric(
      "lease_held_seconds",
      "gauge",
      "Time since the lease was acquired",
      each(({ heldMs }) => heldMs / 1_000),
    ),
    metric(
      "lease_remaining_seconds",
      "gauge",
      "Time until the local lease deadline",
      each(({ remainingMs }) => remainingMs / 1_000),
    ),
    metric(
      "lease_since_progress_seconds",
      "gauge",
      "Time since the work last reported progress",
      each(({ sinceProgressMs }) => (sinceProgressMs === null ? null : sinceProgressMs / 1_000)),
    ),
  ];
}

function metric(name: string, kind: Metric["kind"], help: string, samples: readonly Sample[]): Metric {
  return { name: `client_${name}`, kind, help, samples };
}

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
