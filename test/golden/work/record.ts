/** Records what a past build stores for unfinished work, and its API reports. */
import { spawnSync } from "node:child_process";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { freePortBlock } from "quorate/internal/freePorts";
import { checkoutOf, commandOf } from "../../harness/real/pastBuilds.ts";
import { removeLockFiles } from "../frozen.ts";

export async function recordBuild(name: string, folder: string): Promise<void> {
  const checkout = await checkoutOf(name);
  const service = [join(import.meta.dirname, "service.js"), checkout, folder];
  const address = `ws://127.0.0.1:${await freePortBlock(2)}`;
  for (const task of ["crash", "crash", "crash", "crash", "crash", "fill"]) {
    const options = { stdio: "inherit", timeout: 120_000 } as const;
    const { signal } = spawnSync(process.execPath, [...service, address, task], options);
    if (signal !== "SIGKILL") throw new Error(`The service did not finish its task ${task}.`);
  }
  for (const kind of ["store", "raft"]) {
    const directory = join(folder, kind);
    await commandOf(checkout, "snapshot", "save", `${directory}.backup`, "--data-dir", directory);
    removeLockFiles(directory);
  }
  if (/^\d/.test(name)) cpSync(join(checkout, "test/api/testdata"), join(folder, "api"), { recursive: true });
}
