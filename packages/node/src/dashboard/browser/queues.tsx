/** The list of queues, and the depth and the waiting and dead messages of one queue. */
import type { VNode } from "preact";
import { type Action, ActionButton } from "./actions.tsx";
import { Chart, historyMs, type Point } from "./charts.tsx";
import type { MessageRow, Page, QueueRow } from "./model.ts";
import { List } from "./pagedList.tsx";
import { duration, linkTo, number, type Shown, Table, time, visible } from "./parts.tsx";

/** The recent counts of each queue that the page has shown. */
export type Depths = Map<string, readonly Point[]>;

interface Props {
  /** If set, only this queue is shown, with its messages. */
  readonly name: string | undefined;
  readonly depths: Depths;
}

export function Queues({ name, depths }: Props): VNode {
  const children = (page: Page<Shown<QueueRow>>) => {
    record(depths, page);
    const points = name !== undefined && depths.get(name);
    return (
      <>
        <Summary rows={page.rows} depths={depths} />
        {points && <Chart title="Messages" kind="depth" note="Up to five minutes" points={points} />}
      </>
    );
  };
  const list = { path: "queues", steadyBy: "name", children } as const;
  if (name === undefined) return <List<QueueRow> title="Queues" empty="No queue is in use." {...list} />;
  const empty = `The queue "${name}" is not in use. It has no messages and no workers.`;
  const only = { prefix: name, query: { exact: "true" }, empty, tools: <a href="#queues">All queues</a> };
  return (
    <>
      <List<QueueRow> title="Queue" {...list} {...only} />
      <Messages name={name} state="dead" />
      <Messages name={name} state="heldBack" />
      <Messages name={name} state="delayed" />
    </>
  );
}

const lists = {
  dead: { title: "Dead letters", empty: "No dead letters." },
  heldBack: { title: "Held back", empty: "No message waits behind its ordering key." },
  delayed: { title: "Delayed", empty: "No message waits for its time or its retry." },
};

function Messages({ name, state }: { name: string; state: keyof typeof lists }) {
  const reportOf = (done: string) => (wasDead: unknown) =>
    wasDead ? done : "This is no longer a dead letter.";
  const actions = ({ id, isWritable }: MessageRow) =>
    isWritable && (
      <div class="actions">
        {button("Redrive", { name, action: "redrive", id }, reportOf("The message is back in the queue."))}
        {button("Delete", { name, action: "delete", id }, reportOf("Deleted."), "This cannot be undone.")}
      </div>
    );
  return (
    <List<MessageRow> {...lists[state]} path="messages" prefix={`${name}#`} query={{ state }} steadyBy="id">
      {({ rows }) => (
        <Table
          rows={rows}
          id="id"
          columns={{
            Message: (row) => <code>{row.id}</code>,
            ...(rows.some((row) => row.orderingKey) && {
              "Ordering key": (row: MessageRow) => <code class="text">{row.orderingKey}</code>,
            }),
            Time: (row) => time(row.atMs),
            Attempts: (row) => number(row.attempts),
            Reason: (row) => <code class="text bad">{row.reason}</code>,
            Body: (row) => <code class="text">{row.body}</code>,
            Format: (row) => row.format,
            ...(state === "dead" && { Actions: actions }),
          }}
        />
      )}
    </List>
  );
}

function button(
  label: string,
  query: Action["query"],
  report: Action["report"],
  warning = "",
  isPossible = true,
) {
  const action = { path: "queue", query, title: `${label}: ${query.id ?? query.name}`, warning, report };
  return <ActionButton label={label} action={action} isPossible={isPossible} />;
}

function record(depths: Depths, { rows, nowMs: atMs }: Page<Shown<QueueRow>>): void {
  const isRecent = (point: Point) => point.atMs < atMs && atMs - point.atMs < historyMs;
  for (const [name, points] of depths) if (!points.some(isRecent)) depths.delete(name);
  for (const { name, ready, heldBack, delayed, inFlight, dead } of rows.filter(({ isGone }) => !isGone)) {
    const earlier = depths.get(name)?.filter(isRecent) ?? [];
    depths.set(name, [...earlier, { atMs, values: [ready, heldBack, delayed, inFlight, dead] }]);
  }
}

/** Draws the number of ready messages. */
function Trend({ points }: { points: readonly Point[] }) {
  const endMs = points.at(-1)?.atMs ?? 0;
  const spanMs = Math.max(10_000, endMs - (points[0]?.atMs ?? 0));
  const peak = Math.max(1, ...points.map(({ values }) => values[0] ?? 0));
  const line = points.map(
    ({ atMs, values }) => `${1 - (endMs - atMs) / spanMs},${1 - (values[0] ?? 0) / peak}`,
  );
  return (
    <svg class="trend" viewBox="0 0 1 1" preserveAspectRatio="none" role="img" aria-label="Ready messages">
      <polyline points={line.join(" ")} />
    </svg>
  );
}

function Summary({ rows, depths }: { rows: readonly QueueRow[]; depths: Depths }) {
  const moved = (count: unknown) => `Moved ${count} ${count === 1 ? "message" : "messages"}.`;
  const warning = "All dead letters return to the queue, and are delivered again.";
  const actions = ({ name, isPaused, isWritable, dead }: QueueRow) =>
    isWritable && (
      <div class="actions">
        {isPaused
          ? button("Resume", { name, action: "resume" }, () => "The queue is active.")
          : button("Pause", { name, action: "pause" }, () => "The queue is paused.")}
        {button("Redrive", { name, action: "redrive" }, moved, warning, dead > 0)}
      </div>
    );
  return (
    <Table
      rows={rows}
      id="name"
      columns={{
        Name: ({ name }) => (
          <a class="name" title={name} href={linkTo("queues", name)}>
            {visible(name)}
          </a>
        ),
        State: (row) =>
          row.isPaused ? <span class="badge warn">paused</span> : <span class="badge">active</span>,
        Ready: (row) => number(row.ready),
        Oldest: (row) => (row.ready > 0 ? duration(row.oldestReadyAgeMs) : "–"),
        Trend: (row) => <Trend points={depths.get(row.name) ?? []} />,
        "Held back": (row) => number(row.heldBack),
        Delayed: (row) => number(row.delayed),
        "In flight": (row) => number(row.inFlight),
        Dead: ({ dead }) => (dead > 0 ? <span class="badge bad">{number(dead)}</span> : 0),
        Workers: (row) => number(row.workers),
        "Acks/min": (row) => number(row.ackedPerMinute),
        "Last error": (row) => row.lastError && <code class="text bad">{row.lastError}</code>,
        ...(rows.some((row) => row.isWritable) && { Actions: actions }),
      }}
    />
  );
}
