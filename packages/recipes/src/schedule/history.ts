/** Decides which records stay in the history of a schedule, and which failures raise its alarm. */
import type { RunRecord, ScheduleState } from "@quorate/protocol";

/** With this limit, the state stays within the size that the nodes read. */
const maxFailedRuns = 10;

/** Returns the fields of the state that change if `ended` becomes its next record. */
export function failuresAfter(
  { failedRuns: before = [], consecutiveFailures, nextRecord }: ScheduleState,
  { id, scheduledMs, status, hasCheckpoint = false }: RunRecord,
  isRetry: boolean,
): Pick<ScheduleState, "failedRuns" | "consecutiveFailures"> {
  const others = before.filter((run) => run.id !== id);
  const recent = consecutiveFailures === 0 ? [] : before.slice(-consecutiveFailures);
  const recentOthers = recent.filter((run) => run.id !== id).length;
  // A retry says nothing about the other runs that have failed.
  if (status === "completed") return { failedRuns: others, consecutiveFailures: isRetry ? recentOthers : 0 };
  const run = { id, scheduledMs, hasCheckpoint, record: nextRecord };
  if (status === "cancelled") {
    return { failedRuns: before.map((each) => (each.id === id ? run : each)), consecutiveFailures };
  }
  return {
    failedRuns: [...others, run].slice(-maxFailedRuns),
    consecutiveFailures: consecutiveFailures + Number(recentOthers === recent.length),
  };
}

/** Returns the numbers of the records that are in the history `before`, but not `after`. */
export function deletedRecords(before: ScheduleState, after: ScheduleState): number[] {
  const length = after.firstRecord - before.firstRecord;
  const passed = Array.from({ length }, (_, at) => before.firstRecord + at);
  const kept = failedRecords(after);
  return [...new Set([...passed, ...failedRecords(before)])].filter(
    (number) => number < after.firstRecord && !kept.includes(number),
  );
}

function failedRecords({ failedRuns = [] }: ScheduleState): number[] {
  return failedRuns.flatMap(({ record }) => record ?? []);
}
