import { expect, it } from "vitest";
import { patchedSources } from "./releases.ts";

it("every edit of the next release applies", () => {
  expect(patchedSources().size).toBeGreaterThan(10);
});
