/** The Prometheus metrics of a client. */

import { invalidArgument, isRecord, showValue } from "@quorate/base";
import type { ClusterMetrics } from "@quorate/client-base";
import { type RequestMetrics, requestKinds } from "@quorate/protocol";
import {
  counter,
  gauge,
  histogram,
  histogramSamples,
  labelled,
  type Metric,
  metricLines,
  type Sample,
} from "./exposition.ts";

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
  const perKind = (count: Exclude<keyof RequestMetrics, "latency">): readonly Sample[] =>
    requestKinds.map((kind) => ({ labels: { kind }, value: requests[kind][count] }));
  const leastMs = sessions.open.reduce((least, { remainingMs }) => Math.min(least, remainingMs), Infinity);
  const leastSeconds = sessions.open.length === 0 ? [] : leastMs / 1_000;
  return [
    counter("requests_completed_total", "Requests completed", perKind("completed")),
    gauge("requests_in_flight", "Requests in flight", perKind("inFlight")),
    counter("retries_total", "Request retries", perKind("retries")),
    counter("redirects_total", "NOT_LEADER responses received", perKind("redirects")),
    counter("request_failures_total", "Failed requests, by error code", labelled("code", failures)),
    histogram(
      "request_duration_seconds",
      "Request duration, including retries",
      requestLatencySamples(requests),
    ),
    gauge("connections", "Connections to nodes", connections),
    gauge("has_leader", "1 if the client knows a leader, otherwise 0", leaderEndpoint === null ? 0 : 1),
    counter("sessions_opened_total", "Sessions opened", sessions.opened),
    counter("sessions_expired_total", "Sessions ended by the cluster", sessions.expired),
    gauge("session_remaining_seconds", "Shortest remaining validity of an open session", leastSeconds),
    ...leaseMetrics(leases),
    gauge("overdue_work", "Work functions still running after their lease was lost", overdueWork.length),
    gauge("blocked_recipes", "Running recipes that cannot work, at most 100", metrics.blockedRecipes.length),
    ...recipeMetrics(metrics.recipes),
  ].map((metric) => ({ ...metric, name: `client_${metric.name}` }));
}

function recipeMetrics(recipes: ClusterMetrics["recipes"]): readonly Metric[] {
  const lasting = recipes.filter(
    ({ recipe, usedMs }) => usedMs >= minExportedMs || !brieflyUsed.includes(recipe),
  );
  const each = (label: "event" | "gauge"): readonly Sample[] =>
    lasting.flatMap(({ recipe, name, ...values }) => labelled(label, values[`${label}s`], { recipe, name }));
  return [
    counter("recipe_events_total", "Events of a recipe in this client", each("event")),
    gauge("recipe_state", "Current values of a recipe in this client", each("gauge")),
  ];
}

export function requestLatencySamples(requests: ClusterMetrics["requests"]): readonly Sample[] {
  return requestKinds.flatMap((kind) =>
    histogramSamples({ count: requests[kind].completed, ...requests[kind].latency }, { kind }),
  );
}

function leaseMetrics({ held, acquired, jeopardies, ended }: ClusterMetrics["leases"]): readonly Metric[] {
  // This client may hold several grants of one shared lease. Export only the newest, because the grants would have the
  // same labels and Prometheus rejects duplicate series.
  const lasting = held.filter(({ heldMs }) => heldMs >= minExportedMs);
  const newest = [...new Map(lasting.map((lease) => [lease.name, lease])).values()];
  const each = (field: "term" | `${"held" | "remaining" | "sinceProgress"}Ms`): readonly Sample[] =>
    newest
      .slice(0, maxExportedLeases)
      .flatMap(({ name, [field]: value }) =>
        value === null ? [] : [{ labels: { name }, value: field === "term" ? value : value / 1_000 }],
      );
  return [
    counter("leases_acquired_total", "Leases acquired by this client", acquired),
    counter("lease_jeopardies_total", "Times a lease entered jeopardy", jeopardies),
    counter("leases_ended_total", "Leases released or lost, by reason", labelled("reason", ended)),
    gauge("lease_held_term", "Term of the held lease", each("term")),
    gauge("lease_held_seconds", "Time since the lease was acquired", each("heldMs")),
    gauge("lease_remaining_seconds", "Time until the local lease deadline", each("remainingMs")),
    gauge(
      "lease_since_progress_seconds",
      "Time since the work last reported progress",
      each("sinceProgressMs"),
    ),
  ];
}
