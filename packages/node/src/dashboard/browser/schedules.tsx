/** The list of schedules, and the runs of one schedule. */
import type { VNode } from "preact";
import type { RunRow, ScheduleRow } from "./model.ts";
import { type Action, ActionButton, duration, List, linkTo, number, Table, time } from "./parts.tsx";

interface Props {
  readonly prefix: string;
  /** If set, only this schedule is shown, with its runs. */
  readonly name: string | undefined;
  readonly perform: (action: Action) => void;
}

const tones: Record<string, string> = { running: "good", completed: "good", failed: "bad", missed: "warn" };

export function Schedules({ prefix, name, perform }: Props): VNode {
  if (name === undefined) {
    return (
      <List<ScheduleRow> title="Schedules" path="schedules" prefix={prefix}>
        {({ rows }) => <Summary rows={rows} perform={perform} />}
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
            <Summary rows={rows} perform={perform} />
            <ActiveRuns schedule={rows[0]!} nowMs={nowMs} perform={perform} />
          </>
        )}
      </List>
      <List<RunRow> title="History" path="runs" prefix={`${name}#`} empty="No run has finished.">
        {({ rows, nowMs }) => <History name={name} rows={rows} nowMs={nowMs} perform={perform} />}
      </List>
    </>
  );
}

function Summary({ rows, perform }: { rows: readonly ScheduleRow[] } & Pick<Props, "perform">) {
  const actions = ({ name, isPaused, isWritable }: ScheduleRow) => {
    const button = (label: string, action: string, more?: Partial<Action>) => (
      <ActionButton
        label={label}
        perform={perform}
        action={{ path: "schedule", query: { name, action }, title: `${label}: ${name}`, ...more }}
      />
    );
    const warning =
      "The job starts over under a new id, in addition to its schedule. To continue a failed run, press Retry in the history instead.";
    return (
      isWritable && (
        <div class="actions">
          {button("Run now", "trigger", { warning, report: (id) => `The run ${id} was requested.` })}
          {isPaused ? button("Resume", "resume") : button("Pause", "pause")}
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
              {name}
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

function ActiveRuns(props: { schedule: ScheduleRow; nowMs: number } & Pick<Props, "perform">) {
  const { name, active, isWritable } = props.schedule;
  const cancel = ({ id: run }: RunRow) => {
    const action = {
      path: "schedule",
      query: { name, action: "cancel", run },
      title: `Cancel run: ${run}`,
      warning:
        "The job's signal aborts, and the run gets no further attempt. Work that is already done is not undone.",
      report: (wasActive: unknown) => (wasActive === false ? "The run has already finished." : ""),
    };
    return (
      <div class="actions">
        <ActionButton label="Cancel run" action={action} perform={props.perform} />
      </div>
    );
  };
  const columns = { ...runColumns(props.nowMs), ...(isWritable && { Actions: cancel }) };
  return active.length === 0 ? null : <Table rows={active} id="key" columns={columns} />;
}

function History(props: { name: string; rows: readonly RunRow[]; nowMs: number } & Pick<Props, "perform">) {
  const { name, rows } = props;
  // Only the latest record of a run says how it has ended.
  const retryable = rows.filter((row) => row.mayRetry && rows.find(({ id }) => id === row.id) === row);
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
          <ActionButton label="Retry" action={action} perform={props.perform} />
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
