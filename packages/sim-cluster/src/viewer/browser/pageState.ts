import { groupOfKind, type MessageGroup, type RunEvent, type RunIndex } from "./runIndex.ts";
import { gapsBetween, panned, type TimeScale, within, xOf, zoomed } from "./timeScale.ts";

/** The viewer's state, independent of the DOM. After each change, it calls `changed`, which schedules a redraw. */
export class PageState {
  readonly index: RunIndex;
  scale: TimeScale;
  cursorMs: number;
  selected: RunEvent | undefined;
  readonly groups: Set<MessageGroup> = new Set(["append", "vote", "preVote", "read"]);
  isCommitShown = true;
  areClientsShown = true;
  readonly #changed: () => void;
  #steppable: readonly RunEvent[] = [];

  constructor(index: RunIndex, changed: () => void) {
    this.index = index;
    this.#changed = changed;
    const { endMs, cutBeforeMs = 0 } = index.recording;
    this.scale = {
      fromMs: cutBeforeMs,
      toMs: Math.max(1, Math.min(endMs, cutBeforeMs + 4_000)),
      left: 0,
      right: 1,
      gaps: [],
    };
    this.cursorMs = cutBeforeMs;
    this.#filter();
    if (index.recording.violations.length > 0) this.toViolation();
    else {
      const first = index.events.find(({ kind, row }) => kind === "state" && index.roleAt(row) === "leader");
      if (first !== undefined) this.moveCursor(first.atMs, first);
    }
    if (index.replicas.length > 0) this.showWhole();
    this.showStory();
  }

  /** The end of the timeline. It includes a margin, so that the last event is not at the edge. */
  get endMs(): number {
    const { endMs } = this.index.recording;
    return Math.max(1, endMs + Math.min(endMs * 0.02, this.index.replicas.length > 0 ? endMs : 100));
  }

  place(): string {
    const at = this.selected === undefined ? -1 : this.#steppable.indexOf(this.selected);
    return at < 0 ? "" : `step ${(at + 1).toLocaleString("en")}`;
  }

  resize(left: number, right: number): void {
    this.scale = { ...this.scale, left, right };
    this.#changed();
  }

  zoom(x: number, factor: number): void {
    this.scale = zoomed(this.scale, x, factor, this.endMs);
    this.#changed();
  }

  zoomAtCursor(factor: number): void {
    const { left, right } = this.scale;
    const x = xOf(this.scale, this.cursorMs);
    this.zoom(x > left && x < right ? x : (left + right) / 2, factor);
  }

  pan(pixels: number): void {
    this.scale = panned(this.scale, pixels, this.endMs);
    this.#changed();
  }

  centre(ms: number): void {
    this.pan(xOf(this.scale, ms) - (this.scale.left + this.scale.right) / 2);
  }

  showWhole(): void {
    this.scale = { ...this.scale, gaps: [] };
    this.show(0, this.endMs);
  }

  /** Shows the steps of the story, if there is one, and collapses the time between them. */
  showStory(): void {
    const { recording, story } = this.index;
    if (story.length === 0) return;
    const timesMs = story.flatMap(({ atMs, endMs, outcome, startMs }) =>
      outcome ? [startMs, atMs, endMs] : [atMs],
    );
    this.scale = { ...this.scale, gaps: gapsBetween([...timesMs, recording.endMs], this.endMs) };
    this.show(0, this.endMs);
  }

  show(fromMs: number, toMs: number): void {
    this.scale = within(this.scale, fromMs, toMs, this.endMs);
    this.#changed();
  }

  moveCursor(ms: number, selected?: RunEvent): void {
    this.cursorMs = Math.min(Math.max(0, ms), this.endMs);
    this.selected = selected;
    this.#changed();
  }

  /**
   * Moves to the next (1) or previous (-1) visible event. If `isTransition` is true, skips messages, calls and client
   * operations.
   */
  step(direction: 1 | -1, isTransition: boolean): void {
    const { steps } = this.index.recording;
    const events = isTransition
      ? this.#steppable.filter(({ kind, row }) =>
          kind === "step" ? steps?.[row]?.outcome === undefined : transitionKinds.has(kind),
        )
      : this.#steppable;
    const current = this.selected === undefined ? -1 : events.indexOf(this.selected);
    const forwards = (): number => events.findIndex(({ atMs }) => atMs > this.cursorMs);
    const backwards = (): number => events.findLastIndex(({ atMs }) => atMs < this.cursorMs);
    const at = current >= 0 ? current + direction : direction > 0 ? forwards() : backwards();
    const event = events[at];
    if (event !== undefined) this.goTo(event.atMs, event);
  }

  /** Moves the cursor, and keeps it in view. */
  goTo(ms: number, selected: RunEvent | undefined): void {
    const { left, right } = this.scale;
    const share = (xOf(this.scale, ms) - left) / (right - left);
    if (share < 0.02 || share > 0.98) this.centre(ms);
    this.moveCursor(ms, selected);
  }

  toViolation(): void {
    const violations = this.#steppable.filter(({ kind }) => kind === "violation");
    const violation = violations.find(({ atMs }) => atMs > this.cursorMs) ?? violations[0];
    if (violation === undefined) return;
    this.show(violation.atMs - 700, violation.atMs + 100);
    this.moveCursor(violation.atMs, violation);
  }

  toggle(what: MessageGroup | "commit" | "clients"): boolean {
    let isOn = false;
    if (what === "commit") {
      this.isCommitShown = !this.isCommitShown;
      isOn = this.isCommitShown;
    } else if (what === "clients") {
      this.areClientsShown = !this.areClientsShown;
      isOn = this.areClientsShown;
    } else {
      isOn = !this.groups.delete(what);
      if (isOn) this.groups.add(what);
    }
    this.#filter();
    this.#changed();
    return isOn;
  }

  #filter(): void {
    const { kind } = this.index.recording.messages;
    this.#steppable = this.index.events.filter((event) => {
      if (event.kind === "sent" || event.kind === "arrived") {
        return this.groups.has(groupOfKind(kind[event.row] as number));
      }
      return this.areClientsShown || (event.kind !== "called" && event.kind !== "returned");
    });
  }
}

const transitionKinds: ReadonlySet<RunEvent["kind"]> = new Set([
  "state",
  "mark",
  "violation",
  "began",
  "ended",
]);
