import { constants, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { DiskSlotFile } from "../../packages/storage/src/directory/files.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

/** Returns the flags of each descriptor that this process has open for the file. */
function openFlagsOf(path: string): number[] {
  const links = readdirSync("/proc/self/fd").map((fd) => {
    try {
      return { fd, target: readlinkSync(`/proc/self/fd/${fd}`) };
    } catch {
      return { fd, target: "" }; // Already closed, like the descriptor that read the directory.
    }
  });
  return links
    .filter(({ target }) => target === path)
    .map(({ fd }) => {
      const [, octal = ""] = /^flags:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${fd}`, "utf8")) ?? [];
      return Number.parseInt(octal, 8);
    });
}

describe.runIf(process.platform === "linux")("the superblock file on Linux", () => {
  it("is opened with O_DSYNC, both after creation and after a restart", async () => {
    const path = join(temporaryDirectory(), "superblock");
    for (let start = 0; start < 2; start += 1) {
      const file = new DiskSlotFile(path);
      await file.write(start === 0 ? 0 : 1, new Uint8Array(4096).fill(1));
      const flags = openFlagsOf(path);
      expect(flags).toHaveLength(1);
      expect((flags[0] ?? 0) & constants.O_DSYNC).toBe(constants.O_DSYNC);
      await file.close();
    }
  });
});
