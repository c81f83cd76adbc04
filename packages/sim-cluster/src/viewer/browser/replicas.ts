/** Draws one lane per replica of the application, with its leases, calls and faults. */

import { drawHatched } from "./lanes.ts";
import type { PlacedStep, ReplicaLane } from "./runIndex.ts";
import { replicaBox, type Scene, shortened, withAlpha } from "./scene.ts";
import { xOf } from "./timeScale.ts";

interface StepBar {
  readonly step: PlacedStep;
  /** The position in the story, from 1, or 0 if the story omits the step. */
  readonly number: number;
  readonly color: string;
  readonly x: number;
  readonly width: number;
  /** The number of other steps that this bar covers. */
  covered: number;
}

const minLabelWidth = 70;

export function drawReplicas(scene: Scene): void {
  const { context, geometry, index, palette, selected } = scene;
  const height = geometry.stepHeight - 2;
  for (const replica of index.replicas) {
    const box = replicaBox(geometry, replica);
    context.lineWidth = 1;
    for (const step of replica.lines.flat()) {
      const { kind } = step;
      if (kind === "paused" || kind === "down") {
        withAlpha(context, 0.4, () => drawHatched(scene, step, box, kind, ""));
      }
    }
    context.font = `600 11px ${palette.font}`;
    replica.lines.forEach((steps, line) => {
      const top = lineTop(scene, replica, line);
      const bars = stepBarsOf(scene, steps);
      const isFaint = ({ number, step }: StepBar): boolean =>
        scene.scale.gaps.length > 0 && number === 0 && step.kind !== "paused" && step.kind !== "down";
      for (const bar of inDrawingOrder(bars)) {
        context.fillStyle = bar.color;
        withAlpha(context, isFaint(bar) ? 0.2 : 1, () =>
          context.fillRect(bar.x, top, Math.max(2, bar.width - 1), height),
        );
      }
      const labelled = bars.filter((bar) => !isFaint(bar));
      for (const [at, bar] of labelled.entries()) {
        writeStep(scene, bar, top + height / 2 + 0.5, labelled[at + 1]?.x ?? geometry.width);
      }
      const chosen = steps.filter(({ row }) => selected?.kind === "step" && selected.row === row);
      context.strokeStyle = palette.cursor;
      context.lineWidth = 2;
      for (const { x, width } of stepBarsOf(scene, chosen)) context.strokeRect(x - 1, top, width + 1, height);
    });
  }
}

/** Returns the row of the step at a point, or else of a step within a few pixels. */
export function stepAt(scene: Scene, x: number, y: number): number | undefined {
  for (const replica of scene.index.replicas) {
    const steps = replica.lines[Math.floor((y - lineTop(scene, replica, 0)) / scene.geometry.stepHeight)];
    if (steps === undefined) continue;
    const bars = inDrawingOrder(stepBarsOf(scene, steps));
    const near = (margin: number): StepBar | undefined =>
      bars.findLast((bar) => x >= bar.x - margin && x <= bar.x + bar.width + margin);
    return (near(0) ?? near(5))?.step.row;
  }
  return undefined;
}

function lineTop({ geometry }: Scene, replica: ReplicaLane, line: number): number {
  return replicaBox(geometry, replica).top + (line + 0.25) * geometry.stepHeight + 1;
}

function stepBarsOf({ geometry, index, palette, scale }: Scene, steps: readonly PlacedStep[]): StepBar[] {
  const bars: StepBar[] = [];
  for (const step of steps) {
    if (step.endMs < scale.fromMs || step.startMs > scale.toMs) continue;
    const x = Math.max(geometry.gutter, Math.round(xOf(scale, step.startMs)));
    const width = Math.max(2, Math.min(geometry.width, Math.round(xOf(scale, step.endMs))) - x);
    const color = palette.steps[step.kind] ?? palette.outcomes[step.outcome ?? "open"];
    const last = bars.at(-1);
    const number = index.story.findIndex(({ row }) => row === step.row) + 1;
    if (number === 0 && last?.color === color && x + width <= last.x + last.width) last.covered += 1;
    else bars.push({ step, number, color, x, width, covered: 0 });
  }
  return bars;
}

/** Puts successful calls first, so that they cannot cover a failure. */
function inDrawingOrder(bars: readonly StepBar[]): StepBar[] {
  return bars.toSorted(
    (one, other) => Number(other.step.outcome === "ok") - Number(one.step.outcome === "ok"),
  );
}

/** Writes a step's text in its bar. If the bar is too short and there is more room after it, the text goes there. */
function writeStep({ context, labels, palette }: Scene, bar: StepBar, y: number, nextX: number): void {
  const { step, number, x, width, covered } = bar;
  const inside = Math.min(width, nextX - x) - 10;
  const after = nextX - x - width - 10;
  const room = Math.max(inside, after);
  if (room < minLabelWidth && number === 0) return;
  const prefix = number === 0 ? "" : `${number} · `;
  const text = `${prefix}${step.text}${covered === 0 || number > 0 ? "" : ` (+${covered} more)`}`;
  const isInside = inside >= Math.min(after, context.measureText(text).width);
  const left = x + (isInside ? 5 : width + 3);
  context.fillStyle = isInside ? palette.onBand : palette.text;
  if (room >= minLabelWidth) labels.add(shortened(context, text, room), left, y);
  else labels.addFitting([`${prefix}${step.text.split(/[ (]/)[0]}`, `${number}`], left - 2, y, room + 7);
}
