import { join } from "node:path";
import { expect, it } from "vitest";
import { filesBelow, root } from "../tidy/repoFiles.ts";
import { randomSuites } from "./suites.ts";

it("the gate runs fixed seeds of every random suite", () => {
  const files = randomSuites().map(({ file }) => file);
  expect(files.length).toBeGreaterThan(40);
  expect(files.filter((file) => /\.(full|nightly)\./.test(file))).toEqual([]);
});

it("every test file has a suffix that says when it runs", () => {
  const known = /\/[\w-]+(\.check|(\.alone)?\.(gate|full)|\.nightly)?\.test\.ts$/;
  const paths = filesBelow(join(root, "test")).map(({ path }) => path);
  expect(paths.filter((path) => /\.(test|spec)\.ts$/.test(path) && !known.test(path))).toEqual([]);
});
