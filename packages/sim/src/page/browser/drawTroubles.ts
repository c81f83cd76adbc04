/** Impairments are drawn as strips at the bottom of a lane, stacked if they overlap. */
import type { Impairment } from "./runIndex.ts";
import { type Scene, withAlpha, writeFitting } from "./scene.ts";
import { xOf } from "./timeScale.ts";

const stripHeight = 11;
const maxStacked = 3;

export function drawImpairments(scene: Scene, node: number): void {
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

function drawStrip({ context, geometry, palette, scale }: Scene, impairment: Impairment, top: number): void {
  const left = Math.max(geometry.gutter, xOf(scale, impairment.startMs));
  const width = Math.max(2, Math.min(geometry.width, xOf(scale, impairment.endMs)) - left);
  context.fillStyle = palette.impairment;
  context.beginPath();
  context.roundRect(left, top, width, stripHeight - 1, 2);
  withAlpha(context, 0.3, () => context.fill());
  context.fillStyle = palette.quiet;
  context.font = `10px ${palette.font}`;
  context.textBaseline = "middle";
  writeFitting(context, [impairment.label], left + 4, top + stripHeight / 2, width - 6);
}
