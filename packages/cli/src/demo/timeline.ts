/**
 * Renders a text timeline that shows the lease terms and the writes of each scheduler.
 *
 *              0 s                 1 s                 2 s
 *   A term 17  ━━━━━━━━━━━━━━━━━zzzzzzzzzzzzzzzzzzzzzzz╌
 *     writes      ✓   ✓   ✓                             ✗
 *   B term 21                                 ━━━━━━━━━━━━━━━━━━━
 *     writes                                    ✓   ✓   ✓
 */

export type TimelineEvent = { readonly atMs: number; readonly scheduler: string } & (
  | { readonly kind: "leads"; readonly term: number }
  | { readonly kind: "frozen" | "woken" | "ended" }
  | { readonly kind: "accepted" | "refused" }
);

export const timelineLegend =
  "━ holds the lease   z frozen   ╌ stale leader   ✓ write accepted   ✗ write refused";

interface Scale {
  readonly msOfColumn: number;
  readonly columns: number;
}

const labelWidth = 12;

/** Renders one row per scheduler, in the given order, within `width` columns. */
export function timelineLines(
  events: readonly TimelineEvent[],
  schedulers: readonly string[],
  width: number,
): string[] {
  const endMs = Math.max(0, ...events.map(({ atMs }) => atMs));
  const columns = Math.max(20, width - labelWidth);
  const scale = { msOfColumn: Math.max(1, (endMs + 1) / columns), columns };
  const lines = [`${"".padEnd(labelWidth)}${ruler(scale)}`];
  for (const scheduler of schedulers) {
    const own = events.filter((event) => event.scheduler === scheduler);
    const terms = own.flatMap((event) => (event.kind === "leads" ? [event.term] : []));
    const label = terms.length === 0 ? scheduler : `${scheduler} term ${terms.join(", ")}`;
    lines.push(`${label.padEnd(labelWidth)}${roleLine(scheduler, events, scale)}`);
    const writes = writeLine(own, scale);
    if (writes !== "") lines.push(`${"  writes".padEnd(labelWidth)}${writes}`);
  }
  return lines.map((line) => line.trimEnd());
}

function columnOf(atMs: number, { msOfColumn, columns }: Scale): number {
  return Math.min(columns - 1, Math.floor(atMs / msOfColumn));
}

/** Labels each whole second if the label fits. */
function ruler(scale: Scale): string {
  const line: string[] = Array.from({ length: scale.columns }, () => " ");
  let free = 0;
  for (let second = 0; second * 1_000 <= scale.columns * scale.msOfColumn; second += 1) {
    const text = `${second} s`;
    const at = columnOf(second * 1_000, scale);
    if (at < free || at + text.length > scale.columns) continue;
    for (const [offset, letter] of [...text].entries()) line[at + offset] = letter;
    free = at + text.length + 2;
  }
  return line.join("");
}

/**
 * Renders the row that shows when `scheduler` holds the lease. A new grant ends the previous grant, even if the
 * previous holder has not noticed.
 */
function roleLine(scheduler: string, events: readonly TimelineEvent[], scale: Scale): string {
  return Array.from({ length: scale.columns }, (_, column) => {
    const untilMs = (column + 1) * scale.msOfColumn;
    // If a column covers several events, it shows the final state.
    let holder = "";
    let actsAsLeader = false;
    let frozen = false;
    for (const event of events) {
      if (event.atMs >= untilMs) break;
      if (event.kind === "leads") holder = event.scheduler;
      if (event.scheduler !== scheduler) continue;
      if (event.kind === "leads") actsAsLeader = true;
      if (event.kind === "frozen" || event.kind === "woken") frozen = event.kind === "frozen";
      if (event.kind === "ended") actsAsLeader = frozen = false;
      if (event.kind === "ended" && holder === scheduler) holder = "";
    }
    if (frozen) return "z";
    if (holder === scheduler) return "━";
    return actsAsLeader ? "╌" : " ";
  }).join("");
}

function writeLine(own: readonly TimelineEvent[], scale: Scale): string {
  const line: string[] = Array.from({ length: scale.columns }, () => " ");
  for (const { kind, atMs } of own) {
    const at = columnOf(atMs, scale);
    if (kind === "refused") line[at] = "✗";
    if (kind === "accepted" && line[at] === " ") line[at] = "✓";
  }
  return line.join("").trimEnd();
}
