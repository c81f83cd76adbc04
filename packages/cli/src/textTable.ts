import { escapeControls } from "@quorate/base";

/** Keeps a key or value on its line. Unlike a terminal, a pipe gets the marks of direction as they are. */
export function asField(text: string): string {
  return text.replace(/\p{Cc}/gu, escapeControls);
}

/** Aligns columns and escapes control characters. Lines are truncated to `width` and have no trailing spaces. */
export function textTable(
  header: readonly string[],
  rows: readonly (readonly string[])[],
  width: number = Infinity,
): readonly string[] {
  const all = [header, ...rows.map((row) => row.map(asField))];
  const widths = header.map((_, column) => Math.max(...all.map((row) => (row[column] ?? "").length)));
  return all.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join("  ")
      .slice(0, width)
      .trimEnd(),
  );
}

/** Tells the user on standard error if `--limit` may have cut off a list. */
export function noteLimit(rows: readonly unknown[], limit: number): void {
  if (rows.length < limit) return;
  process.stderr.write(`quorate: Showing the first ${limit} results. More may exist. See --limit.\n`);
}

/** Prints the lines or, with `--json`, the object. An array becomes one JSON object per line. */
export function print({ json }: { readonly json?: unknown }, value: object, lines: readonly unknown[]): void {
  const shown = json ? [value].flat().map((item) => JSON.stringify(item)) : lines;
  process.stdout.write(shown.map((line) => `${line}\n`).join(""));
}

/** Prints a table, or one JSON object per line. Control characters in cells become spaces. */
export function printRows<Row>(
  rows: readonly Row[],
  columns: Readonly<Record<string, (row: Row) => unknown>>,
  options: { readonly json?: unknown },
  asJson: (row: Row) => unknown = (row) => row,
): void {
  const cellsOf = (row: Row): string[] =>
    Object.values(columns).map((cell) => String(cell(row)).replace(/\p{Cc}/gu, " "));
  print(options, rows.map(asJson), options.json ? [] : textTable(Object.keys(columns), rows.map(cellsOf)));
}
