/** The texts of one frame. They are drawn last, so that no arrow covers them, and they never overlap. */

interface Label {
  readonly text: string;
  readonly x: number;
  readonly y: number;
  readonly left: number;
  readonly right: number;
  readonly style: Pick<CanvasRenderingContext2D, "fillStyle" | "font" | "globalAlpha" | "textAlign">;
}

/** Labels whose middles are closer than this are on one line. */
const lineHeight = 10;

export class Labels {
  readonly #context: CanvasRenderingContext2D;
  readonly #labels: Label[] = [];

  constructor(context: CanvasRenderingContext2D) {
    this.#context = context;
  }

  /** Adds a text in the current style of the context. `y` is its middle, and `margin` is kept free on both sides. */
  add(text: string, x: number, y: number, margin: number = 0): void {
    const { fillStyle, font, globalAlpha, textAlign } = this.#context;
    const { width } = this.#context.measureText(text);
    const start = textAlign === "center" ? x - width / 2 : x;
    const style = { fillStyle, font, globalAlpha, textAlign };
    this.#labels.push({ text, x, y, left: start - margin, right: start + width + margin, style });
  }

  /** Adds the first of `texts` that fits into `room`, if any. */
  addFitting(texts: readonly string[], x: number, y: number, room: number): void {
    const fitting = texts.find((text) => this.#context.measureText(text).width <= room);
    if (fitting !== undefined) this.add(fitting, x, y);
  }

  /** Draws the labels. If two would overlap, the one that was added later wins, as its shape does. */
  draw(): void {
    const context = this.#context;
    const drawn: Label[] = [];
    context.save();
    context.textBaseline = "middle";
    for (const label of this.#labels.toReversed()) {
      const { left, right, style, text, x, y } = label;
      if (
        drawn.some((other) => Math.abs(other.y - y) < lineHeight && other.left < right && left < other.right)
      ) {
        continue;
      }
      drawn.push(label);
      Object.assign(context, style).fillText(text, x, y);
    }
    context.restore();
  }
}
