/** The list of queues, and the depth and dead letters of one queue. */
import type { VNode } from "preact";
import { Chart, historyMs, type Point } from "./charts.tsx";
import type { DeadLetterRow, Page, QueueRow } from "./model.ts";
import { type Action, ActionButton, List, linkTo, number, Table } from "./parts.tsx";

/** The recent counts of each queue that the page has shown, and when the node last listed the queue. */
export type Depths = Map<string, { points: readonly Point[]; row: QueueRow; listedMs: number }>;

interface Props {
  readonly prefix: string;
  /** If set, only this queue is shown, with its dead letters. */
  readonly name: string | undefined;
  readonly perform: (action: Action) => void;
  readonly depths: Depths;
}

const maxRows = 50;

export function Queues({ prefix, name, perform, depths }: Props): VNode {
  const list = {
    path: "queues",
    prefix: name ?? prefix,
    amend: (page: Page<QueueRow>, isOnlyPage: boolean) =>
      record(depths, page, isOnlyPage && name === undefined ? prefix : undefined),
    children: ({ rows }: Page<QueueRow>) => (
      <>
        <Summary rows={rows} perform={perform} depths={depths} />
        {name !== undefined && (
          <Chart
            title="Messages"
            kind="depth"
            note="Up to five minutes"
            points={depths.get(name)?.points ?? []}
          />
        )}
      </>
    ),
  };
  if (name === undefined) return <List title="Queues" empty="No queue has messages." {...list} />;
  return (
    <>
      <List title="Queue" query={{ exact: "true" }} tools={<a href="#queues">All queues</a>} {...list} />
      <List<DeadLetterRow> title="Dead letters" path="dead" prefix={`${name}#`} empty="No dead letters.">
        {({ rows }) => (
          <Table
            rows={rows}
            id="id"
            columns={{
              Message: (row) => <code>{row.id}</code>,
              Attempts: (row) => number(row.attempts),
              Reason: (row) => <code class="text bad">{row.reason}</code>,
              Body: (row) => <code class="text">{row.body}</code>,
            }}
          />
        )}
      </List>
    </>
  );
}

/**
 * Records the counts of a page. The store forgets a queue whenever it is empty. If the page lists everything under
 * `prefix`, the result keeps such a queue for a while, so that its row does not flicker.
 */
function record(depths: Depths, page: Page<QueueRow>, prefix: string | undefined): Page<QueueRow> {
  const atMs = page.nowMs;
  const rows = new Map(page.rows.map((row) => [row.name, row]));
  const listed = new Set(rows.keys());
  for (const [name, { row, listedMs }] of depths) {
    if (atMs - listedMs > historyMs) depths.delete(name);
    else if (prefix !== undefined && name.startsWith(prefix) && !listed.has(name) && rows.size < maxRows)
      rows.set(name, { ...row, ready: 0, delayed: 0, inFlight: 0, dead: 0, isPaused: false });
  }
  for (const [name, row] of rows) {
    const { points = [], listedMs = atMs } = depths.get(name) ?? {};
    const earlier = points.filter((point) => point.atMs < atMs && atMs - point.atMs < historyMs);
    const values = [row.ready, row.delayed, row.inFlight, row.dead];
    depths.set(name, {
      row,
      points: [...earlier, { atMs, values }],
      listedMs: listed.has(name) ? atMs : listedMs,
    });
  }
  return { ...page, rows: [...rows.values()].sort((a, b) => (a.name < b.name ? -1 : 1)) };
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
  const actions = ({ name, isPaused, isWritable, dead }: QueueRow) => {
    const button = (label: string, action: string, more?: Partial<Action>) => (
      <ActionButton
        label={label}
        perform={perform}
        action={{ path: "queue", query: { name, action }, title: `${label}: ${name}`, ...more }}
      />
    );
    const warning = "All dead letters return to the queue, and are delivered again.";
    return (
      isWritable && (
        <div class="actions">
          {isPaused ? button("Resume", "resume") : button("Pause", "pause")}
          {dead > 0 && button("Redrive", "redrive", { warning, report: (count) => `Moved ${count}.` })}
        </div>
      )
    );
  };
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
        Trend: (row) => <Trend points={depths.get(row.name)?.points ?? []} />,
        Delayed: (row) => number(row.delayed),
        "In flight": (row) => number(row.inFlight),
        Dead: ({ dead }) => (dead > 0 ? <span class="badge bad">{number(dead)}</span> : 0),
        ...(rows.some((row) => row.isWritable) && { Actions: actions }),
      }}
    />
  );
}
