import { describe, expect, it } from "vitest";
import { isNightly } from "../../harness/isNightly.ts";
import { applications, checkApplication } from "./applications.ts";

describe.each(applications)("%s", { timeout: 1_800_000 }, (file) => {
  it("fails with default options, and shrinks to at most one fault", async () => {
    const story = new RegExp(`^".*" fails (with 1|without any) fault.*${file}.mjs:\\d+`, "s");
    await expect(checkApplication(file, "buggy")).rejects.toThrow(story);
  });

  it.each([false, true])("has a twin that passes with embedded: %s", async (embedded) => {
    const runs = isNightly ? 300 : 4;
    expect(await checkApplication(file, "correct", { runs, embedded })).toMatchObject({ runs });
  });
});
