import { readFileSync } from "node:fs";
import { mutants } from "@quorate/jepsen-lite/runner/mutants";
import { expect, it } from "vitest";
import { root } from "../tidy/repoFiles.ts";

it.each(Object.entries(mutants))("each patch of the mutant %s matches the build once", (_, { patches }) => {
  for (const [file, find] of patches) {
    expect(readFileSync(`${root}/packages/${file}`, "utf8").split(find), file).toHaveLength(2);
  }
});
