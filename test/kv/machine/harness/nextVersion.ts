/** A test-only version 2 of the state machine. */
import { commandSpecs } from "@quorate/protocol";
import { beforeAll } from "vitest";

export const nextVersion = 2;

/** Treats `skipGracePeriod` as new in `nextVersion` for the tests of the calling file. */
export function useNextVersion(): void {
  beforeAll(() => {
    const { since } = commandSpecs.skipGracePeriod;
    Object.assign(commandSpecs.skipGracePeriod, { since: nextVersion });
    return () => Object.assign(commandSpecs.skipGracePeriod, { since });
  });
}
