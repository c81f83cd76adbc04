/**
 * An immutable mapping between virtual time and pixels. The visible range stays within the run and spans at
 * least 0.25 ms.
 */
export interface TimeScale {
  readonly fromMs: number;
  readonly toMs: number;
  /** The x coordinate at which the time axis starts, in CSS pixels. */
  readonly left: number;
  /** The x coordinate at which the time axis ends, in CSS pixels. */
  readonly right: number;
  /** The collapsed periods, in order. */
  readonly gaps: readonly Gap[];
}

/** A period that takes only as much room as `shownMs` would. */
export interface Gap {
  readonly fromMs: number;
  readonly toMs: number;
  readonly shownMs: number;
}

const minSpanMs = 0.25;
const minGapMs = 60;

/** Returns the periods from 0 to `endMs` that are far from all of `timesMs`. */
export function gapsBetween(timesMs: readonly number[], endMs: number): readonly Gap[] {
  const sorted = [0, ...timesMs, endMs].sort((one, other) => one - other);
  const idle = sorted
    .map((fromMs, at) => ({ fromMs, toMs: sorted[at + 1] ?? fromMs }))
    .filter(({ fromMs, toMs }) => toMs - fromMs > minGapMs);
  const busyMs = idle.reduce((left, { fromMs, toMs }) => left - (toMs - fromMs), endMs);
  return idle.map((gap) => ({ ...gap, shownMs: Math.min(minGapMs, Math.max(1, busyMs / 10)) }));
}

/** Converts a time to a position on the axis, which is the time less what the gaps before it save. */
function collapsed({ gaps }: TimeScale, ms: number): number {
  let position = ms;
  for (const { fromMs, toMs, shownMs } of gaps) {
    if (ms > fromMs) position -= (Math.min(ms, toMs) - fromMs) * (1 - shownMs / (toMs - fromMs));
  }
  return position;
}

function expanded({ gaps }: TimeScale, position: number): number {
  let ms = position;
  for (const { fromMs, toMs, shownMs } of gaps) {
    if (ms > fromMs) ms += Math.min(1, (ms - fromMs) / shownMs) * (toMs - fromMs - shownMs);
  }
  return ms;
}

function spanOf(scale: TimeScale): number {
  return collapsed(scale, scale.toMs) - collapsed(scale, scale.fromMs);
}

export function xOf(scale: TimeScale, ms: number): number {
  const share = (collapsed(scale, ms) - collapsed(scale, scale.fromMs)) / spanOf(scale);
  return scale.left + share * (scale.right - scale.left);
}

export function msOf(scale: TimeScale, x: number): number {
  const share = (x - scale.left) / (scale.right - scale.left);
  return expanded(scale, collapsed(scale, scale.fromMs) + share * spanOf(scale));
}

export function within(scale: TimeScale, fromMs: number, toMs: number, endMs: number): TimeScale {
  const from = collapsed(scale, fromMs);
  const end = collapsed(scale, endMs);
  const span = Math.min(Math.max(collapsed(scale, toMs) - from, minSpanMs), end);
  const start = Math.min(Math.max(from, 0), end - span);
  return { ...scale, fromMs: expanded(scale, start), toMs: expanded(scale, start + span) };
}

/** Zooms around `x`. A `factor` below 1 zooms in. */
export function zoomed(scale: TimeScale, x: number, factor: number, endMs: number): TimeScale {
  const edgeMs = (edge: number): number =>
    msOf(scale, x + (edge - x) * Math.max(factor, minSpanMs / spanOf(scale)));
  return within(scale, edgeMs(scale.left), edgeMs(scale.right), endMs);
}

export function panned(scale: TimeScale, pixels: number, endMs: number): TimeScale {
  return within(scale, msOf(scale, scale.left + pixels), msOf(scale, scale.right + pixels), endMs);
}

/** Returns the times of the axis ticks. They are about `gap` pixels apart, and round unless time is collapsed. */
export function ticksOf(
  scale: TimeScale,
  gap: number,
): { readonly atMs: readonly number[]; readonly stepMs: number } {
  const wanted = (spanOf(scale) * gap) / (scale.right - scale.left);
  const magnitude = 10 ** Math.floor(Math.log10(wanted));
  const stepMs = ([1, 2, 5].find((one) => one * magnitude >= wanted) ?? 10) * magnitude;
  const atMs: number[] = [];
  if (scale.gaps.length > 0) {
    for (let x = scale.left + gap / 2; x < scale.right; x += gap) atMs.push(msOf(scale, x));
    return { atMs, stepMs: stepMs / 10 };
  }
  for (let tick = Math.ceil(scale.fromMs / stepMs); tick * stepMs <= scale.toMs; tick += 1) {
    atMs.push(tick * stepMs);
  }
  return { atMs, stepMs };
}

/** Formats a time such as `3,214.125 ms`. */
export function formatMs(ms: number): string {
  return `${ms.toLocaleString("en", { maximumFractionDigits: 3 })} ms`;
}

/** Formats a tick label with just enough decimal places to distinguish ticks that are `stepMs` apart. */
export function formatTick(ms: number, stepMs: number): string {
  if (ms === 0) return "0";
  const digits = (unit: number): number => Math.max(0, Math.ceil(-Math.log10(stepMs / unit) - 1e-9));
  return ms >= 1_000 || stepMs >= 1_000
    ? `${(ms / 1_000).toFixed(Math.min(6, digits(1_000)))} s`
    : `${ms.toFixed(Math.min(3, digits(1)))} ms`;
}
