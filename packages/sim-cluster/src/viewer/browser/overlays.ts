/** Draws the overlays: faults, phases, lease events, partitions, violations, the cursor and the time axis. */
import { violationName } from "./recording.ts";
import { type Scene, shortened, withAlpha } from "./scene.ts";
import { formatMs, formatTick, ticksOf, xOf } from "./timeScale.ts";

export function drawFaults(scene: Scene): void {
  const { context, labels, index, geometry, palette, scale } = scene;
  const middle = geometry.faultsTop + 12;
  context.font = `600 11px ${palette.font}`;
  for (const { startMs, endMs, label } of index.partitions) {
    if (endMs < scale.fromMs || startMs > scale.toMs) continue;
    const x = Math.max(geometry.gutter, xOf(scale, startMs));
    const width = Math.max(3, Math.min(geometry.width, xOf(scale, endMs)) - x);
    context.fillStyle = palette.hatch;
    context.beginPath();
    context.roundRect(x, middle - 9, width, 18, 4);
    withAlpha(context, 0.28, () => context.fill());
    context.fillStyle = palette.text;
    labels.addFitting([`partition  ${label}`, label, "partition"], x + 14, middle + 0.5, width - 20);
  }
  drawMarks(scene);
}

/**
 * Draws each mark, and puts its label in the first row that has room. There are three rows. If no row has room, the
 * label is omitted until the user zooms in.
 */
function drawMarks({ context, labels, index, geometry, palette, scale }: Scene): void {
  const rowEnds = [0, 0, 0];
  const backgrounds = new Path2D();
  context.font = `11px ${palette.font}`;
  for (const { atMs, kind, label } of index.marks.toSorted((one, other) => one.atMs - other.atMs)) {
    const x = xOf(scale, atMs);
    if (label === undefined || x < geometry.gutter || x > geometry.width) continue;
    const row = rowEnds.findIndex((end) => end <= x);
    const top = row < 0 ? geometry.replicasTop - 5 : geometry.faultsTop + 25 + row * 14;
    context.fillStyle = kind === "fault" ? palette.impairment : palette.quiet;
    context.fillRect(x - 0.5, top, 1, (kind === "phase" ? geometry.axisTop : geometry.replicasTop) - top);
    if (row < 0) continue;
    context.fillStyle = palette.text;
    labels.add(label, x + 4, top + 6);
    const { width } = context.measureText(label);
    backgrounds.rect(x + 2, top, width + 4, 12);
    rowEnds[row] = x + width + 10;
  }
  // Other marks pass behind a label.
  context.fillStyle = palette.ground;
  context.fill(backgrounds);
}

export function drawTicks({ context, labels, geometry, palette, scale }: Scene): void {
  const { atMs, stepMs } = ticksOf(scale, 110);
  context.font = `11px ${palette.font}`;
  context.textAlign = "center";
  for (const ms of atMs) {
    const x = Math.round(xOf(scale, ms)) + 0.5;
    context.fillStyle = palette.line;
    context.fillRect(x - 0.5, geometry.replicasTop, 1, geometry.axisTop - geometry.replicasTop);
    context.fillStyle = palette.quiet;
    if (x > geometry.gutter + 20 && x < geometry.width - 24) {
      labels.add(formatTick(ms, stepMs), x, geometry.axisTop + 14);
    }
  }
  context.textAlign = "left";
}

export function drawViolations({ context, labels, index, geometry, palette, scale }: Scene): void {
  context.font = `600 11px ${palette.font}`;
  for (const violation of index.recording.violations) {
    const x = xOf(scale, violation.atMs);
    if (x < geometry.gutter - 1 || x > geometry.width + 1) continue;
    context.fillStyle = palette.violation;
    context.fillRect(x - 1, geometry.replicasTop - 6, 2, geometry.axisTop - geometry.replicasTop + 6);
    const name = shortened(context, violationName(violation), geometry.width - geometry.gutter - 24);
    const width = context.measureText(name).width + 24;
    const left = Math.min(Math.max(x - 1, geometry.gutter), geometry.width - width);
    context.beginPath();
    context.roundRect(left, geometry.faultsTop + 3, width, 20, 4);
    context.fill();
    context.fillStyle = palette.onBand;
    labels.add(`✕  ${name}`, left + 6, geometry.faultsTop + 13.5, 8);
  }
}

export function drawCursor({ context, labels, geometry, palette, scale, cursorMs }: Scene): void {
  const x = xOf(scale, cursorMs);
  if (x < geometry.gutter || x > geometry.width) return;
  context.fillStyle = palette.cursor;
  context.fillRect(
    Math.round(x) - 0.5,
    geometry.replicasTop - 4,
    1.5,
    geometry.axisTop - geometry.replicasTop + 4,
  );
  const label = formatMs(cursorMs);
  context.font = `600 11px ${palette.font}`;
  const width = context.measureText(label).width + 14;
  const left = Math.min(Math.max(x - width / 2, geometry.gutter), geometry.width - width);
  context.beginPath();
  context.roundRect(left, geometry.axisTop + 3, width, 20, 10);
  context.fill();
  context.fillStyle = palette.ground;
  labels.add(label, left + 7, geometry.axisTop + 13.5, 8);
}
