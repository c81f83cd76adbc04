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
}

const minSpanMs = 0.25;

export function xOf(scale: TimeScale, ms: number): number {
  return scale.left + ((ms - scale.fromMs) / (scale.toMs - scale.fromMs)) * (scale.right - scale.left);
}

export function msOf(scale: TimeScale, x: number): number {
  return scale.fromMs + ((x - scale.left) / (scale.right - scale.left)) * (scale.toMs - scale.fromMs);
}

export function within(scale: TimeScale, fromMs: number, toMs: number, endMs: number): TimeScale {
  const spanMs = Math.min(Math.max(toMs - fromMs, minSpanMs), endMs);
  const start = Math.min(Math.max(fromMs, 0), endMs - spanMs);
  return { ...scale, fromMs: start, toMs: start + spanMs };
}

/** Zooms around `x`. A `factor` below 1 zooms in. */
export function zoomed(scale: TimeScale, x: number, factor: number, endMs: number): TimeScale {
  const around = msOf(scale, x);
  const spanMs = Math.min(Math.max((scale.toMs - scale.fromMs) * factor, minSpanMs), endMs);
  const share = (around - scale.fromMs) / (scale.toMs - scale.fromMs);
  const fromMs = around - share * spanMs;
  return within(scale, fromMs, fromMs + spanMs, endMs);
}

export function panned(scale: TimeScale, byMs: number, endMs: number): TimeScale {
  return within(scale, scale.fromMs + byMs, scale.toMs + byMs, endMs);
}

/** Returns the times of the axis ticks. The times are round numbers, and the ticks are about `gap` pixels apart. */
export function ticksOf(
  scale: TimeScale,
  gap: number,
): { readonly atMs: readonly number[]; readonly stepMs: number } {
  const wanted = ((scale.toMs - scale.fromMs) * gap) / (scale.right - scale.left);
  const magnitude = 10 ** Math.floor(Math.log10(wanted));
  const stepMs = ([1, 2, 5].find((one) => one * magnitude >= wanted) ?? 10) * magnitude;
  const atMs: number[] = [];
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
