export interface Covered {
  /** A reference to the bug report, and a short description. */
  readonly bug: string;
  readonly file: string;
  readonly title: string;
}

export interface Uncovered {
  readonly bug: string;
  readonly because: string;
}

type Row = readonly [bug: string, title: string];

export function inFile(file: string, rows: readonly Row[]): Covered[] {
  return rows.map(([bug, title]) => ({ bug, file, title }));
}
