/** The data that a release refuses. test/golden/work has the data that it opens. */
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { systemRandom } from "@quorate/base";
import { readDirectoryStore } from "@quorate/node/restore";
import type { NodeId } from "@quorate/raft";
import { inspectDirectory, inspectSnapshotFile, openDirectory } from "@quorate/storage";
import { describe, expect, it } from "vitest";
import { frozenFolder } from "../golden/checksums.ts";
import { copyOf, fingerprint, temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { bootstrapRecordOf } from "./builders.ts";

const open = (directory: string) =>
  openDirectory(directory, { nodeId: "a" as NodeId, random: systemRandom() });
const refusal = (text: string) => ({ code: "WRONG_DIRECTORY", message: expect.stringContaining(text) });

async function expectRefused(directory: string, text: string): Promise<void> {
  const before = fingerprint(directory);
  for (const read of [open, inspectDirectory, readDirectoryStore]) {
    await expect(read(directory)).rejects.toMatchObject(refusal(text));
  }
  expect(fingerprint(directory) === before, "no file has changed").toBe(true);
}

it("refuses a directory and a backup of an early build, and advises to keep them", async () => {
  const lines = readFileSync(new URL("testdata/preRelease.txt", import.meta.url), "utf8").split("\n");
  const [identity = "", record = "", snapshot = ""] = lines;
  const directory = temporaryDirectory();
  const backup = join(directory, "backup");
  writeFileSync(join(directory, "identity.json"), identity, "hex");
  writeFileSync(join(directory, "superblock"), record.padEnd(4_096, "0").repeat(4), "hex");
  writeFileSync(backup, snapshot, "hex");
  await expectRefused(directory, "Keep the data");
  await expect(inspectSnapshotFile(backup)).rejects.toMatchObject(refusal("Keep the data"));
});

describe.each([19, 20])("a directory of the store in format %i", (format) => {
  const stored = join(frozenFolder, `builds/format-${format}/store`);
  const steps = "quorate snapshot save FILE --data-dir OLD_DIR";

  it("is refused with the steps that convert it", () => expectRefused(copyOf(stored), steps));

  it("is refused in the same way without its superblock", async () => {
    const directory = copyOf(stored);
    rmSync(join(directory, "superblock"));
    await expect(open(directory)).rejects.toMatchObject(refusal(steps));
  });

  it("is not rebuilt from its snapshots if its state records are lost", async () => {
    const directory = copyOf(stored);
    for (const name of ["superblock", "log"]) rmSync(join(directory, name), { recursive: true });
    await expect(readDirectoryStore(directory)).rejects.toMatchObject(refusal(steps));
  });

  it("is named if it lies inside a new directory", async () => {
    const directory = temporaryDirectory();
    cpSync(stored, join(directory, "old"), { recursive: true });
    await expect(open(directory)).rejects.toMatchObject(refusal(`${join(directory, "old")}: `));
  });
});

it('opens a directory in which the application keeps a file named "witness"', async () => {
  const directory = copyOf(join(frozenFolder, "builds/0.1.0/store"));
  writeFileSync(join(directory, "witness"), "a note");
  expect(await inspectDirectory(directory)).toMatchObject({ startupOutcome: "voter" });
  await (await open(directory)).close();
});

it("keeps an earlier release out of a directory from the bootstrap of a later cluster version on", async () => {
  const directory = temporaryDirectory();
  const log = await open(directory);
  await log.initialize({ ...bootstrapRecordOf(log.identity), firstVersion: 2 }).finally(() => log.close());
  await expect(inspectDirectory(directory, 1)).rejects.toMatchObject({ code: "UNSUPPORTED_VERSION" });
  const reopened = await open(directory);
  await reopened.close();
  expect(reopened.lifecycle).toMatchObject({ bootstrap: { firstVersion: 2 } });
});
