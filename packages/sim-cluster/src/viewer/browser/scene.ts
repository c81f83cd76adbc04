/**
 * The layout, filters and colours that the drawing functions use for one frame.
 *
 *   faults     ▼ partition n1 ∣ n2 n3
 *   replicas   one lane each, if the run has steps
 *   node a     role band, commit index below   ┐
 *   …          arrows between the bands        │ lanes
 *   node e                                     ┘
 *   clients    one line per operation in flight
 *   time       ticks
 */

import type { Labels } from "./labels.ts";
import type { Outcome, RecordedStep, roles } from "./recording.ts";
import type { MessageGroup, ReplicaLane, RunEvent, RunIndex } from "./runIndex.ts";
import type { TimeScale } from "./timeScale.ts";

export interface Geometry {
  readonly width: number;
  readonly height: number;
  readonly gutter: number;
  readonly faultsTop: number;
  readonly lanesTop: number;
  readonly laneHeight: number;
  readonly bandHeight: number;
  readonly replicasTop: number;
  readonly stepHeight: number;
  /** The height that the replica lanes need to stay legible. In a smaller window, the timeline scrolls. */
  readonly minHeight: number;
  readonly clientsTop: number;
  readonly lineHeight: number;
  readonly axisTop: number;
}

export interface Shown {
  readonly groups: ReadonlySet<MessageGroup>;
  readonly isCommitShown: boolean;
  readonly areClientsShown: boolean;
}

export interface Scene {
  readonly context: CanvasRenderingContext2D;
  readonly labels: Labels;
  readonly index: RunIndex;
  readonly scale: TimeScale;
  readonly geometry: Geometry;
  readonly palette: Palette;
  readonly shown: Shown;
  readonly cursorMs: number;
  readonly selected: RunEvent | undefined;
}

export function geometryOf(
  width: number,
  height: number,
  { recording, replicas }: RunIndex,
  lines: number,
): Geometry {
  const nodes = recording.nodes.length;
  const names = [...recording.nodes, ...replicas.map(({ name }) => name)];
  const axisHeight = 26;
  const faultsTop = 4;
  const replicasTop = 76;
  const lineHeight = 11;
  const clients = lines === 0 ? 0 : Math.min(lines, 10) * lineHeight + 20;
  const room = height - replicasTop - axisHeight - clients;
  const stepLines = replicas.reduce((sum, { size }) => sum + size, 0);
  const laneHeight = stepLines > 0 ? 32 : Math.max(56, room / Math.max(1, nodes));
  const stepHeight = Math.min(36, (room - laneHeight * nodes) / Math.max(1, stepLines));
  const lanesTop = replicasTop + stepHeight * stepLines;
  const clientsTop = lanesTop + laneHeight * nodes + 12;
  return {
    width,
    height,
    gutter: stepLines > 0 && names.some((name) => name.length > 2) ? 180 : 96,
    faultsTop,
    lanesTop,
    laneHeight,
    bandHeight: 18,
    replicasTop,
    stepHeight,
    minHeight: stepLines > 0 ? replicasTop + 14 * stepLines + laneHeight * nodes + clients + axisHeight : 0,
    clientsTop,
    lineHeight,
    axisTop: height - axisHeight,
  };
}

/** Returns the top y coordinate of the coloured band that shows a node's role. */
export function bandTop({ lanesTop, laneHeight, bandHeight }: Geometry, node: number): number {
  return lanesTop + laneHeight * node + Math.max(6, (laneHeight - bandHeight - 24) / 2);
}

export interface Box {
  readonly top: number;
  readonly height: number;
}

export function replicaBox({ replicasTop, stepHeight }: Geometry, { offset, size }: ReplicaLane): Box {
  return { top: replicasTop + offset * stepHeight, height: size * stepHeight };
}

/** Returns the y coordinates of both ends of an arrow. */
export function arrowYs(geometry: Geometry, from: number, to: number): readonly [number, number] {
  const isDown = to > from;
  const { bandHeight } = geometry;
  return [
    bandTop(geometry, from) + (isDown ? bandHeight : 0),
    bandTop(geometry, to) + (isDown ? 0 : bandHeight),
  ];
}

export function withAlpha(context: CanvasRenderingContext2D, alpha: number, draw: () => void): void {
  const before = context.globalAlpha;
  context.globalAlpha = before * alpha;
  draw();
  context.globalAlpha = before;
}

/** Shortens `text` to fit. It omits the middle, because similar names and calls often differ at the end. */
export function shortened(context: CanvasRenderingContext2D, text: string, room: number): string {
  const width = context.measureText(text).width;
  if (width <= room) return text;
  for (let kept = Math.floor((text.length * room) / width / 2); kept > 0; kept -= 1) {
    const short = `${text.slice(0, kept)}…${text.slice(-kept)}`;
    if (context.measureText(short).width <= room) return short;
  }
  return "…";
}

/**
 * Canvas colours, read from CSS variables so that the themes are defined in one place. The hues come from the
 * colour-blind-safe Okabe–Ito palette.
 */
export interface Palette {
  readonly ground: string;
  readonly text: string;
  readonly quiet: string;
  readonly line: string;
  readonly lane: string;
  readonly violation: string;
  readonly lost: string;
  readonly cursor: string;
  readonly onBand: string;
  readonly hatch: string;
  readonly impairment: string;
  readonly commit: string;
  readonly tail: string;
  readonly roles: Readonly<Record<(typeof roles)[number], string>>;
  readonly groups: Readonly<Record<MessageGroup, string>>;
  readonly outcomes: Readonly<Record<Outcome, string>>;
  readonly steps: Readonly<Partial<Record<RecordedStep["kind"], string>>>;
  readonly sides: readonly string[];
  readonly font: string;
}

export function readPalette(): Palette {
  const style = getComputedStyle(document.documentElement);
  const of = (name: string): string => style.getPropertyValue(`--${name}`).trim();
  return {
    ground: of("ground"),
    text: of("text"),
    quiet: of("quiet"),
    line: of("line"),
    lane: of("lane"),
    violation: of("violation"),
    lost: of("lost"),
    cursor: of("cursor"),
    onBand: of("on-band"),
    hatch: of("hatch"),
    impairment: of("impairment"),
    commit: of("commit"),
    tail: of("tail"),
    roles: {
      follower: of("follower"),
      preCandidate: of("pre-candidate"),
      candidate: of("candidate"),
      leader: of("leader"),
    },
    groups: {
      append: of("append"),
      vote: of("vote"),
      preVote: of("pre-vote"),
      read: of("read"),
      heartbeat: of("heartbeat"),
    },
    outcomes: { ok: of("ok"), failed: of("failed"), unknown: of("unknown"), open: of("open") },
    steps: {
      lease: of("lease"),
      fault: of("pre-vote"),
      note: of("text"),
      paused: of("quiet"),
      down: of("quiet"),
    },
    sides: [of("side-0"), of("side-1"), of("side-2"), of("side-3")],
    font: of("font"),
  };
}
