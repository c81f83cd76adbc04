/** A difference from the state after a clean shutdown. */

export interface Finding {
  /** `loss`: acknowledged data is missing. `note`: a harmless result of a crash. */
  readonly kind: "loss" | "note";
  /** A lowercase clause without a final period. */
  readonly text: string;
}

export function loss(text: string): Finding {
  return { kind: "loss", text };
}

export function note(text: string): Finding {
  return { kind: "note", text };
}
