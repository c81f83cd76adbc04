/** Backups and rebuilds of a store whose last writes are only in the journal. */
import { readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { systemRandom } from "@quorate/base";
import { getPair } from "@quorate/kv/machine";
import {
  formatRebuildRisks,
  readDirectoryStore,
  rebuildDirectory,
  saveDirectory,
} from "@quorate/node/restore";
import { encodeProposal } from "@quorate/protocol";
import { openDirectory } from "@quorate/storage";
import { expect, it } from "vitest";
import { copyOf, fingerprint, temporaryDirectory } from "../../harness/temporaryDirectory.ts";
import { anonymous, put } from "../../kv/machine/harness/log.ts";
import { bootstrapRecordOf, entry, nodeA, persist } from "../../storage/builders.ts";

const mayHaveLost = "may have lost later entries";

const keys = ["a", "b", "c", "d"];

/** The first key is in the database. The others are in slots 2 to 7. */
async function crashedDirectory(): Promise<string> {
  const directory = temporaryDirectory();
  const log = await openDirectory(directory, { nodeId: nodeA, random: systemRandom() });
  await log.initialize(bootstrapRecordOf(log.identity));
  for (const [at, key] of keys.entries()) {
    const data = encodeProposal({ origin: anonymous, command: put(key, "value") });
    await log.write(persist({ term: 1, entries: [{ ...entry(at + 1, 1), data }] }));
  }
  const crashed = copyOf(directory);
  await log.close();
  return crashed;
}

const save = (directory: string) => saveDirectory(directory, join(temporaryDirectory(), "backup"));

async function keysAfterRebuild(directory: string): Promise<string[]> {
  await rebuildDirectory(await readDirectoryStore(directory), { now: new Date() });
  const { store } = await readDirectoryStore(directory);
  return keys.filter((key) => getPair(store, key) !== undefined);
}

it("saves all writes without changing the directory, and keeps them in a rebuild", async () => {
  const directory = await crashedDirectory();
  const before = fingerprint(directory);
  expect(await save(directory)).toMatchObject({ pairs: 4 });
  expect(fingerprint(directory)).toBe(before);
  expect(await keysAfterRebuild(directory)).toEqual(keys);
});

it.each<[string, (path: string) => void, string]>([
  [
    "has a gap",
    (path) => writeFileSync(path, readFileSync(path).fill(0, 4 * 4096, 6 * 4096)),
    "entries after 2 were lost",
  ],
  ["is truncated", (path) => truncateSync(path, 4 * 4096), mayHaveLost],
])("refuses a backup if the journal %s, and rebuilds what is left", async (_, damage, risk) => {
  const directory = await crashedDirectory();
  damage(join(directory, "superblock"));
  await expect(save(directory)).rejects.toMatchObject({ code: "DATA_LOST" });
  expect(formatRebuildRisks(await readDirectoryStore(directory)).join()).toContain(risk);
  expect(await keysAfterRebuild(directory)).toEqual(["a", "b"]);
});

it.each<[string, (path: string) => void, string[]]>([
  ["an unknown old vote", (path) => writeFileSync(path, readFileSync(path).fill(0, 0, 2 * 4096)), keys],
  ["no superblock", (path) => rmSync(path), ["a"]],
])("rebuilds a directory with %s, and lists the risk", async (_, damage, left) => {
  const directory = await crashedDirectory();
  damage(join(directory, "superblock"));
  expect(formatRebuildRisks(await readDirectoryStore(directory)).join()).toContain(mayHaveLost);
  expect(await keysAfterRebuild(directory)).toEqual(left);
});

it.each([[["log"]], [["log", "superblock"]]])("rebuilds from the snapshot alone without %j", async (lost) => {
  const directory = await crashedDirectory();
  await keysAfterRebuild(directory);
  for (const name of lost) rmSync(join(directory, name), { recursive: true });
  expect(await keysAfterRebuild(directory)).toEqual(keys);
});
