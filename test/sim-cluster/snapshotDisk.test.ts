import type { QuorateError } from "@quorate/base";
import type { LogStore, NodeId, SnapshotFiles } from "@quorate/raft";
import { asIndex, asTerm } from "@quorate/raft";
import { openLog } from "@quorate/storage/internal";
import { describe, expect, it } from "vitest";
import { SimulatedDirectory } from "../../packages/sim-cluster/src/environment/disk/directory.ts";
import {
  type DiskPorts,
  healthyDisk,
  openDirectory,
} from "../../packages/sim-cluster/src/environment/disk/stores.ts";
import { World } from "../../packages/sim-cluster/src/environment/world.ts";
import { itWithSeeds } from "../harness/seeds.ts";
import { bootstrapRecordOf, entry, persist } from "../storage/builders.ts";
import { snapshotFilesSuite } from "../storage/conformance.ts";

class DiskUnderTest {
  readonly world: World;
  readonly directory: SimulatedDirectory;
  readonly diskProfile = healthyDisk(0.5);
  #starts = 0;

  constructor(seed: number) {
    this.world = new World(seed, { keptLines: 10 });
    this.directory = new SimulatedDirectory(this.world.random("directory"));
  }

  start(): { ports: DiskPorts; kill: () => void } {
    this.#starts += 1;
    const process = this.world.process(`start ${this.#starts}`);
    const { scheduler, trace } = this.world;
    const random = this.world.random(`disk ${this.#starts}`);
    const ports = openDirectory({ scheduler, trace, random }, process, this.directory, this.diskProfile);
    return { ports, kill: () => process.kill() };
  }

  /** Advances virtual time until `work` settles. */
  async until<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    const end = (): void => {
      isDone = true;
    };
    work.then(end, end);
    await this.world.run(this.world.scheduler.nowMs + 600_000, () => isDone);
    return work;
  }
}

/** Wraps the files so that each call advances virtual time until it completes. */
function timed(disk: DiskUnderTest, files: SnapshotFiles): SnapshotFiles {
  return {
    list: () => disk.until(files.list()),
    create: (name) => disk.until(files.create(name)),
    append: (name, bytes) => disk.until(files.append(name, bytes)),
    sync: (name) => disk.until(files.sync(name)),
    rename: (from, to) => disk.until(files.rename(from, to)),
    remove: (name) => disk.until(files.remove(name)),
    syncNames: () => disk.until(files.syncNames()),
    read: (name, offset, maxBytes) => disk.until(files.read(name, offset, maxBytes)),
    close: () => disk.until(files.close()),
  };
}

describe("Simulated snapshot files", () => {
  const suite = snapshotFilesSuite(async () => {
    const disk = new DiskUnderTest(1);
    const first = disk.start();
    const reopen = async (): Promise<SnapshotFiles> => {
      first.kill();
      return timed(disk, disk.start().ports.snapshots);
    };
    return { files: timed(disk, first.ports.snapshots), reopen };
  });
  for (const { name, run } of suite) it(name, run);
});

const node = "a" as NodeId;

function open(disk: DiskUnderTest): { log: Promise<LogStore>; kill: () => void } {
  const { ports, kill } = disk.start();
  const log = openLog({ ...ports, nodeId: node, random: disk.world.random("incarnation") });
  return { log, kill };
}

/** Writes entries, takes snapshots and compacts until the process is killed. Reports each acknowledged index. */
async function runWorkload(log: LogStore, onAcknowledged: (written: number) => void): Promise<void> {
  const configuration = { index: asIndex(0), configuration: bootstrapRecordOf(log.identity).configuration };
  if (log.lifecycle.kind !== "initialized") await log.initialize(bootstrapRecordOf(log.identity));
  const { lifecycle } = log;
  if (lifecycle.kind !== "initialized") throw new Error(lifecycle.kind);
  let last: number = lifecycle.restored.lastIndex;
  for (;;) {
    last += 1;
    await log.write(persist({ term: 1, entries: [entry(last, 1)] }));
    onAcknowledged(last);
    if (last % 3 !== 0) continue;
    const writer = await log.snapshots.write({ index: asIndex(last - 1), term: asTerm(1) }, configuration);
    for (let n = 1; n < last; n += 1) await writer.write(Buffer.from([n]));
    await writer.finish();
    const { compactableTo } = log.snapshots;
    if (compactableTo !== undefined) await log.compact(compactableTo);
  }
}

async function crashRepeatedly(seed: number): Promise<string> {
  const disk = new DiskUnderTest(seed);
  const random = disk.world.random("crashes");
  let acknowledged = 0;
  let trail = "";
  for (let start = 0; start < 12; start += 1) {
    const { log: opening, kill } = open(disk);
    const log = await disk.until(opening);
    const { lifecycle } = log;
    if (lifecycle.kind === "initialized") {
      const { snapshot, lastIndex, recoveryTarget } = lifecycle.restored;
      expect(recoveryTarget, `seed ${seed}, start ${start}`).toBeUndefined();
      expect(lastIndex).toBeGreaterThanOrEqual(acknowledged);
      if (snapshot !== undefined) {
        const content = await disk.until(log.snapshots.read(snapshot, 0, 1_000));
        expect([...content]).toEqual(Array.from({ length: snapshot.lastIncluded.index }, (_, n) => n + 1));
      }
      trail += `${snapshot?.lastIncluded.index ?? "-"}/${lastIndex} `;
    }
    const workload = runWorkload(log, (written) => {
      acknowledged = written;
    });
    workload.catch(() => {});
    await disk.world.run(disk.world.scheduler.nowMs + random.between(1, 40));
    kill();
  }
  return trail;
}

describe("A log with snapshots on a simulated disk", () => {
  const trails = new Set<string>();

  itWithSeeds(
    "recovers deterministically from random crashes with all acknowledged entries",
    { count: 40 },
    async (seed) => {
      const trail = await crashRepeatedly(seed);
      trails.add(trail);
      if (seed % 10 === 0) expect(await crashRepeatedly(seed)).toBe(trail);
    },
  );

  it("reaches different states", () => {
    // Two seeds can end at the same indexes by chance.
    expect(trails.size).toBeGreaterThan(35);
    expect([...trails].join()).toMatch(/[1-9]\d\/[1-9]\d/);
  });

  it("falls back to the older snapshot if the newest is corrupt, and sets a recovery target if both are", async () => {
    for (const [rotten, isRecovering] of [
      [1, false],
      [2, true],
    ] as const) {
      const disk = new DiskUnderTest(5);
      const { log: opening, kill } = open(disk);
      let acknowledged = 0;
      runWorkload(await disk.until(opening), (written) => {
        acknowledged = written;
      }).catch(() => {});
      await disk.world.run(60_000, () => acknowledged === 11);
      kill();
      const names = disk.directory.snapshots.list().map(({ name }) => name);
      const newestFirst = names
        .filter((name) => name.endsWith(".snapshot"))
        .sort()
        .reverse();
      for (const name of newestFirst.slice(0, rotten)) disk.directory.snapshots.rot(names.indexOf(name), 18);
      const log = await disk.until(open(disk).log);
      const { lifecycle } = log;
      if (lifecycle.kind !== "initialized") throw new Error(lifecycle.kind);
      expect(lifecycle.restored.recoveryTarget !== undefined).toBe(isRecovering);
      expect(lifecycle.restored.snapshot?.lastIncluded.index).toBe(isRecovering ? undefined : 5);
    }
  });

  it("stays writable after a snapshot fails on a full disk", async () => {
    const disk = new DiskUnderTest(6);
    const log = await disk.until(open(disk).log);
    await disk.until(log.initialize(bootstrapRecordOf(log.identity)));
    await disk.until(log.write(persist({ term: 1, entries: [entry(1, 1), entry(2, 1)] })));
    const configuration = { index: asIndex(0), configuration: bootstrapRecordOf(log.identity).configuration };
    const lastIncluded = { index: asIndex(1), term: asTerm(1) };
    disk.diskProfile.isFull = true;
    const error = await disk.until(
      log.snapshots.write(lastIncluded, configuration).then(
        () => undefined,
        (reason: QuorateError) => reason,
      ),
    );
    expect([error?.code, error?.message]).toEqual(["STORAGE_FAILED", expect.stringContaining("ENOSPC")]);
    disk.diskProfile.isFull = false;
    await disk.until(log.write(persist({ term: 1, entries: [entry(3, 1)] })));
    const writer = await disk.until(log.snapshots.write(lastIncluded, configuration));
    await disk.until(writer.finish());
    expect(log.snapshots.kept).toHaveLength(1);
  });
});
