/**
 * Damages each block of each file of a single node in turn. The node must start with every key, or refuse without
 * changing anything. `doctor` must predict which, and the command that the node advises must work.
 */
import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join as joinPath } from "node:path";
import { join, type NodeCluster } from "@quorate/node";
import { readDirectoryStore, saveDirectory } from "@quorate/node/restore";
import { inspectDirectory } from "@quorate/storage";
import { freePortBlock } from "quorate/internal/freePorts";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { quorate } from "../../harness/real/nodeProcess.ts";
import { copyOf, fingerprint, temporaryDirectory } from "../../harness/temporaryDirectory.ts";

const blockBytes = 4_096;
const keyCount = 60;
const address = `ws://127.0.0.1:${await freePortBlock(1)}`;

function start(dataDir: string, everyEntries = 10_000): Promise<NodeCluster> {
  const snapshots = { everyEntries, trailingEntries: 0 };
  return join({
    id: "a",
    peers: { a: address },
    dataDir,
    snapshots,
    isolation: "inline",
    failureDetector: "ttl",
  });
}

const valueAt = (at: number): string => `${at} `.repeat(200);

/** Returns a crashed directory, whose keys are in a table, a write-ahead log and the journal. */
async function crashedDirectory(everyEntries?: number): Promise<string> {
  const directory = temporaryDirectory();
  let cluster = await start(directory, everyEntries);
  for (let at = 0; at < keyCount; at += 1) {
    if (at === 45 || at === 56) cluster = await cluster.close().then(() => start(directory));
    await cluster.kv.put(`key/${String(at).padStart(2, "0")}`, valueAt(at));
  }
  const crashed = copyOf(directory);
  await cluster.close();
  return crashed;
}

/** Returns how many keys the node has. They must be the first ones, with their values. */
async function countKeys(cluster: NodeCluster): Promise<number> {
  const { entries } = await cluster.kv.list({ prefix: "key/" }).finally(() => cluster.close());
  expect(entries.map(({ value }) => value)).toEqual(entries.map((_, at) => valueAt(at)));
  return entries.length;
}

/** Only one directory needs the 250 equal slots of an unused journal. */
function blocksOf(directory: string, skipsRepeats: boolean): readonly { name: string; offset: number }[] {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" }).sort();
  return names.flatMap((name) => {
    if (!statSync(joinPath(directory, name)).isFile()) return [];
    const content = readFileSync(joinPath(directory, name));
    const blockAt = (offset: number): Buffer => content.subarray(offset, offset + blockBytes);
    return Array.from({ length: Math.ceil(content.length / blockBytes) }, (_, at) => at * blockBytes)
      .filter(
        (offset) =>
          !skipsRepeats ||
          offset < 2 * blockBytes ||
          !blockAt(offset).equals(blockAt(offset - 2 * blockBytes)),
      )
      .map((offset) => ({ name, offset }));
  });
}

function zero(path: string, offset: number): void {
  const content = readFileSync(path);
  writeFileSync(path, content.fill(0, offset, Math.min(offset + blockBytes, content.length)));
}

function dataOf(directory: string): string {
  return fingerprint(directory).replace(/^\S*\/\.quorate-lock\/.*\n/gm, "");
}

type Outcome = "started" | "rebuilt whole" | "rebuilt in part" | "restored";

async function recover(directory: string, backup: string): Promise<Outcome> {
  const before = dataOf(directory);
  const { startupOutcome } = await inspectDirectory(directory);
  const result = await start(directory).catch((error: Error) => error);
  if ("kv" in result) {
    expect([startupOutcome, await countKeys(result)]).toEqual(["voter", keyCount]);
    return "started";
  }
  expect([startupOutcome, result]).toEqual(["refused", expect.objectContaining({ code: "DATA_LOST" })]);
  expect(dataOf(directory) === before, "a refusal changes nothing").toBe(true);
  const advised = /`quorate (rebuild \S+)`/.exec(result.message)?.[1];
  if (advised === undefined) {
    expect(result.message).toContain("restore a backup into an empty directory");
    rmSync(directory, { recursive: true });
    await quorate("snapshot", "restore", backup, "--data-dir", directory, "--id", "a", "--listen", address);
    expect(await countKeys(await start(directory))).toBe(keyCount);
    return "restored";
  }
  const { stderr: risks } = await quorate(...advised.split(" "));
  const confirmed = /run: quorate (.*)/.exec(risks)?.[1]?.replace("ADDRESS", address) ?? risks;
  expect(await quorate(...confirmed.split(" "))).toMatchObject({ code: 0 });
  if ((await countKeys(await start(directory))) === keyCount) return "rebuilt whole";
  expect(risks).toMatch(/the entries after \d+ were lost/);
  return "rebuilt in part";
}

async function zeroEachBlock(original: string, skipsRepeats: boolean): Promise<readonly Outcome[]> {
  const directory = joinPath(temporaryDirectory(), "a");
  const backup = joinPath(temporaryDirectory(), "backup");
  await saveDirectory(original, backup);
  const counts = new Map<Outcome, number>();
  for (const { name, offset } of blocksOf(original, skipsRepeats)) {
    rmSync(directory, { recursive: true, force: true });
    cpSync(original, directory, { recursive: true });
    zero(joinPath(directory, name), offset);
    const outcome = await recover(directory, backup).catch((cause: unknown) => {
      throw new Error(`With zeros at ${offset} in ${name}`, { cause });
    });
    counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
  }
  console.log(counts);
  return [...counts.keys()].sort();
}

describe("A zeroed block loses nothing in silence", { timeout: 900_000 }, () => {
  it("in a directory without a snapshot", async () => {
    const outcomes = await zeroEachBlock(await crashedDirectory(), false);
    expect(outcomes).toEqual(["rebuilt in part", "rebuilt whole", "restored", "started"]);
  });

  it("in a directory with two snapshots", async () => {
    const directory = await crashedDirectory(20);
    expect((await inspectDirectory(directory)).snapshots).toHaveLength(2);
    expect(await zeroEachBlock(directory, true)).toEqual(["rebuilt in part", "rebuilt whole", "started"]);
  });

  it("in a rebuilt directory, which has only one snapshot", async () => {
    const directory = await crashedDirectory();
    const { stdout } = await quorate("rebuild", directory, "--confirm", "a", "--json");
    rmSync(JSON.parse(stdout).from.directory, { recursive: true });
    expect(await zeroEachBlock(directory, true)).toEqual(["rebuilt whole", "restored", "started"]);
  });
});

/** Fails the reads that touch a block, at most `times` times. */
async function makeUnreadable(path: string, offset: number, times = Infinity): Promise<void> {
  const handle = await open(path);
  await handle.close();
  const prototype = Object.getPrototypeOf(handle);
  const { ino } = statSync(path);
  vi.restoreAllMocks();
  const { read } = prototype;
  let failures = 0;
  vi.spyOn(prototype, "read").mockImplementation(async function (this: typeof handle, ...args: unknown[]) {
    const [, , length, position] = args as [unknown, number, number, number];
    const isHit =
      position < offset + blockBytes && position + length > offset && (await this.stat()).ino === ino;
    if (isHit && failures++ < times) {
      throw Object.assign(new Error("EIO: i/o error, read"), { code: "EIO", syscall: "read" });
    }
    return read.apply(this, args);
  });
  onTestFinished(() => void vi.restoreAllMocks());
}

describe("The offline tools", { timeout: 900_000 }, () => {
  it("read a block that stays unreadable as they read a zeroed one, and name its file", async () => {
    const directory = await crashedDirectory(20);
    const lastEntry = (path: string) => readDirectoryStore(path).then(({ lastIncluded }) => lastIncluded);
    // The tools do not read .gitignore, LevelDB's LOG or the lock's database. A few journal slots stand for all.
    const blocks = blocksOf(directory, true).filter(
      ({ name, offset }) =>
        !/LOG|quorate-lock|gitignore/.test(name) && (name !== "superblock" || offset < 6 * blockBytes),
    );
    for (const { name, offset } of blocks) {
      const zeroed = copyOf(directory);
      zero(joinPath(zeroed, name), offset);
      await makeUnreadable(joinPath(directory, name), offset);
      expect(await lastEntry(directory), `${name} at ${offset}`).toEqual(await lastEntry(zeroed));
      const { findings, startupOutcome, verdict } = await inspectDirectory(directory);
      expect(findings).toContain(`A block of ${joinPath(directory, name)} cannot be read.`);
      // A start reads neither the lock file nor the content of the older snapshot.
      if (name !== "lock" && !name.startsWith("snapshots")) {
        expect([startupOutcome, verdict]).toEqual(["refused", expect.stringContaining("quorate rebuild")]);
      }
    }
  });

  it("back up a directory whose journal has an unreadable slot", async () => {
    const directory = await crashedDirectory();
    await makeUnreadable(joinPath(directory, "superblock"), 2 * blockBytes);
    const summary = await saveDirectory(directory, joinPath(temporaryDirectory(), "backup"));
    expect(summary.pairs).toBe(keyCount);
  });

  it("do not count a passing read error as corruption", async () => {
    const directory = await crashedDirectory();
    await makeUnreadable(joinPath(directory, "superblock"), 0, 2);
    expect((await inspectDirectory(directory)).startupOutcome).toBe("voter");
  });
});
