import { expect, it } from "vitest";
import { randomSuites } from "./suites.ts";

it("the gate runs fixed seeds of every random suite", () => {
  const files = randomSuites().map(({ file }) => file);
  expect(files.length).toBeGreaterThan(40);
  // A file of the full run may add seeds to the gate's file of the same name.
  expect(files).toEqual(
    expect.arrayContaining(files.map((file) => file.replace(/\.(full|nightly)\./, ".gate."))),
  );
});
