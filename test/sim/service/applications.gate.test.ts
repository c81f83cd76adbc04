import { beforeEach, describe, expect, it } from "vitest";
import { itWithSeeds } from "../../harness/seeds.ts";
import { fullTag } from "../../harness/settings.ts";
import { allowWarnings } from "../../harness/warnings.ts";
import { applications, checkApplication } from "./applications.ts";

// A few runs cannot reach every call site.
beforeEach(() => allowWarnings(/^QUORATE_SKIPPED_CALL_SITES/));

describe.each(applications)("%s", { timeout: 1_800_000 }, (file) => {
  it("fails with default options, and shrinks to at most one fault", { tags: [fullTag] }, async () => {
    const story = new RegExp(`^".*" fails (with 1|without any) fault.*${file}.mjs:\\d+`, "s");
    await expect(checkApplication(file, "buggy")).rejects.toThrow(story);
  });

  for (const embedded of [false, true]) {
    itWithSeeds(`has a twin that passes with embedded: ${embedded}`, { count: 1 }, async (seed) => {
      const runs = 4;
      expect(await checkApplication(file, "correct", { seed, runs, embedded })).toMatchObject({ runs });
    });
  }
});
