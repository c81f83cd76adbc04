/**
 * The viewer's entry point. Reads the embedded recording and redraws at most once per frame. The viewer must work from
 * a local file, without a network.
 */

import { listenToButtons, listenToKeys, listenToOverview, listenToTimeline } from "./inputs.ts";
import { Labels } from "./labels.ts";
import { drawBackgrounds, drawGutter, drawLanes, drawOperations, operationAt } from "./lanes.ts";
import { drawMessages, messageAt } from "./messages.ts";
import { drawCursor, drawFaults, drawTicks, drawViolations } from "./overlays.ts";
import { drawOverview, drawWindow, type Strip } from "./overview.ts";
import { PageState } from "./pageState.ts";
import { element, eventDetails, showEvent, showState, showTip } from "./panel.ts";
import type { RunRecording } from "./recording.ts";
import { drawReplicas, stepAt } from "./replicas.ts";
import { type RunEvent, RunIndex } from "./runIndex.ts";
import { geometryOf, type Palette, readPalette, type Scene } from "./scene.ts";
import { drawGaps, listStory, markStory } from "./story.ts";
import { msOf, xOf } from "./timeScale.ts";

class Page {
  readonly #timeline = element("timeline") as HTMLCanvasElement;
  readonly #overview = element("overview") as HTMLCanvasElement;
  /** The cached overview, redrawn only when the size or theme changes. */
  readonly #strip: HTMLCanvasElement = document.createElement("canvas");
  readonly #index: RunIndex;
  readonly #state: PageState;
  #palette: Palette = readPalette();
  #isDue = false;
  #hoverAt: readonly [x: number, y: number] | undefined;

  constructor(recording: RunRecording) {
    this.#index = new RunIndex(recording);
    this.#state = new PageState(this.#index, () => this.#schedule());
    this.#timeline.style.minHeight = `${this.#scene().geometry.minHeight}px`;
    new ResizeObserver(() => this.#resized()).observe(this.#timeline.parentElement as HTMLElement);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.#resized());
    listenToTimeline({
      state: this.#state,
      canvas: this.#timeline,
      clicked: (x, y) => this.#select(x, y),
      hovered: (x, y, { clientX, clientY }) => this.#hover(x, y, clientX, clientY),
      left: () => showTip(undefined, 0, 0),
    });
    listenToOverview(this.#state, this.#overview);
    listStory(this.#state);
    listenToKeys(this.#state);
    listenToButtons(this.#state);
    this.#resized();
  }

  #schedule(): void {
    showTip(undefined, 0, 0);
    if (this.#isDue) return;
    this.#isDue = true;
    requestAnimationFrame(() => {
      this.#isDue = false;
      this.#draw();
    });
  }

  #resized(): void {
    this.#palette = readPalette();
    matchScreen(this.#timeline);
    matchScreen(this.#overview);
    this.#strip.width = this.#overview.width;
    this.#strip.height = this.#overview.height;
    const context = contextOf(this.#strip, this.#overview.width / Math.max(1, this.#overview.clientWidth));
    drawOverview(this.#stripOf(context));
    this.#state.resize(this.#scene().geometry.gutter, this.#timeline.clientWidth);
  }

  #draw(): void {
    const startedMs = performance.now();
    const scene = this.#scene();
    const { context, geometry } = scene;
    context.clearRect(0, 0, geometry.width, geometry.height);
    drawBackgrounds(scene);
    drawGaps(scene);
    drawTicks(scene);
    drawLanes(scene);
    const messages = drawMessages(scene);
    drawOperations(scene);
    drawReplicas(scene);
    drawFaults(scene);
    drawViolations(scene);
    drawCursor(scene);
    drawGutter(scene);
    scene.labels.draw();
    const strip = contextOf(this.#overview, ratioOf(this.#overview));
    strip.clearRect(0, 0, this.#overview.clientWidth, this.#overview.clientHeight);
    strip.drawImage(this.#strip, 0, 0, this.#overview.clientWidth, this.#overview.clientHeight);
    drawWindow(this.#stripOf(strip), this.#state.scale, this.#state.cursorMs);
    markStory(scene);
    showState(this.#index, this.#state.cursorMs);
    showEvent(this.#index, this.#state.selected, this.#state.place());
    this.#timeline.dataset.messages = String(messages);
    this.#timeline.dataset.frameMs = (performance.now() - startedMs).toFixed(1);
  }

  #scene(): Scene {
    const { clientWidth, clientHeight } = this.#timeline;
    const { lineCount } = this.#index;
    const state = this.#state;
    const context = contextOf(this.#timeline, ratioOf(this.#timeline));
    return {
      context,
      labels: new Labels(context),
      index: this.#index,
      scale: state.scale,
      geometry: geometryOf(clientWidth, clientHeight, this.#index, state.areClientsShown ? lineCount : 0),
      palette: this.#palette,
      shown: state,
      cursorMs: state.cursorMs,
      selected: state.selected,
    };
  }

  #stripOf(context: CanvasRenderingContext2D): Strip {
    const { clientWidth, clientHeight } = this.#overview;
    return { context, width: clientWidth, height: clientHeight, index: this.#index, palette: this.#palette };
  }

  #select(x: number, y: number): void {
    const event = this.#eventAt(x, y);
    this.#state.moveCursor(event?.atMs ?? msOf(this.#state.scale, x), event);
  }

  /** Shows a tooltip for the event under the pointer. Looks up the event at most once per frame. */
  #hover(x: number, y: number, clientX: number, clientY: number): void {
    const isScheduled = this.#hoverAt !== undefined;
    this.#hoverAt = [x, y];
    if (isScheduled) return;
    requestAnimationFrame(() => {
      const at = this.#hoverAt;
      this.#hoverAt = undefined;
      if (at === undefined) return;
      const event = this.#eventAt(...at);
      this.#timeline.classList.toggle("over", event !== undefined);
      showTip(event === undefined ? undefined : tipOf(this.#index, event), clientX, clientY);
    });
  }

  #eventAt(x: number, y: number): RunEvent | undefined {
    const scene = this.#scene();
    const { events, marks } = this.#index;
    const mark = marks.findIndex(
      ({ atMs, label }) =>
        label && y < scene.geometry.replicasTop && Math.abs(xOf(scene.scale, atMs) - x) < 6,
    );
    if (mark >= 0) return events.find((event) => event.kind === "mark" && event.row === mark);
    const step = stepAt(scene, x, y);
    if (step !== undefined) return events.find((event) => event.kind === "step" && event.row === step);
    const operation = operationAt(scene, x, y);
    if (operation !== undefined) {
      return events.find((event) => event.kind === "called" && event.row === operation);
    }
    const message = messageAt(scene, x, y);
    return message === undefined
      ? undefined
      : events.find((event) => event.kind === "sent" && event.row === message);
  }
}

function tipOf(index: RunIndex, event: RunEvent): string {
  const { title, fields } = eventDetails(index, event);
  return [title, ...fields.map(([name, value]) => `${name}: ${value}`)].join("\n");
}

function ratioOf(canvas: HTMLCanvasElement): number {
  return canvas.width / Math.max(1, canvas.clientWidth);
}

/** Matches the canvas resolution to the device's pixel ratio. */
function matchScreen(canvas: HTMLCanvasElement): void {
  canvas.width = Math.round(canvas.clientWidth * devicePixelRatio);
  canvas.height = Math.round(canvas.clientHeight * devicePixelRatio);
}

function contextOf(canvas: HTMLCanvasElement, ratio: number): CanvasRenderingContext2D {
  const context = canvas.getContext("2d");
  if (context === null) throw new Error("This browser does not support canvas");
  context.setTransform(ratio, 0, 0, ratio, 0, 0);
  return context;
}

new Page(JSON.parse(element("recording").textContent ?? "") as RunRecording);
document.documentElement.dataset.ready = String(Math.round(performance.now()));
