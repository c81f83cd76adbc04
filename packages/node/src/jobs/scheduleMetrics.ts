/**
 * Metrics for the stored state of schedules. The nodes export these metrics, so that an alert can fire even if all
 * application replicas that could run a schedule are down.
 */

import type { Steps } from "@quorate/base";
import { counter, gauge, type Metric } from "@quorate/client/internal";
import { listPairs, type StoreState } from "@quorate/kv/machine";
import {
  isScheduleState,
  maxLeaseNameBytes,
  pauseKey,
  runStatuses,
  type ScheduleState,
  type StoredKeyValue,
  scheduleKey,
  textOfByteString,
} from "@quorate/protocol";
import { parseJson, selectNames } from "./userData.ts";

export interface Schedule {
  readonly key: string;
  readonly name: string;
  readonly state: ScheduleState;
  readonly isPaused: boolean;
}

const firstKey = { limit: 1, reverse: false, keysOnly: true };
/** A runner writes less than this size. */
export const maxStateBytes = 16_384;

/** Returns undefined unless a runner could have written the pair. The key is also the name of the runner's lease. */
export function scheduleOf(store: StoreState, { key, value }: StoredKeyValue): Schedule | undefined {
  const state = key.length <= maxLeaseNameBytes && parseJson(value, maxStateBytes);
  if (!isScheduleState(state)) return undefined;
  const name = key.slice(scheduleKey("").length);
  const isPaused = store.pairs.get(pauseKey(name)) !== undefined;
  return { key, name: textOfByteString(name), state, isPaused };
}

export function* readSchedules(store: StoreState, limit: number): Steps<Schedule[]> {
  const schedules: Schedule[] = [];
  const firstFrom = (from: string) => listPairs(store, { from, to: "" }, firstKey).pairs[0]?.key;
  for (const key of yield* selectNames(store, [scheduleKey("")], limit, firstFrom)) {
    const pair = store.pairs.get(key);
    const schedule = pair && scheduleOf(store, pair);
    if (schedule !== undefined) schedules.push(schedule);
    yield;
  }
  return schedules;
}

export function scheduleMetrics(schedules: readonly Schedule[]): readonly Metric[] {
  const timestamp = (
    metric: string,
    help: string,
    read: (state: ScheduleState, isPaused: boolean) => number | null,
  ): Metric =>
    gauge(
      `schedule_${metric}_timestamp_seconds`,
      help,
      schedules.flatMap(({ name, state, isPaused }) => {
        const timeMs = read(state, isPaused);
        return timeMs === null ? [] : [{ labels: { name }, value: timeMs / 1_000 }];
      }),
    );
  return [
    timestamp(
      "next_run",
      "Scheduled time of the first occurrence that has not started",
      ({ nextMs }, isPaused) => (isPaused ? null : nextMs),
    ),
    timestamp(
      "active_run",
      "Scheduled time of the oldest unfinished run",
      ({ active }) => active[0]?.scheduledMs ?? null,
    ),
    timestamp("last_completed", "Time at which a run was last completed", (state) => state.lastCompletedMs),
    counter(
      "schedule_runs_total",
      "Results recorded in the history of a schedule",
      schedules.flatMap(({ name, state }) =>
        runStatuses.map((status) => ({ labels: { name, status }, value: state.totals[status] })),
      ),
    ),
  ];
}
