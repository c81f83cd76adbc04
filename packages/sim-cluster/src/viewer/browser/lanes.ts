/** Draws one lane per node, with its roles, faults and commit index. */

import { operationKinds, outcomes } from "./recording.ts";
import { type Impairment, lastAtOrBefore, type Span } from "./runIndex.ts";
import { type Box, bandTop, replicaBox, type Scene, shortened, withAlpha } from "./scene.ts";
import { xOf } from "./timeScale.ts";

/** Draws the lane backgrounds. During a partition, the colour shows which side each node is on. */
export function drawBackgrounds(scene: Scene): void {
  const { index, context, geometry, palette } = scene;
  const { lanesTop, laneHeight, gutter, width } = geometry;
  for (let node = 0; node < index.recording.nodes.length; node += 1) {
    const top = lanesTop + laneHeight * node;
    if (node % 2 === 0) {
      context.fillStyle = palette.lane;
      context.fillRect(gutter, top, width - gutter, laneHeight);
    }
    drawPartitionSides(scene, node, top);
  }
}

export function drawLanes(scene: Scene): void {
  const { index, geometry } = scene;
  for (let node = 0; node < index.recording.nodes.length; node += 1) {
    const lane = { top: geometry.lanesTop + geometry.laneHeight * node + 1, height: geometry.laneHeight - 2 };
    const band = { top: bandTop(geometry, node), height: geometry.bandHeight };
    for (const span of index.pauses[node] ?? []) drawHatched(scene, span, lane, "paused");
    if (scene.shown.isCommitShown) drawIndexes(scene, node);
    drawImpairments(scene, node);
    drawRoles(scene, node);
    for (const span of index.downs[node] ?? []) drawHatched(scene, span, band, "down");
  }
}

/** Draws the names of nodes and replicas on top of the scrolled content. */
export function drawGutter(scene: Scene): void {
  const { index, context, labels, geometry, palette, cursorMs } = scene;
  context.fillStyle = palette.ground;
  context.fillRect(0, 0, geometry.gutter, geometry.height);
  context.fillStyle = palette.line;
  context.fillRect(geometry.gutter - 1, geometry.replicasTop, 1, geometry.axisTop - geometry.replicasTop);
  index.recording.nodes.forEach((name, node) => {
    const middle = bandTop(geometry, node) + geometry.bandHeight / 2;
    const row = index.stateAt(node, cursorMs);
    context.fillStyle = row === undefined ? palette.quiet : palette.text;
    context.font = `600 15px ${palette.font}`;
    labels.add(index.replicas.length > 0 ? shortened(context, name, geometry.gutter - 70) : name, 14, middle);
    context.font = `11px ${palette.font}`;
    context.fillStyle = palette.quiet;
    labels.add(
      row === undefined ? index.absence(node, cursorMs) : `term ${index.state(row, "term")}`,
      geometry.gutter - 54,
      middle + 0.5,
    );
  });
  context.font = `11px ${palette.font}`;
  context.fillStyle = palette.quiet;
  labels.add("faults", 14, geometry.replicasTop / 2);
  if (scene.shown.areClientsShown && index.lineCount > 0) {
    labels.add("clients", 14, geometry.clientsTop + geometry.lineHeight / 2);
  }
  context.font = `600 15px ${palette.font}`;
  for (const replica of index.replicas) {
    const { top, height } = replicaBox(geometry, replica);
    context.fillStyle = palette.roles.follower;
    context.fillRect(0, Math.round(top + height), geometry.width, 1);
    context.fillStyle = palette.text;
    labels.add(shortened(context, replica.name, geometry.gutter - 20), 14, top + height / 2);
  }
}

function drawPartitionSides(
  { index, context, scale, geometry, palette }: Scene,
  node: number,
  top: number,
): void {
  for (const { startMs, endMs, sides, touched } of index.partitions) {
    if (endMs < scale.fromMs || startMs > scale.toMs || !touched[node]) continue;
    const side = sides[node] ?? -1;
    context.fillStyle = palette.sides[side < 0 ? 1 : side % palette.sides.length] as string;
    const x = Math.max(geometry.gutter, xOf(scale, startMs));
    context.fillRect(x, top, Math.max(1, xOf(scale, endMs) - x), geometry.laneHeight);
  }
}

function drawRoles(scene: Scene, node: number): void {
  const { index, context, scale, geometry, palette } = scene;
  const rows = index.statesOf[node] ?? [];
  const { atMs } = index.recording.states;
  const at = (place: number): number => atMs[rows[place] as number] as number;
  const top = bandTop(geometry, node);
  context.font = `600 11px ${palette.font}`;
  let place = Math.max(0, lastAtOrBefore(rows.length, at, scale.fromMs));
  while (place < rows.length && at(place) <= scale.toMs) {
    const row = rows[place] as number;
    let next = place + 1;
    while (next < rows.length && !index.isTransition[rows[next] as number] && at(next) <= scale.toMs) {
      next += 1;
    }
    const from = at(place);
    const following = next < rows.length ? at(next) : index.recording.endMs;
    const until = index.endsAt(node, from, following);
    const x = Math.max(geometry.gutter, xOf(scale, from));
    const width = Math.min(geometry.width, xOf(scale, until)) - x;
    if (width > 0) drawRole(scene, row, x, top, Math.max(1, width));
    place = next;
  }
}

function drawRole(
  { index, context, labels, geometry, palette }: Scene,
  row: number,
  x: number,
  top: number,
  width: number,
): void {
  const role = index.roleAt(row);
  const term = index.state(row, "term");
  const inset = role === "follower" ? 4 : 0;
  context.fillStyle = palette.roles[role];
  context.beginPath();
  const height = geometry.bandHeight - 2 * inset;
  context.roundRect(x, top + inset, width > 3 ? width - 1 : width, height, width > 8 ? 3 : 0);
  context.fill();
  if (width < 14 || role === "follower") return;
  context.fillStyle = palette.onBand;
  const label = role === "preCandidate" ? "pre-candidate" : role;
  const texts = [`${label} · term ${term}`, `${label} ${term}`, `${term}`];
  labels.addFitting(texts, x + 6, top + geometry.bandHeight / 2 + 0.5, width - 10);
}

/** Draws the commit index as a line, and shades the uncommitted entries above it. */
function drawIndexes(scene: Scene, node: number): void {
  const { index, context, scale, geometry, palette } = scene;
  const rows = index.statesOf[node] ?? [];
  const { atMs, commit, last } = index.recording.states;
  const at = (place: number): number => atMs[rows[place] as number] as number;
  const top = bandTop(geometry, node) + geometry.bandHeight + 5;
  const height = Math.min(30, geometry.lanesTop + geometry.laneHeight * (node + 1) - top - 6);
  if (height < 8) return;
  const [low, high] = indexRange(scene);
  // Clamp the value, because a node's commit index can briefly fall below the plotted range after a restart.
  const share = (value: number): number => Math.min(1, Math.max(0, (value - low) / Math.max(1, high - low)));
  const y = (value: number): number => top + height * (1 - share(value));
  const first = Math.max(0, lastAtOrBefore(rows.length, at, scale.fromMs));
  const end = lastAtOrBefore(rows.length, at, scale.toMs);
  context.beginPath();
  const line = new Path2D();
  for (let place = first; place <= end; place += 1) {
    const row = rows[place] as number;
    const x = Math.max(geometry.gutter, xOf(scale, at(place)));
    const isLast = place === rows.length - 1;
    const nextMs = isLast ? index.recording.endMs : at(place + 1);
    const until = Math.min(geometry.width, xOf(scale, index.endsAt(node, at(place), nextMs)));
    const committed = y(commit[row] as number);
    const ended = y(last[row] as number);
    if (ended < committed) context.rect(x, ended, until - x, committed - ended);
    if (place === first || index.endsAt(node, at(place - 1), at(place)) < at(place)) {
      line.moveTo(x, committed);
    }
    line.lineTo(x, committed);
    line.lineTo(until, committed);
  }
  context.fillStyle = palette.tail;
  context.fill();
  context.strokeStyle = palette.commit;
  context.lineWidth = 1.25;
  context.stroke(line);
}

/** Returns the range of log indexes to plot. All nodes share one range, so that their curves can be compared. */
function indexRange({ index, scale }: Scene): readonly [number, number] {
  let low = Infinity;
  let high = 0;
  index.recording.nodes.forEach((_, node) => {
    const first = index.stateAt(node, scale.fromMs);
    const last = index.stateAt(node, scale.toMs);
    if (first !== undefined) low = Math.min(low, index.state(first, "commit"));
    if (last !== undefined) high = Math.max(high, index.state(last, "last"));
  });
  return [Number.isFinite(low) ? low : 0, Math.max(high, 1)];
}

export function drawHatched(
  scene: Scene,
  span: Span,
  { top, height }: Box,
  kind: "down" | "paused",
  label: string = kind,
): void {
  const { context, labels, scale, geometry, palette } = scene;
  if (span.endMs < scale.fromMs || span.startMs > scale.toMs) return;
  const left = Math.max(geometry.gutter, xOf(scale, span.startMs));
  const width = Math.max(2, Math.min(geometry.width, xOf(scale, span.endMs)) - left);
  const isDown = kind === "down";
  context.save();
  context.beginPath();
  context.rect(left, top, width, height);
  context.clip();
  context.strokeStyle = palette.hatch;
  context.lineWidth = isDown ? 2 : 1;
  context.beginPath();
  const slope = isDown ? height : 0;
  for (let x = left - height - ((left - height) % 7); x < left + width; x += 7) {
    context.moveTo(x, top + height);
    context.lineTo(x + slope, top);
  }
  withAlpha(context, isDown ? 0.8 : 0.45, () => context.stroke());
  context.restore();
  context.strokeStyle = palette.hatch;
  context.strokeRect(left + 0.5, top + 0.5, width - 1, height - 1);
  context.font = `600 11px ${palette.font}`;
  const room = context.measureText(label).width + 12;
  if (label === "" || width < room + 8) return;
  const y = top + Math.min(10, height / 2);
  context.fillStyle = palette.ground;
  context.fillRect(left + 5, y - 7, room, 14);
  context.fillStyle = palette.quiet;
  labels.add(label, left + 11, y + 0.5);
}

// An impairment is a fault that degrades a node without stopping it. It is drawn as a strip at the bottom of the lane.
// Overlapping strips are stacked.

const stripHeight = 11;
const maxStacked = 3;

function drawImpairments(scene: Scene, node: number): void {
  const { geometry, index, scale } = scene;
  const bottom = geometry.lanesTop + geometry.laneHeight * (node + 1) - 2;
  const untilMs: number[] = [];
  for (const impairment of index.impairments[node] ?? []) {
    const free = untilMs.findIndex((ms) => ms <= impairment.startMs);
    const line = Math.min(free < 0 ? untilMs.length : free, maxStacked - 1);
    untilMs[line] = impairment.endMs;
    if (impairment.endMs < scale.fromMs || impairment.startMs > scale.toMs) continue;
    drawStrip(scene, impairment, bottom - (line + 1) * stripHeight);
  }
}

function drawStrip(
  { context, labels, geometry, palette, scale }: Scene,
  impairment: Impairment,
  top: number,
): void {
  const left = Math.max(geometry.gutter, xOf(scale, impairment.startMs));
  const width = Math.max(2, Math.min(geometry.width, xOf(scale, impairment.endMs)) - left);
  context.fillStyle = palette.impairment;
  context.beginPath();
  context.roundRect(left, top, width, stripHeight - 1, 2);
  withAlpha(context, 0.3, () => context.fill());
  context.fillStyle = palette.quiet;
  context.font = `10px ${palette.font}`;
  labels.addFitting([impairment.label], left + 4, top + stripHeight / 2, width - 6);
}

/** A client operation, drawn from request to response in the colour of its outcome. Reads are drawn as outlines. */
interface Bar {
  readonly row: number;
  readonly x: number;
  readonly y: number;
  readonly width: number;
}

/** How far before the left edge to look for operations that are still running. Older operations have timed out. */
const longestMs = 10_000;

export function drawOperations(scene: Scene): void {
  if (!scene.shown.areClientsShown) return;
  const { context, index, palette, geometry, selected } = scene;
  const read = operationKinds.indexOf("read");
  for (const { row, x, y, width } of barsOf(scene)) {
    const color = palette.outcomes[outcomes[index.operation(row, "outcome")] ?? "open"];
    const isSelected = (selected?.kind === "called" || selected?.kind === "returned") && selected.row === row;
    context.fillStyle = color;
    context.strokeStyle = color;
    context.lineWidth = isSelected ? 2.5 : 1.25;
    const height = geometry.lineHeight - 4;
    const isOpen = outcomes[index.operation(row, "outcome")] === "open";
    if (isOpen) context.setLineDash([3, 3]);
    if (index.operation(row, "kind") === read || isOpen) {
      context.strokeRect(x + 0.5, y + 0.5, Math.max(1, width - 1), height - 1);
    } else context.fillRect(x, y, width, height);
    if (isSelected) context.strokeRect(x - 2, y - 2, width + 4, height + 4);
    context.setLineDash([]);
  }
}

export function operationAt(scene: Scene, x: number, y: number): number | undefined {
  if (!scene.shown.areClientsShown) return undefined;
  const { lineHeight } = scene.geometry;
  return barsOf(scene).find(
    (bar) => x >= bar.x - 2 && x <= bar.x + bar.width + 2 && y >= bar.y - 2 && y <= bar.y + lineHeight,
  )?.row;
}

function barsOf({ index, scale, geometry }: Scene): Bar[] {
  const { startMs, endMs } = index.recording.operations;
  const bars: Bar[] = [];
  const rightmost = new Map<number, number>();
  const first = lastAtOrBefore(startMs.length, (at) => startMs[at] as number, scale.fromMs - longestMs);
  for (
    let row = Math.max(0, first);
    row < startMs.length && (startMs[row] as number) <= scale.toMs;
    row += 1
  ) {
    const ended = endMs[row] as number;
    const until = ended < 0 ? Math.min(index.recording.endMs, (startMs[row] as number) + 500) : ended;
    if (until < scale.fromMs) continue;
    const line = index.operationLines[row] ?? 0;
    const x = Math.max(geometry.gutter, xOf(scale, startMs[row] as number));
    const width = Math.max(2, Math.min(geometry.width, xOf(scale, until)) - x);
    // Skip a bar if it is completely covered by earlier bars.
    if (x + width <= (rightmost.get(line) ?? 0)) continue;
    rightmost.set(line, x + width);
    bars.push({ row, x, y: geometry.clientsTop + line * geometry.lineHeight + 2, width });
  }
  return bars;
}
