/** The remaining grace period in milliseconds. Omitted if there is none. */
import { maxSessionTtlMs } from "@quorate/client/protocol";
import { beginGrace } from "../grace.ts";
import type { StateSection } from "./sections.ts";

export const graceSection: StateSection = {
  tag: 13,
  name: "grace period",
  *write(view, out) {
    if (view.graceMs === 0) return;
    out.varint(view.graceMs);
    yield;
  },
  restore(state) {
    return {
      item: (input) => {
        const graceMs = input.varint("grace period");
        if (graceMs < 1 || graceMs > maxSessionTtlMs) input.fail("the grace period is out of range");
        beginGrace(state, graceMs);
      },
      end: () => {},
    };
  },
};
