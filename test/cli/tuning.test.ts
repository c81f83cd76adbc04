import { execFileSync } from "node:child_process";
import { collectorFlags, heapLimitMiB, nodeEnvironment, nodeExecArgv } from "@quorate/node/internal/tuning";
import { describe, expect, it } from "vitest";

describe("garbage collector tuning", () => {
  it("uses a small young generation and a large heap unless the user sets their sizes", () => {
    const pool = "--v8-pool-size=1";
    const young = "--max-semi-space-size=4";
    const old = `--max-old-space-size=${heapLimitMiB()}`;
    expect(nodeExecArgv(undefined)).toEqual([young, old, pool]);
    expect(nodeExecArgv(undefined, true)).toEqual(["--max-semi-space-size=16", old, pool]);
    expect(nodeExecArgv("--max-old-space-size=500")).toEqual([young, pool]);
    expect(nodeExecArgv("--enable-source-maps --max-semi-space-size=16")).toEqual([old, pool]);
    expect(nodeExecArgv("--max_semi_space_size=16")).toEqual([old, pool]);
  });

  it("uses only flags that this version of Node.js supports", () => {
    const program = 'console.log(require("node:v8").getHeapStatistics().heap_size_limit > 0)';
    const started = (argv: readonly string[]): string =>
      execFileSync(process.execPath, [...argv, "-e", program], { encoding: "utf8", stdio: "pipe" });
    expect(started(nodeExecArgv(undefined))).toBe("true\n");
    // An unknown V8 flag is an error on the command line, but is ignored if it is set at run time.
    expect(started(collectorFlags)).toBe("true\n");
    expect(() => started(["--no-such-flag-of-v8"])).toThrow("bad option");
  });
});

describe("allocator tuning", () => {
  it("uses one arena and returns large blocks to the system, unless the user overrides it", () => {
    const settings = {
      MALLOC_ARENA_MAX: "1",
      MALLOC_MMAP_THRESHOLD_: "524288",
      MALLOC_TRIM_THRESHOLD_: "4194304",
    };
    expect(nodeEnvironment({ PATH: "/bin" })).toEqual({ PATH: "/bin", ...settings });
    expect(nodeEnvironment({ MALLOC_TRIM_THRESHOLD_: "8" })).toEqual({
      ...settings,
      MALLOC_TRIM_THRESHOLD_: "8",
    });
    const tuned = { GLIBC_TUNABLES: "glibc.malloc.arena_max=3" };
    expect(nodeEnvironment(tuned)).toEqual(tuned);
  });
});
