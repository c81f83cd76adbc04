/** Formatting, and the components that all tabs use. */
import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { usePolled } from "./api.ts";
import type { Page } from "./model.ts";

export interface Action {
  readonly path: string;
  readonly query: Record<string, string>;
  readonly title: string;
  /** If set, the user must confirm the action. */
  readonly warning?: string;
  /** Describes the result. By default, a successful action shows no notice. */
  readonly report?: (result: unknown) => string;
}

/** Undefined unless the user is an administrator. */
export type Perform = ((action: Action) => void) | undefined;

export function number(value: number | null | undefined): string {
  return value?.toLocaleString("en-US", { maximumFractionDigits: 1 }) ?? "–";
}

export function bytes(count: number): string {
  const power = Math.min(3, Math.floor(Math.log2(count || 1) / 10));
  return `${number(count / 1_024 ** power)} ${["B", "KiB", "MiB", "GiB"][power]}`;
}

export function duration(ms: number): string {
  if (ms < 1_000) return `${number(ms)} ms`;
  if (ms < 120_000) return `${number(ms / 1_000)} s`;
  return ms < 7_200_000 ? `${number(ms / 60_000)} min` : `${number(ms / 3_600_000)} h`;
}

export function time(ms: number | null | undefined): string {
  if (!ms) return "–";
  const date = new Date(ms);
  const day = date.toDateString() === new Date().toDateString() ? "" : `${date.toLocaleDateString()} `;
  return day + date.toLocaleTimeString("en-GB", { timeStyle: "long" });
}

/** Returns the address of the page that shows one schedule, queue or other recipe. */
export function linkTo(tab: string, name: string): string {
  return `#${tab}?${new URLSearchParams({ name })}`;
}

export function ActionButton(props: {
  label: string;
  action: Action;
  perform: (action: Action) => void;
}): VNode {
  const { label, action, perform } = props;
  return (
    <button type="button" aria-label={action.title} onClick={() => perform(action)}>
      {label}
    </button>
  );
}

export function Card(props: {
  title: string;
  tools?: ComponentChildren;
  children: ComponentChildren;
}): VNode {
  return (
    <section class="card" aria-label={props.title}>
      <header>
        <h2>{props.title}</h2>
        {props.tools}
      </header>
      {props.children}
    </section>
  );
}

export function Table<Row>(props: {
  rows: readonly Row[];
  id: keyof Row;
  columns: Record<string, (row: Row) => ComponentChildren>;
}): VNode {
  const columns = Object.entries(props.columns);
  return (
    <div class="scroll">
      <table>
        <thead>
          <tr>
            {columns.map(([title]) => (
              <th key={title}>{title}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {props.rows.map((row) => (
            <tr key={row[props.id]}>
              {columns.map(([title, cell]) => (
                <td key={title} data-title={title}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** A card that keeps one page of a list up to date. */
export function List<Row>(props: {
  title: string;
  path: string;
  prefix: string;
  query?: Record<string, string>;
  /** The text for an empty list. */
  empty?: string;
  tools?: ComponentChildren;
  children: (page: Page<Row>) => ComponentChildren;
}): VNode {
  const { title, path, prefix, query } = props;
  const [paging, setPaging] = useState({ prefix, cursors: [] as string[] });
  const cursors = paging.prefix === prefix ? paging.cursors : [];
  const cursor = cursors.at(-1) ?? "";
  const { data, error } = usePolled<Page<Row>>(path, { ...query, prefix, cursor });
  const next = data?.next;
  const pager = (next !== undefined || cursors.length > 0) && (
    <>
      <span class="muted">Page {cursors.length + 1}</span>
      <button
        type="button"
        disabled={cursors.length === 0}
        onClick={() => setPaging({ prefix, cursors: cursors.slice(0, -1) })}
      >
        Previous
      </button>
      <button
        type="button"
        disabled={next === undefined}
        onClick={() => next && next !== cursor && setPaging({ prefix, cursors: [...cursors, next] })}
      >
        Next
      </button>
    </>
  );
  const empty = data ? (props.empty ?? `No ${path}${prefix && " with this prefix"}.`) : "Loading…";
  return (
    <Card
      title={title}
      tools={
        <>
          {props.tools}
          {pager}
        </>
      }
    >
      {error && <p class="empty">{error.message}</p>}
      {data?.rows.length ? props.children(data) : !error && <p class="empty">{empty}</p>}
    </Card>
  );
}
