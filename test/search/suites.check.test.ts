import { expect, it } from "vitest";
import { randomSuites } from "./suites.ts";

it("the gate runs fixed seeds of every random suite", () => {
  const files = randomSuites().map(({ file }) => file);
  expect(files.length).toBeGreaterThan(40);
  expect(files.filter((file) => /\.(full|nightly)\./.test(file))).toEqual([]);
});
