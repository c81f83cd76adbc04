/** Shows a story: a list beside the timeline, and the collapsed time between the steps of a failure. */
import type { PageState } from "./pageState.ts";
import { createElement, element } from "./panel.ts";
import { type Scene, withAlpha } from "./scene.ts";
import { formatTick, xOf } from "./timeScale.ts";

/** Lists the steps that explain the failure of an application, or else the story of the cluster. */
export function listStory(state: PageState): void {
  const { events, recording, story } = state.index;
  const eventKind = story.length > 0 ? "step" : "mark";
  const blank = { outcome: undefined, process: "", site: "" };
  const items = story.length > 0 ? story : recording.lines.map((line, row) => ({ ...line, ...blank, row }));
  for (const [at, { atMs, kind, outcome, process, row, site, text }] of items.entries()) {
    const button = createElement("button", "", outcome ?? kind);
    const what = createElement("span", `${text} `);
    what.append(createElement("small", site));
    button.dataset.event = `${eventKind} ${row}`;
    button.append(
      createElement("i", String(at + 1)),
      createElement("small", (atMs / 1_000).toFixed(3)),
      createElement("b", process),
      what,
    );
    button.addEventListener("click", () =>
      state.goTo(
        atMs,
        events.find((event) => event.kind === eventKind && event.row === row),
      ),
    );
    element("story").append(button);
  }
}

export function markStory({ selected }: Scene): void {
  for (const button of document.querySelectorAll<HTMLElement>("#story button")) {
    const isCurrent = button.dataset.event === `${selected?.kind} ${selected?.row}`;
    if (isCurrent && button.ariaCurrent !== "true") button.scrollIntoView({ block: "nearest" });
    button.ariaCurrent = String(isCurrent);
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
