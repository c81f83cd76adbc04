/** Shows the story of a failure: a list beside the timeline, and the collapsed time between its steps. */
import type { PageState } from "./pageState.ts";
import { createElement, element } from "./panel.ts";
import { type Scene, withAlpha } from "./scene.ts";
import { formatTick, xOf } from "./timeScale.ts";

export function listStory(state: PageState): void {
  for (const [at, { atMs, kind, outcome, process, row, site, text }] of state.index.story.entries()) {
    const button = createElement("button", "", outcome ?? kind);
    const what = createElement("span", `${text} `);
    what.append(createElement("small", site));
    button.dataset.row = String(row);
    button.append(
      createElement("i", String(at + 1)),
      createElement("small", (atMs / 1_000).toFixed(3)),
      createElement("b", process),
      what,
    );
    button.addEventListener("click", () =>
      state.goTo(
        atMs,
        state.index.events.find((event) => event.kind === "step" && event.row === row),
      ),
    );
    element("story").append(button);
  }
}

export function markStory({ selected }: Scene): void {
  for (const button of document.querySelectorAll<HTMLElement>("#story button")) {
    button.ariaCurrent = String(selected?.kind === "step" && button.dataset.row === String(selected.row));
  }
}

export function drawGaps({ context, labels, geometry, index, palette, scale }: Scene): void {
  const { axisTop, gutter, replicasTop, width } = geometry;
  context.font = `11px ${palette.font}`;
  context.textAlign = "center";
  context.fillStyle = palette.quiet;
  for (const { fromMs, toMs } of scale.gaps) {
    const left = Math.max(gutter, xOf(scale, fromMs));
    const right = Math.min(width, xOf(scale, toMs));
    if (right <= left || fromMs >= index.recording.endMs) continue;
    withAlpha(context, 0.12, () =>
      context.fillRect(left, replicasTop - 16, right - left, axisTop - replicasTop + 16),
    );
    const length = formatTick(toMs - fromMs, 100);
    labels.addFitting([`⋯ ${length} ⋯`, length], (left + right) / 2, replicasTop - 7, right - left);
  }
  context.textAlign = "left";
}
