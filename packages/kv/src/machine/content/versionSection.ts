/** The state machine version. It is the first section, and is omitted if the version is 1. */
import { setVersion } from "../machineVersion.ts";
import type { StateSection } from "./sections.ts";

export const versionSection: StateSection = {
  tag: 14,
  name: "version",
  *write(view, out) {
    if (view.version === 1) return;
    out.varint(view.version);
    yield;
  },
  restore(state) {
    return {
      item: (input) => {
        const version = input.varint("version");
        if (version < 2) input.fail("the version is invalid");
        if (input.problem === undefined) setVersion(state, version);
      },
      end: () => {},
    };
  },
};
