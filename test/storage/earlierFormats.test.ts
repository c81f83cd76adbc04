/** The test data holds an identity file, a state record and a snapshot in the format of pre-release builds. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { systemRandom } from "@quorate/base";
import { readDirectoryStore } from "@quorate/node/restore";
import type { NodeId } from "@quorate/raft";
import { inspectDirectory, inspectSnapshotFile, openDirectory } from "@quorate/storage";
import { expect, it } from "vitest";
import { fingerprint, temporaryDirectory } from "../harness/temporaryDirectory.ts";

it.each(["witness", "superblock"])(
  "refuses pre-release data with a %s file, and changes nothing",
  async (file) => {
    const [identity = "", record = "", snapshot = ""] = readFileSync(
      new URL("testdata/preRelease.txt", import.meta.url),
      "utf8",
    ).split("\n");
    const directory = temporaryDirectory();
    const backup = join(directory, "backup");
    writeFileSync(join(directory, "identity.json"), identity, "hex");
    writeFileSync(join(directory, file), record.padEnd(4_096, "0").repeat(4), "hex");
    writeFileSync(backup, snapshot, "hex");
    const before = fingerprint(directory);
    const options = { nodeId: "a" as NodeId };
    const refusal = { code: "WRONG_DIRECTORY", message: expect.stringContaining("pre-release build") };
    await expect(openDirectory(directory, { ...options, random: systemRandom() })).rejects.toMatchObject(
      refusal,
    );
    await expect(inspectDirectory(directory)).rejects.toMatchObject(refusal);
    await expect(readDirectoryStore(directory)).rejects.toMatchObject(refusal);
    await expect(inspectSnapshotFile(backup)).rejects.toMatchObject(refusal);
    expect(fingerprint(directory)).toBe(before);
  },
);
