/** A card that keeps one page of a list up to date, and explains why it is empty. */
import { type ComponentChildren, type Context, createContext, type VNode } from "preact";
import { useContext, useRef, useState } from "preact/hooks";
import { usePolled } from "./api.ts";
import type { Page } from "./model.ts";
import { Card, type Shown } from "./parts.tsx";

/** The filter in the header. */
interface FilterState {
  readonly prefix: string;
  /** The prefixes of the user's roles. */
  readonly allowed: readonly string[];
  select(prefix: string): void;
}

export const Filter: Context<FilterState> = createContext<FilterState>({
  prefix: "",
  allowed: [],
  select() {},
});

/** Bounds the rows that a list collects under a resting pointer. */
const maxHeldRows = 500;

interface Props<Row> {
  readonly title: string;
  readonly path: string;
  /** Replaces the filter. */
  readonly prefix?: string | undefined;
  readonly query?: Record<string, string>;
  /** The field that identifies a row. If it is set, the rows keep their places while the pointer is over the card. */
  readonly steadyBy?: keyof Row;
  /** The text for a list that is empty without a filter. */
  readonly empty?: string;
  readonly tools?: ComponentChildren;
  readonly children: (page: Page<Shown<Row>>) => ComponentChildren;
}

export function List<Row>(props: Props<Row>): VNode {
  const { title, path, query, steadyBy } = props;
  const filter = useContext(Filter);
  const { prefix = filter.prefix } = props;
  const [paging, setPaging] = useState({ prefix, cursors: [] as string[] });
  const cursors = paging.prefix === prefix ? paging.cursors : [];
  const cursor = cursors.at(-1) ?? "";
  const asked = { ...query, prefix, cursor, ...(props.prefix === undefined && { filtered: "true" }) };
  const { data, error, query: answered } = usePolled<Page<Shown<Row>>>(path, asked);
  const element = useRef<HTMLElement>(null);
  const last = useRef({ answered, rows: [] as readonly Shown<Row>[] });
  const isHeld =
    steadyBy !== undefined && last.current.answered === answered && element.current?.matches(":hover");
  const rows = isHeld ? inPlace(last.current.rows, data?.rows ?? [], steadyBy) : (data?.rows ?? []);
  last.current = { answered, rows };
  const next = data?.next;
  const tools = (
    <>
      {props.tools}
      {(next !== undefined || cursors.length > 0) && (
        <Pager cursors={cursors} next={next} select={(cursors) => setPaging({ prefix, cursors })} />
      )}
    </>
  );
  const explain = (): ComponentChildren => {
    if (error?.status === 403 && path !== "sessions") return <Denied {...props} />;
    if (error !== undefined) return error.message;
    if (data === undefined) return "Loading…";
    if (answered?.cursor || next !== undefined) return `This page has no ${path}.`;
    if (data.elsewhere.length === 0) return props.empty ?? `No ${path}.`;
    return (
      <>
        The filter "{answered?.prefix}" hides all {path}. <Prefixes prefixes={data.elsewhere} />
      </>
    );
  };
  return (
    <Card title={title} tools={tools} element={element}>
      {data && rows.length > 0 && props.children({ ...data, rows })}
      {(error || rows.length === 0) && <p class="empty">{explain()}</p>}
    </Card>
  );
}

/** Keeps the order of the rows that are `shown`, marks those that have left, and adds new rows at the end. */
function inPlace<Row>(shown: readonly Shown<Row>[], rows: readonly Shown<Row>[], id: keyof Row) {
  const places = new Map(shown.map((row): [unknown, Shown<Row>] => [row[id], { ...row, isGone: true }]));
  for (const row of rows) places.set(row[id], row);
  return places.size > maxHeldRows ? rows : [...places.values()];
}

function Pager(props: { cursors: string[]; next: string | undefined; select(cursors: string[]): void }) {
  const { cursors, next, select } = props;
  return (
    <>
      <span class="muted">Page {cursors.length + 1}</span>
      <button type="button" disabled={cursors.length === 0} onClick={() => select(cursors.slice(0, -1))}>
        Previous
      </button>
      <button
        type="button"
        disabled={next === undefined}
        onClick={() => next && next !== cursors.at(-1) && select([...cursors, next])}
      >
        Next
      </button>
    </>
  );
}

function Denied({ path, prefix: own }: { path: string; prefix?: string | undefined }) {
  const { prefix, allowed } = useContext(Filter);
  if (allowed.length === 0) return <>Your roles have no read permission for {path}.</>;
  const filtered = prefix === "" ? `all ${path}` : `the ${path} under "${prefix}"`;
  return (
    <>
      Your roles have no read permission for {own === undefined ? filtered : `these ${path}`}.{" "}
      <Prefixes prefixes={allowed} />
    </>
  );
}

function Prefixes({ prefixes }: { prefixes: readonly string[] }) {
  const { select } = useContext(Filter);
  return (
    <span class="chips">
      {prefixes.map((prefix) => (
        <button key={prefix} type="button" onClick={() => select(prefix)}>
          {prefix === "" ? "Clear the filter" : `Show ${prefix}`}
        </button>
      ))}
    </span>
  );
}
