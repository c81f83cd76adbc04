import { nodeEnvironment } from "quorate/internal";
import { describe, expect, it } from "vitest";

describe("allocator tuning", () => {
  it("returns large blocks to the system unless the user overrides it", () => {
    const settings = { MALLOC_MMAP_THRESHOLD_: "524288", MALLOC_TRIM_THRESHOLD_: "4194304" };
    expect(nodeEnvironment({ PATH: "/bin" })).toEqual({ PATH: "/bin", ...settings });
    expect(nodeEnvironment({ MALLOC_TRIM_THRESHOLD_: "8" })).toEqual({
      ...settings,
      MALLOC_TRIM_THRESHOLD_: "8",
    });
    const tuned = { GLIBC_TUNABLES: "glibc.malloc.arena_max=3" };
    expect(nodeEnvironment(tuned)).toEqual(tuned);
  });
});
