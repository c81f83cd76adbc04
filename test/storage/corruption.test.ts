/**
 * Corrupts real data directories. The node must start with all acknowledged data, start in recovery, or
 * refuse to start. `inspectDirectory` must predict the outcome without changing anything.
 */

import {
  appendFileSync,
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { QuorateError } from "@quorate/base";
import type { LogStore, RestoredState } from "@quorate/raft";
import { inspectDirectory, openDirectory, type StartupOutcome } from "@quorate/storage";
import { beforeAll, describe, expect, it } from "vitest";
import { encodeChecked } from "../../packages/storage/src/bytes.ts";
import { openLevelBatchStore } from "../../packages/storage/src/directory/levelBatchStore.ts";
import {
  copyOf,
  filesEnding,
  fingerprint,
  flipByte,
  temporaryDirectory,
} from "../harness/temporaryDirectory.ts";
import { bootstrapRecordOf, entry, logOf, member, nodeA, nodeB, persist } from "./builders.ts";
import { countingRandom } from "./recordedDisk.ts";

/** A node with 60 entries. The first 30 are in an `.ldb` file. The rest and the last vote are in the `.log` file. */
interface Subject {
  readonly directory: string;
  readonly incarnation: string;
  readonly log: readonly string[];
}

const lastIndex = 60;
const lastTerm = 7;
const lastVote = member("b");

async function open(directory: string): Promise<LogStore> {
  return openDirectory(directory, { nodeId: nodeA, random: countingRandom(500) });
}

async function writeEntries(store: LogStore, from: number, to: number, term: number): Promise<void> {
  for (let index = from; index <= to; index += 1) {
    await store.write(
      persist({ term, vote: lastVote, entries: [entry(index, term, `value ${index} `.repeat(20))] }),
    );
    await store.checkpoint();
  }
}

async function makeSubject(directory: string, seed = 1): Promise<Subject> {
  let store = await openDirectory(directory, { nodeId: nodeA, random: countingRandom(seed) });
  await store.initialize(bootstrapRecordOf(store.identity));
  await writeEntries(store, 1, 30, 3);
  await store.close();
  store = await open(directory);
  await writeEntries(store, 31, lastIndex, 6);
  await store.write(persist({ term: lastTerm, vote: lastVote }));
  const log = await logOf(store, lastIndex);
  await store.close();
  return { directory, incarnation: store.identity.incarnation, log };
}

let subject: Subject;

beforeAll(async () => {
  const { mkdtempSync } = await import("node:fs");
  const { tmpdir } = await import("node:os");
  subject = await makeSubject(mkdtempSync(join(tmpdir(), "quorate-storage-")));
  return () => rmSync(subject.directory, { recursive: true });
});

/** Corrupts, inspects and opens a copy. Checks that no loss goes undetected, and returns the outcome. */
async function outcomeAfter(damage: (directory: string) => void): Promise<StartupOutcome> {
  const directory = copyOf(subject.directory);
  damage(directory);
  const before = fingerprint(directory);
  const { startupOutcome, verdict } = await inspectDirectory(directory);
  expect(fingerprint(directory), "inspection changes nothing").toBe(before);
  const outcome = await outcomeOf(directory);
  expect(startupOutcome, verdict).toBe(outcome);
  return outcome;
}

async function outcomeOf(directory: string): Promise<StartupOutcome> {
  let store: LogStore;
  try {
    store = await open(directory);
  } catch (error) {
    expect(error).toBeInstanceOf(QuorateError);
    expect(error).toMatchObject({ code: "DATA_LOST" });
    expect((error as Error).message).toContain("The node cannot start");
    return "refused";
  }
  try {
    const { lifecycle, identity } = store;
    if (identity.incarnation !== subject.incarnation) return "new";
    const lost = lifecycle.kind === "metadataLost";
    const restored =
      lifecycle.kind === "initialized"
        ? lifecycle.restored
        : await store.initialize(bootstrapRecordOf(identity));
    const recovering = await isRecovering(store, restored);
    return lost ? "metadataLost" : recovering ? "recovering" : "voter";
  } finally {
    await store.close();
  }
}

async function isRecovering(store: LogStore, restored: RestoredState): Promise<boolean> {
  expect([restored.term, restored.vote], "hard state is kept").toEqual([lastTerm, lastVote]);
  const log = await logOf(store, restored.lastIndex);
  expect(log).toEqual(subject.log.slice(0, log.length));
  if (log.length === subject.log.length) return false;
  expect(restored.recoveryTarget).toEqual({ lastIndex, lastTerm: 6 });
  return true;
}

function logFile(directory: string): string {
  const [path] = filesEnding(join(directory, "log"), ".log");
  return path!;
}

function tableFile(directory: string): string {
  const path = filesEnding(join(directory, "log"), ".ldb").at(-1);
  return path!;
}

function offsets(path: string, count: number): readonly number[] {
  const { length } = readFileSync(path);
  return Array.from({ length: count }, (_, at) => Math.floor((at * length) / count));
}

async function tally(
  damages: readonly ((directory: string) => void)[],
): Promise<Map<StartupOutcome, number>> {
  const outcomes = new Map<StartupOutcome, number>();
  for (const damage of damages) {
    const outcome = await outcomeAfter(damage);
    outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
  }
  return outcomes;
}

describe("Recovery from database corruption", () => {
  it("starts a voter if nothing is corrupt", async () => {
    expect(await outcomeAfter(() => undefined)).toBe("voter");
  });

  it("detects a flipped byte anywhere in the .log file", async () => {
    const damages = offsets(logFile(subject.directory), 12).map(
      (at) => (directory: string) => flipByte(logFile(directory), at),
    );
    const outcomes = await tally(damages);
    expect(outcomes.get("recovering")).toBeGreaterThan(5);
  });

  it("detects a .log file that is truncated at any point", async () => {
    const damages = offsets(logFile(subject.directory), 6).map(
      (at) => (directory: string) => truncateSync(logFile(directory), at),
    );
    expect(await tally(damages)).toEqual(new Map([["recovering", 6]]));
  });

  it("detects a deleted .log file", async () => {
    expect(await outcomeAfter((directory) => rmSync(logFile(directory)))).toBe("recovering");
  });

  it("detects a flipped byte in an .ldb file if it affects the data", async () => {
    const damages = offsets(tableFile(subject.directory), 12).map(
      (at) => (directory: string) => flipByte(tableFile(directory), at),
    );
    const outcomes = await tally(damages);
    expect(outcomes.get("voter") ?? 0).toBeLessThan(12);
  });

  it("detects deleted .ldb files", async () => {
    const removeTables = (directory: string): void => {
      for (const path of filesEnding(join(directory, "log"), ".ldb")) rmSync(path);
    };
    expect(await outcomeAfter(removeTables)).toBe("metadataLost");
  });

  it("loses nothing with a corrupt, torn or deleted CURRENT file or manifest", async () => {
    const [manifest = ""] = filesEnding(join(subject.directory, "log"), "").filter((path) =>
      path.includes("MANIFEST"),
    );
    const inCopy = (directory: string): string => join(directory, "log", manifest.split("/").at(-1)!);
    const outcomes = await tally([
      (directory) => writeFileSync(join(directory, "log", "CURRENT"), "nonsense\n"),
      (directory) => rmSync(inCopy(directory)),
      (directory) => flipByte(inCopy(directory), 20),
      (directory) => truncateSync(inCopy(directory), 0),
      (directory) => rmSync(join(directory, "log", "CURRENT")),
      // After a power failure, the last record can have its full length, but end in zeros.
      (directory) => appendFileSync(inCopy(directory), Buffer.concat([Buffer.of(1, 2, 3, 4, 9, 0, 1)], 16)),
    ]);
    expect(outcomes).toEqual(new Map([["voter", 6]]));
  });

  it("keeps a zeroed block of a table from LevelDB, which would abort the process", async () => {
    const zero = (path: string): void => writeFileSync(path, readFileSync(path).fill(0, 0, 4096));
    expect(await outcomeAfter((directory) => zero(tableFile(directory)))).toBe("recovering");
  });

  it("loses nothing if LevelDB has deleted a write-ahead log without reading it", async () => {
    const directory = copyOf(subject.directory);
    renameSync(logFile(directory), `${logFile(directory)}.kept`);
    await (await openLevelBatchStore(join(directory, "log"))).close();
    for (const start of ["first", "second"]) expect(await outcomeOf(directory), start).toBe("voter");
    expect(filesEnding(join(directory, "log"), ".kept")).toEqual([]);
  });

  it("restores the term and vote from the superblock, and does not vote, if the database is lost", async () => {
    const outcome = await outcomeAfter((directory) => rmSync(join(directory, "log"), { recursive: true }));
    expect(outcome).toBe("metadataLost");
  });
});

describe("Recovery from superblock corruption", () => {
  const slotMiddle = (slot: number): number => slot * 4096 + 60;

  it("tolerates one flipped byte, because each slot has two copies of its record", async () => {
    const damages = [0, 1, 0.5, 1.5].map(
      (slot) => (directory: string) => flipByte(join(directory, "superblock"), slotMiddle(slot)),
    );
    expect(await tally(damages)).toEqual(new Map([["voter", 4]]));
  });

  it("refuses to start if the older slot is corrupt, because it could have been the newer one", async () => {
    const { sequence } = await inspectDirectory(subject.directory);
    const [zero = 0, one = 0] = sequence.slots ?? [];
    const [older, newer] = zero < one ? [0, 1] : [1, 0];
    expect(await outcomeAfter((directory) => damageWholeSlot(join(directory, "superblock"), older))).toBe(
      "refused",
    );
    expect(await outcomeAfter((directory) => damageWholeSlot(join(directory, "superblock"), newer))).toBe(
      "voter",
    );
  });

  it("refuses to start if both slots are corrupt, or the file is truncated, empty or deleted", async () => {
    const superblock = (directory: string): string => join(directory, "superblock");
    const outcomes = await tally([
      (directory) => {
        damageWholeSlot(superblock(directory), 0);
        damageWholeSlot(superblock(directory), 1);
      },
      (directory) => truncateSync(superblock(directory), 257 * 4096),
      (directory) => truncateSync(superblock(directory), 4096),
      (directory) => truncateSync(superblock(directory), 0),
      (directory) => rmSync(superblock(directory)),
      (directory) => {
        rmSync(join(directory, "log"), { recursive: true });
        truncateSync(superblock(directory), 0);
      },
    ]);
    expect(outcomes).toEqual(new Map([["refused", 6]]));
  });

  it("ignores corruption in the padding of a slot", async () => {
    expect(await outcomeAfter((directory) => flipByte(join(directory, "superblock"), 4000))).toBe("voter");
  });

  it("refuses to start if the file is an older copy, because the journal may have had later entries", async () => {
    const older = copyOf(subject.directory);
    const store = await open(subject.directory);
    await writeEntries(store, lastIndex + 1, lastIndex + 1, lastTerm);
    await store.write(persist({ term: lastTerm, vote: lastVote, truncateFrom: lastIndex + 1 }));
    await store.close();
    const outcome = await outcomeAfter((directory) => {
      copyFileSync(join(older, "superblock"), join(directory, "superblock"));
    });
    expect(outcome).toBe("refused");
  });
});

describe("Opening a data directory", () => {
  it("rewrites a corrupt or missing identity file from the superblock", async () => {
    const damages = await tally([
      (directory) => rmSync(join(directory, "identity.json")),
      (directory) => flipByte(join(directory, "identity.json"), 0),
    ]);
    expect(damages).toEqual(new Map([["voter", 2]]));
  });

  it("accepts an older copy, which only peers can detect by its boot count", async () => {
    const older = copyOf(subject.directory);
    const newer = await open(subject.directory);
    const shown = newer.bootCount;
    await newer.close();
    const store = await open(older);
    expect(store.bootCount).toBeLessThanOrEqual(shown);
    await store.close();
  });

  it("creates a new incarnation if the directory was wiped", async () => {
    const directory = copyOf(subject.directory);
    for (const path of filesEnding(directory, "")) rmSync(path, { recursive: true });
    const store = await open(directory);
    expect(store.lifecycle).toEqual({ kind: "uninitialized", promisedTo: undefined });
    expect(store.identity.incarnation).not.toBe(subject.incarnation);
    await store.close();
  });

  it("rejects another node's directory without changing it", async () => {
    const before = fingerprint(subject.directory);
    const wrong = openDirectory(subject.directory, { nodeId: nodeB, random: countingRandom() });
    await expect(wrong).rejects.toMatchObject({ code: "WRONG_DIRECTORY" });
    await expect(wrong).rejects.toThrow(/node "a".*node "b"/);
    expect(fingerprint(subject.directory)).toBe(before);
  });

  it("rejects a new directory directly inside or above a node's directory", async () => {
    const parent = temporaryDirectory();
    await (await open(join(parent, "a"))).close();
    for (const path of [parent, join(parent, "a", "a")]) {
      await expect(open(path)).rejects.toThrow(`but ${join(parent, "a")} is the data directory of a node`);
    }
    await (await open(join(parent, "b"))).close();
  });

  it.each([".", "snapshots"])("rejects a new directory that has a backup in %j", async (folder) => {
    const directory = temporaryDirectory();
    mkdirSync(join(directory, folder), { recursive: true });
    writeFileSync(join(directory, folder, "dump.rdb"), "quorate snapshot and its content");
    await expect(open(directory)).rejects.toThrow(/dump\.rdb is a backup.*quorate snapshot restore/);
  });

  it("refuses a directory of which only the identity file is left", async () => {
    const removeData = (directory: string): void => {
      for (const name of ["log", "superblock"]) rmSync(join(directory, name), { recursive: true });
    };
    expect(await outcomeAfter(removeData)).toBe("refused");
  });

  it("deletes neither the snapshots of a lost log nor a backup among them", async () => {
    const directory = copyOf(subject.directory);
    const snapshots = join(directory, "snapshots");
    mkdirSync(snapshots);
    writeFileSync(join(snapshots, "backup.snapshot"), "");
    expect(await outcomeOf(directory)).toBe("voter");
    writeFileSync(join(snapshots, "0000000000000020-1-00000000.snapshot"), "");
    for (const name of ["log", "superblock", "identity.json"]) {
      rmSync(join(directory, name), { recursive: true });
    }
    expect(await outcomeOf(directory)).toBe("refused");
    expect(readdirSync(snapshots)).toHaveLength(2);
  });

  it("rejects a newer format without changing the directory", async () => {
    const directory = copyOf(subject.directory);
    const path = join(directory, "identity.json");
    writeFileSync(path, readFileSync(path, "utf8").replace('"format": 1', '"format": 2'));
    const before = fingerprint(directory);
    await expect(open(directory)).rejects.toMatchObject({
      code: "UNSUPPORTED_VERSION",
      message: expect.stringMatching(/format 2\b.*format 1\b/),
    });
    expect(fingerprint(directory)).toBe(before);
  });

  it.each([
    [22, "UNSUPPORTED_VERSION", /format 22; this version reads up to format 21/],
    [20, "WRONG_DIRECTORY", /A build before 0.1.0 wrote this data directory/],
    [18, "WRONG_DIRECTORY", /written by an early build/],
    [1, "WRONG_DIRECTORY", /written by an early build/],
  ])("rejects a superblock with format %i before it opens the database", async (format, code, message) => {
    const directory = copyOf(subject.directory);
    const path = join(directory, "superblock");
    const superblock = readFileSync(path);
    for (const copy of [0, 2_048, 4_096, 6_144]) {
      const length = superblock.readUInt32BE(copy + 4);
      const json = superblock.subarray(copy + 8, copy + 8 + length);
      const changed = json.toString("utf8").replace('"format":21', `"format":${format}`);
      superblock.set(encodeChecked([Buffer.from(changed)]), copy);
    }
    writeFileSync(path, superblock);
    const before = fingerprint(directory);
    await expect(open(directory)).rejects.toMatchObject({ code });
    await expect(open(directory)).rejects.toThrow(message);
    expect(fingerprint(directory)).toBe(before);
  });

  it("rejects a database and a superblock from different directories", async () => {
    const other = await makeSubject(temporaryDirectory(), 99);
    const directory = copyOf(subject.directory);
    copyFileSync(join(other.directory, "superblock"), join(directory, "superblock"));
    await expect(open(directory)).rejects.toMatchObject({ code: "DATA_LOST" });
  });
});

describe("An interrupted directory creation", () => {
  it("can be interrupted again while it removes the files of the first attempt", async () => {
    const directory = temporaryDirectory();
    writeFileSync(join(directory, "superblock.1.tmp"), "");
    const random = { uint32: () => expect.fail("The start is interrupted.") };
    await expect(openDirectory(directory, { nodeId: nodeA, random })).rejects.toThrow("interrupted");
    await (await open(directory)).close();
  });

  it("is completed or restarted after any step", async () => {
    const whole = temporaryDirectory();
    const store = await open(whole);
    await store.close();
    const leftovers: readonly (readonly string[])[] = [[], ["superblock"]];
    for (const names of leftovers) {
      const directory = temporaryDirectory();
      for (const name of names) copyFileSync(join(whole, name), join(directory, name));
      if (names.includes("superblock")) rewindSuperblock(join(directory, "superblock"));
      const again = await open(directory);
      expect(again.lifecycle).toEqual({ kind: "uninitialized", promisedTo: undefined });
      expect(again.bootCount).toBe(1);
      await again.close();
    }
  });
});

function damageWholeSlot(path: string, slot: number): void {
  flipByte(path, slot * 4096 + 60);
  flipByte(path, slot * 4096 + 2048 + 60);
}

/** Restores the initial superblock. Both slots started equal, and slot 0 is still unchanged. */
function rewindSuperblock(path: string): void {
  const content = readFileSync(path);
  content.copyWithin(4096, 0, 4096);
  writeFileSync(path, content);
}
