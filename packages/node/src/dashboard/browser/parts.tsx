/** Formatting, and the components that all tabs use. */
import type { ComponentChildren, Ref, VNode } from "preact";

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

/** Quotes a name and escapes its characters, if it could otherwise look like another name. */
export function visible(name: string): string {
  if (!/^[ "]| \/?$| {2}|\p{C}|[^\S ]/u.test(name)) return name;
  const escaped = name.replace(/["\\]/g, "\\$&").replace(/\p{C}|[^\S ]/gu, (character) => {
    const code = character.codePointAt(0)!;
    // See `KeyRow.name`.
    const isByte = code < 0x80 || (code >= 0xdc80 && code <= 0xdcff);
    return isByte ? `\\x${(code & 0xff).toString(16).padStart(2, "0")}` : `\\u{${code.toString(16)}}`;
  });
  return `"${escaped}"`;
}

export function Card(props: {
  title: string;
  tools?: ComponentChildren;
  element?: Ref<HTMLElement>;
  children: ComponentChildren;
}): VNode {
  return (
    <section ref={props.element ?? null} class="card" aria-label={props.title}>
      <header>
        <h2>{props.title}</h2>
        {props.tools}
      </header>
      {props.children}
    </section>
  );
}

/** A row that has left its list keeps its place while the pointer is over the list. */
export type Shown<Row> = Row & { readonly isGone?: boolean };

export function Table<Row>(props: {
  rows: readonly Shown<Row>[];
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
            <tr key={row[props.id]} inert={row.isGone === true}>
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
