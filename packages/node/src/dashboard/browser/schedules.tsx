/** The list of schedules, and the runs of one schedule. */
import type { VNode } from "preact";
import { type Action, ActionButton } from "./actions.tsx";
import type { RunRow, ScheduleRow } from "./model.ts";
import { List } from "./pagedList.tsx";
import { duration, linkTo, number, Table, time, visible } from "./parts.tsx";

const tones: Record<string, string> = { running: "good", completed: "good", failed: "bad", missed: "warn" };

/** If `name` is set, only this schedule is shown, with its runs. */
export function Schedules({ name }: { name: string | undefined }): VNode {
  if (name === undefined) {
    return (
      <List<ScheduleRow> title="Schedules" path="schedules" steadyBy="name">
        {({ rows }) => <Summary rows={rows} />}
      </List>
    );
  }
  const tools = <a href="#schedules">All schedules</a>;
  const only = { prefix: name, query: { exact: "true" }, empty: "This schedule does not exist." };
  return (
    <>
      <List<ScheduleRow> title="Schedule" path="schedules" tools={tools} {...only}>
        {({ rows, nowMs }) => (
          <>
            <Summary rows={rows} />
            <ActiveRuns schedule={rows[0]!} nowMs={nowMs} />
          </>
        )}
      </List>
      <List<RunRow>
        title="History"
        path="runs"
        steadyBy="key"
        prefix={`${name}#`}
        empty="No run has finished."
      >
        {({ rows, nowMs }) => <History name={name} rows={rows} nowMs={nowMs} />}
      </List>
    </>
  );
}

function Summary({ rows }: { rows: readonly ScheduleRow[] }) {
  const actions = ({ name, isPaused, isWritable }: ScheduleRow) => {
    const button = (label: string, action: string, more: Pick<Action, "warning" | "report">) => (
      <ActionButton
        label={label}
        action={{ path: "schedule", query: { name, action }, title: `${label}: ${name}`, ...more }}
      />
    );
    const warning =
      "The job starts over under a new id, in addition to its schedule. To continue a failed run, press Retry in the history instead.";
    return (
      isWritable && (
        <div class="actions">
          {button("Run now", "trigger", { warning, report: (id) => `The run ${id} was requested.` })}
          {isPaused
            ? button("Resume", "resume", { report: () => "The schedule is active." })
            : button("Pause", "pause", { report: () => "The schedule is paused." })}
        </div>
      )
    );
  };
  return (
    <Table
      rows={rows}
      id="name"
      columns={{
        Name: ({ name, cron }) => (
          <>
            <a class="name" title={name} href={linkTo("schedules", name)}>
              {visible(name)}
            </a>
            <code class="muted brief">{cron}</code>
          </>
        ),
        State: ({ problems, isPaused, active }) => (
          <div class="chips">
            {problems.map((problem) => (
              <span key={problem} class="badge bad">
                {problem}
              </span>
            ))}
            {isPaused && <span class="badge warn">paused</span>}
            {problems.length === 0 && !isPaused && (
              <span class={`badge ${tones[active[0]?.status ?? ""]}`}>{active[0]?.status ?? "idle"}</span>
            )}
          </div>
        ),
        Runner: ({ runner, standbys }) => (
          <>
            <span class={runner ? "brief" : "bad"} title={runner}>
              {runner ?? "none"}
            </span>
            <small>{standbys} on standby</small>
          </>
        ),
        "Next run": (row) => <span class="wrap">{time(row.isPaused ? null : row.nextMs)}</span>,
        "Last run": ({ lastRun }) => (
          <>
            {time(lastRun?.finishedMs)}
            <small class={`brief ${tones[lastRun?.status ?? ""]}`}>{lastRun?.error || lastRun?.status}</small>
          </>
        ),
        Completed: ({ completed, failed, missed }) => (
          <>
            {number(completed)}
            <small>
              {number(failed)} failed, {number(missed)} missed
            </small>
          </>
        ),
        ...(rows.some((row) => row.isWritable) && { Actions: actions }),
      }}
    />
  );
}

function ActiveRuns(props: { schedule: ScheduleRow; nowMs: number }) {
  const { name, active, isWritable } = props.schedule;
  const cancel = ({ id: run }: RunRow) => {
    const action = {
      path: "schedule",
      query: { name, action: "cancel", run },
      title: `Cancel run: ${run}`,
      warning:
        "The job's signal aborts, and the run gets no further attempt. Work that is already done is not undone.",
      report: (wasActive: unknown) =>
        wasActive ? "The runner was asked to cancel the run." : "The run has already finished.",
    };
    return (
      <div class="actions">
        <ActionButton label="Cancel run" action={action} />
      </div>
    );
  };
  const columns = { ...runColumns(props.nowMs), ...(isWritable && { Actions: cancel }) };
  return active.length === 0 ? null : <Table rows={active} id="id" columns={columns} />;
}

function History(props: { name: string; rows: readonly RunRow[]; nowMs: number }) {
  const { name, rows } = props;
  // Only the latest record of a run says how it has ended. It has the highest key.
  const retryable = rows.filter(
    (row) => row.mayRetry && !rows.some(({ id, key }) => id === row.id && key > row.key),
  );
  const retry = (row: RunRow) => {
    const action = {
      path: "schedule",
      query: { name, action: "retry", run: row.id },
      title: `Retry: ${row.id}`,
      warning:
        row.status === "missed"
          ? "This occurrence runs now. If the record covers later ones too, they do not run."
          : "The run continues with its id, its scheduled time and its checkpoint.",
      report: (id: unknown) => `The run ${id} was requested.`,
    };
    return (
      retryable.includes(row) && (
        <div class="actions">
          <ActionButton label="Retry" action={action} />
        </div>
      )
    );
  };
  const columns = { ...runColumns(props.nowMs), ...(retryable.length > 0 && { Actions: retry }) };
  return <Table rows={rows} id="key" columns={columns} />;
}

function runColumns(nowMs: number) {
  return {
    Run: ({ id }: RunRow) => <code>{id}</code>,
    Status: ({ status }: RunRow) => <span class={`badge ${tones[status] ?? ""}`}>{status}</span>,
    Started: (run: RunRow) => time(run.attempts > 0 ? run.startedMs : null),
    Duration: ({ attempts, startedMs, finishedMs = nowMs }: RunRow) =>
      attempts > 0 ? duration(Math.max(0, finishedMs - startedMs)) : "–",
    Attempts: (run: RunRow) => number(run.attempts),
    Holder: ({ holder }: RunRow) => (
      <span class="brief" title={holder}>
        {holder}
      </span>
    ),
    Reason: (run: RunRow) => <code class={`text ${tones[run.status]}`}>{run.error}</code>,
  };
}
