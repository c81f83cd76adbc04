/** The list of queues, and the depth and the waiting and dead messages of one queue. */
import type { VNode } from "preact";
import { Chart, historyMs, type Point } from "./charts.tsx";
import type { MessageRow, Page, QueueRow } from "./model.ts";
import { type Action, ActionButton, duration, List, linkTo, number, Table, time } from "./parts.tsx";

/** The recent counts of each queue that the page has shown. */
export type Depths = Map<string, readonly Point[]>;

interface Props {
  readonly prefix: string;
  /** If set, only this queue is shown, with its messages. */
  readonly name: string | undefined;
  readonly perform: (action: Action) => void;
  readonly depths: Depths;
}

export function Queues({ prefix, name, perform, depths }: Props): VNode {
  const children = (page: Page<QueueRow>) => {
    record(depths, page);
    const points = name !== undefined && depths.get(name);
    return (
      <>
        <Summary rows={page.rows} perform={perform} depths={depths} />
        {points && <Chart title="Messages" kind="depth" note="Up to five minutes" points={points} />}
      </>
    );
  };
  const list = { path: "queues", prefix: name ?? prefix, children };
  if (name === undefined) return <List title="Queues" empty="No queue is in use." {...list} />;
  return (
    <>
      <List title="Queue" query={{ exact: "true" }} tools={<a href="#queues">All queues</a>} {...list} />
      <Messages name={name} state="dead" perform={perform} />
      <Messages name={name} state="heldBack" perform={perform} />
      <Messages name={name} state="delayed" perform={perform} />
    </>
  );
}

const lists = {
  dead: { title: "Dead letters", empty: "No dead letters." },
  heldBack: { title: "Held back", empty: "No message waits behind its ordering key." },
  delayed: { title: "Delayed", empty: "No message waits for its time or its retry." },
};

function Messages({
  name,
  state,
  perform,
}: { name: string; state: keyof typeof lists } & Pick<Props, "perform">) {
  const actions = ({ id, isWritable }: MessageRow) =>
    isWritable && (
      <div class="actions">
        {button(perform, "Redrive", { name, action: "redrive", id })}
        {button(perform, "Delete", { name, action: "cancel", id }, "This cannot be undone.")}
      </div>
    );
  return (
    <List<MessageRow> {...lists[state]} path="messages" prefix={`${name}#`} query={{ state }}>
      {({ rows }) => (
        <Table
          rows={rows}
          id="id"
          columns={{
            Message: (row) => <code>{row.id}</code>,
            "Ordering key": (row) => <code class="text">{row.orderingKey}</code>,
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

function button(perform: Props["perform"], label: string, query: Action["query"], warning = "") {
  const report = (count: unknown) => (query.action === "redrive" ? `Moved ${count}.` : "");
  const action = { path: "queue", query, title: `${label}: ${query.id ?? query.name}`, warning, report };
  return <ActionButton label={label} perform={perform} action={action} />;
}

function record(depths: Depths, { rows, nowMs: atMs }: Page<QueueRow>): void {
  const isRecent = (point: Point) => point.atMs < atMs && atMs - point.atMs < historyMs;
  for (const [name, points] of depths) if (!points.some(isRecent)) depths.delete(name);
  for (const { name, ready, heldBack, delayed, inFlight, dead } of rows) {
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

function Summary({
  rows,
  perform,
  depths,
}: { rows: readonly QueueRow[] } & Pick<Props, "perform" | "depths">) {
  const warning = "All dead letters return to the queue, and are delivered again.";
  const actions = ({ name, isPaused, isWritable, dead }: QueueRow) =>
    isWritable && (
      <div class="actions">
        {button(perform, isPaused ? "Resume" : "Pause", { name, action: isPaused ? "resume" : "pause" })}
        {dead > 0 && button(perform, "Redrive", { name, action: "redrive" }, warning)}
      </div>
    );
  return (
    <Table
      rows={rows}
      id="name"
      columns={{
        Name: ({ name }) => (
          <a class="name" title={name} href={linkTo("queues", name)}>
            {name}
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
