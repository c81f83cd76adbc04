import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it, onTestFinished } from "vitest";
import { quorateCommand } from "../../harness/real/nodeProcess.ts";

const node = (...args: string[]) => promisify(execFile)(process.execPath, args);
const script = (code: string, ...args: string[]) =>
  node("--input-type=module", "-e", `import { join } from "quorate"; ${code}`, ...args);
const asWindows = 'Object.defineProperty(process, "platform", { value: "win32" });';

it("passes the smoke test", async () => {
  const { stdout } = await node("scripts/smoke.js", String(await freePortBlock(3)));
  expect(stdout).toContain("a backup is restored");
});

it("syncs no directory on Windows", async () => {
  const directory = mkdtempSync(join(tmpdir(), "quorate-test-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const code = `
    import { fileTermStore } from "quorate/fencing";
    import fs from "node:fs";
    process.chdir(process.argv[1]);
    const open = (dataDir) => join({ id: "a", dataDir, isolation: "inline" });
    await (await open("loads the native module")).close();
    ${asWindows}
    const { fsync } = fs;
    fs.fsync = (fd, done) => (fs.fstatSync(fd).isDirectory() ? done(new Error("EPERM")) : fsync(fd, done));
    const cluster = await open("data");
    await cluster.kv.put("key", 1);
    await fileTermStore("term").write(1).then(() => console.log("ran"));
    await cluster.close();`;
  expect((await script(code, directory)).stdout).toBe("ran\n");
});

it.each(["lock a -- true", "schedule run a @daily -- true", "demo billing"])(
  "refuses quorate %s on Windows",
  (line) =>
    expect(
      node("--import", `data:text/javascript,${asWindows}`, quorateCommand, ...line.split(" ")),
    ).rejects.toThrow(/Run it in WSL/),
);

it("refuses join() on Bun", () =>
  expect(script('process.versions.bun = "1.4.0"; await join({ id: "a" })')).rejects.toThrow(
    /use connect\(\) on Bun/,
  ));

it("warns until the quota fits the container", async () => {
  const { stdout } = await script(`
    process.constrainedMemory = () => 256 * 2 ** 20;
    const cluster = await join({ id: "a" });
    for (const MiB of [64, 32]) {
      await cluster.setLimits({ quotaBytes: MiB * 2 ** 20 });
      console.log((await cluster.health()).warnings.map((each) => each.message).filter((each) => each.includes("quota")).join());
    }
    await cluster.close();`);
  expect(stdout).toMatch(/^a: .* needs 384 MiB of memory, .* has 256 MiB.*\n\n$/);
});
