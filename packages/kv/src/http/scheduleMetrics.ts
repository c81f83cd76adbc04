/**
 * Metrics for the stored state of schedules. The nodes export these metrics, so that an alert can fire even if all
 * application replicas that could run a schedule are down.
 */
import {
  isScheduleState,
  type Metric,
  runStatuses,
  type ScheduleState,
  scheduleKey,
} from "@quorate/client/internal";
import { prefixRange, textOfByteString, utf8ByteString } from "@quorate/protocol";
import { listPairs, type StoreState } from "../machine/index.ts";

const span = { limit: 1_000, reverse: false, keysOnly: false };
const decoder = new TextDecoder();

/** Before the node's first catch-up, the metrics have no samples, because old state makes schedules look overdue. */
export function scheduleMetrics(store: StoreState, hasCaughtUp: boolean): readonly Metric[] {
  const prefix = scheduleKey("");
  const pairs = hasCaughtUp ? listPairs(store, prefixRange(prefix), span).pairs : [];
  const schedules = pairs.flatMap(({ key, value }) => {
    const state = parseJson(value);
    const name = textOfByteString(key.slice(prefix.length));
    // Skip names that are not valid UTF-8. Two such names can decode to the same label.
    return isScheduleState(state) && utf8ByteString(scheduleKey(name)) === key ? [{ name, state }] : [];
  });
  const timestamp = (
    metric: string,
    help: string,
    read: (state: ScheduleState) => number | null,
  ): Metric => ({
    name: `schedule_${metric}_timestamp_seconds`,
    kind: "gauge",
    help,
    samples: schedules.flatMap(({ name, state }) => {
      const timeMs = read(state);
      return timeMs === null ? [] : [{ labels: { name }, value: timeMs / 1_000 }];
    }),
  });
  return [
    timestamp(
      "next_run",
      "Scheduled time of the first occurrence that has not started",
      ({ nextMs }) => nextMs,
    ),
    timestamp(
      "active_run",
      "Scheduled time of the oldest unfinished run",
      ({ active }) => active[0]?.scheduledMs ?? null,
    ),
    timestamp("last_completed", "Time at which a run was last completed", (state) => state.lastCompletedMs),
    {
      name: "schedule_runs_total",
      kind: "counter",
      help: "Results recorded in the history of a schedule",
      samples: schedules.flatMap(({ name, state }) =>
        runStatuses.map((status) => ({ labels: { name, status }, value: state.totals[status] })),
      ),
    },
  ];
}

/** Returns undefined for invalid JSON, because a value that a client wrote must not break the node's metrics. */
export function parseJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(decoder.decode(bytes));
  } catch {
    return undefined;
  }
}
