/** Finds the clicks that hit an action at which the user has not aimed, because the page has changed. */

/** Where the buttons were, until a change of the page. */
interface Layout {
  readonly boxes: readonly (readonly [Element, DOMRect])[];
  untilMs: number;
}

/** A user cannot hold back a click within this time after the page has changed. */
const reactionMs = 500;
let layouts: Layout[] = [];
/** The button on which the pointer has come to rest. */
let aimed: Element | null = null;

function recentLayouts(): Layout[] {
  return layouts.filter(({ untilMs }) => performance.now() - untilMs < reactionMs);
}

function recordLayout(): void {
  for (const layout of layouts) layout.untilMs = Math.min(layout.untilMs, performance.now());
  const boxes = [...document.querySelectorAll(".action")].map(
    (button) => [button, button.getBoundingClientRect()] as const,
  );
  layouts = [...recentLayouts(), { boxes, untilMs: Infinity }];
}

/** Returns true if another button was under the pointer a moment ago, or when the pointer last moved. */
export function isMisdirected({ currentTarget, detail, clientX: x, clientY: y }: MouseEvent): boolean {
  // The keyboard's focus moves with its button.
  if (detail === 0) return false;
  const earlier = recentLayouts()
    .flatMap(({ boxes }) => boxes)
    .filter(([, box]) => x > box.left && x < box.right && y > box.top && y < box.bottom)
    .map(([button]) => button);
  const candidates = [...earlier, aimed ?? currentTarget];
  aimed = currentTarget as Element;
  return candidates.some((button) => button !== currentTarget);
}

function onCapture<Type extends keyof WindowEventMap>(
  types: readonly Type[],
  listener: (event: WindowEventMap[Type]) => void,
): void {
  for (const type of types) addEventListener(type, listener, { capture: true });
}

new MutationObserver(recordLayout).observe(document.body, {
  subtree: true,
  childList: true,
  characterData: true,
});

// A finger does not rest on the page, so each touch aims anew.
onCapture(["pointermove", "touchstart"], ({ target }) => {
  aimed = (target as Element).closest(".action");
});

// The user expects the moves that these events cause.
onCapture(["scroll", "resize", "hashchange", "input"], ({ type }) => {
  layouts = [];
  aimed = null;
  // After the other events, the page has yet to change.
  if (type === "scroll" || type === "resize") recordLayout();
});

// The second click of a double click would hit whatever the first one has put under the pointer.
onCapture(["click"], (event) => {
  if (event.detail > 1 && (event.target as Element).closest(".action, dialog")) event.stopPropagation();
});
