/** A data directory on a real host: opened twice, deleted while open, short of resources, and replaced in place. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import nodeFs, {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { Worker } from "node:worker_threads";
import { systemRandom } from "@quorate/base";
import { fileTermStore } from "@quorate/client/fencing";
import type { LogStore } from "@quorate/raft";
import { inspectDirectory, inspectSnapshotFile, openDirectory } from "@quorate/storage";
import { archivePath, replaceDirectory, writeDurably } from "@quorate/storage/internal";
import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { DiskSnapshotFiles } from "../../packages/storage/src/directory/files.ts";
import { copyOf, filesEnding, temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { bootstrapRecordOf, entry, nodeA, persist } from "./builders.ts";

/** Runs before each intercepted call of `node:fs/promises`. */
const beforeCall = vi.hoisted(() => vi.fn<(call: string, path: unknown) => unknown>());

vi.mock("node:fs/promises", async (original) => {
  const fs = await original<typeof import("node:fs/promises")>();
  const intercept = (target: object, calls: readonly string[]): object =>
    Object.fromEntries(
      calls.map((call) => {
        const real = Reflect.get(target, call).bind(target);
        const intercepted = async (...args: unknown[]): Promise<unknown> => {
          await beforeCall(call, args[0]);
          return real(...args);
        };
        return [call, intercepted];
      }),
    );
  return { ...fs, ...intercept(fs, ["open", "readFile", "readdir", "writeFile", "rename", "rmdir", "link"]) };
});

const { fsync } = nodeFs;
vi.spyOn(nodeFs, "fsync").mockImplementation((fd, done) => {
  (async () => beforeCall("sync", undefined))().then(() => fsync(fd, done), done);
});

afterEach(() => {
  beforeCall.mockReset();
  vi.useRealTimers();
});

function failIf(code: string, condition: (call: string, path: unknown) => boolean): void {
  beforeCall.mockImplementation((syscall, path) => {
    if (condition(syscall, path)) throw Object.assign(new Error(code), { code, syscall });
  });
}

function open(directory: string): Promise<LogStore> {
  return openDirectory(directory, { nodeId: nodeA, random: systemRandom() });
}

async function create(directory: string, term = 1): Promise<LogStore> {
  const store = await open(directory);
  onTestFinished(() => store.close());
  await store.initialize(bootstrapRecordOf(store.identity));
  await store.write(persist({ term, entries: [entry(1, term)] }));
  return store;
}

/** The URL of a compiled package as a string literal, for scripts in other threads and processes. */
function compiled(path: string): string {
  return JSON.stringify(new URL(`../../packages/${path}.js`, import.meta.url));
}

function openingScript(directory: string): string {
  return `Promise.all([import(${compiled("storage/dist/index")}), import(${compiled("base/dist/index")})])
    .then(([storage, base]) => storage.openDirectory(${JSON.stringify(directory)}, { nodeId: "a", random: base.systemRandom() }))
    .then((store) => { globalThis.store = store; return "opened"; }, (error) => error.code)`;
}

async function openInWorker(directory: string): Promise<{ worker: Worker; result: unknown }> {
  const report = `(result) => require("node:worker_threads").parentPort.on("message", () => {}).postMessage(result)`;
  const worker = new Worker(`${openingScript(directory)}.then(${report})`, { eval: true, execArgv: [] });
  onTestFinished(async () => void (await worker.terminate()));
  return { worker, result: (await once(worker, "message"))[0] };
}

async function runScript(script: string): Promise<string> {
  const args = [
    "-c",
    'ulimit -n 200; exec "$@"',
    "sh",
    process.execPath,
    "--input-type=module",
    "-e",
    script,
  ];
  return (await promisify(execFile)("sh", args)).stdout.trim();
}

describe("the directory lock", () => {
  it("still excludes other processes after this process was refused or read the lock file", async () => {
    const directory = temporaryDirectory();
    const alias = join(temporaryDirectory(), "alias");
    symlinkSync(directory, alias);
    await create(directory);
    await expect(open(alias)).rejects.toThrow(/This process already has/);
    expect((await openInWorker(directory)).result).toBe("IN_USE");
    for (const folder of ["log", ".quorate-lock"]) readFileSync(join(directory, folder, "LOCK"));
    expect(await runScript(`${openingScript(directory)}.then(console.log)`)).toBe("IN_USE");
    expect((await inspectDirectory(alias)).pid).toBe(process.pid);
  });

  it("is released when the worker thread that holds it is terminated", async () => {
    const directory = temporaryDirectory();
    const { worker, result } = await openInWorker(directory);
    expect(result).toBe("opened");
    await expect(open(directory)).rejects.toMatchObject({ code: "IN_USE" });
    await worker.terminate();
    await create(directory);
  });

  it("excludes other network namespaces from before a repair reads the files until they are replaced", async () => {
    const directory = temporaryDirectory();
    await (await create(directory)).close();
    rmSync(join(directory, "log", "CURRENT"));
    // Such a process does not see the first lock.
    const probe = `import(${compiled("storage/dist/directory/lock")})
      .then((lock) => lock.lockAcrossNamespaces(${JSON.stringify({ directory, lock: join(directory, "lock") })}))
      .then(() => "locked", (error) => error.code).then(console.log)`;
    const results: string[] = [];
    beforeCall.mockImplementation(async (call, path) => {
      if (call === "rmdir" || (results.length === 0 && path === join(directory, "log", "CURRENT"))) {
        results.push(await runScript(probe));
      }
    });
    await (await open(directory)).close();
    expect([...results, await runScript(probe)]).toEqual(["IN_USE", "IN_USE", "locked"]);
  });

  it("is taken although its database is corrupt", async () => {
    const directory = temporaryDirectory();
    await (await create(directory)).close();
    writeFileSync(join(directory, ".quorate-lock", "CURRENT"), "damaged");
    await (await open(directory)).close();
  });

  it("is released if opening fails", async () => {
    const directory = temporaryDirectory();
    failIf("ENOSPC", (call) => call === "writeFile");
    await expect(open(directory)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    beforeCall.mockReset();
    await create(directory);
  });

  it("is kept if close() times out while a write is in flight", async () => {
    const directory = temporaryDirectory();
    const store = await create(directory);
    const disk = new EventTarget();
    const responds = once(disk, "responds");
    const { write } = nodeFs;
    using _ = vi
      .spyOn(nodeFs, "write")
      .mockImplementation((...args) => void responds.then(() => write(...args)));
    const writing = store.write(persist({ term: 2 }));
    vi.useFakeTimers({ toFake: ["setTimeout"] });
    const closing = store.close();
    vi.runAllTimers().useRealTimers();
    await expect(closing).rejects.toThrow(/Timed out after 10000 ms closing/);
    await expect(open(directory)).rejects.toMatchObject({ code: "IN_USE" });
    disk.dispatchEvent(new Event("responds"));
    await writing;
  });
});

type Damage = [string, (directory: string) => void];
const damageToJournal: Damage[] = [
  ["the directory is deleted", (directory) => rmSync(directory, { recursive: true })],
  ["the journal is truncated", (directory) => truncateSync(join(directory, "superblock"), 8_192)],
  [
    "the directory is replaced by a copy",
    (directory) => {
      renameSync(directory, `${directory}.old`);
      cpSync(`${directory}.old`, directory, { recursive: true });
    },
  ],
];
const damageToDatabase: Damage[] = [
  ["the database is deleted", (directory) => rmSync(join(directory, "log"), { recursive: true })],
  ["the *.log file is deleted", (directory) => rmSync(filesEnding(join(directory, "log"), ".log")[0]!)],
];
const smallAppend = persist({ term: 1, entries: [entry(2, 1)] });

describe.each<[string, Damage[], (store: LogStore) => Promise<unknown>]>([
  ["write", [...damageToJournal, ...damageToDatabase], (store) => store.write(persist({ term: 2 }))],
  ["small append", damageToJournal, (store) => store.write(smallAppend)],
  ["checkpoint", damageToDatabase, (store) => store.write(smallAppend).then(() => store.checkpoint())],
])("the next %s fails", (_kind, damages, write) => {
  it.each(damages)("if %s", async (_, damage) => {
    const directory = join(temporaryDirectory(), "a");
    const store = await create(directory);
    damage(directory);
    await expect(write(store)).rejects.toMatchObject({
      code: "STORAGE_FAILED",
      message: expect.stringMatching(/was (deleted, moved or replaced|truncated) while/),
    });
  });
});

it("inspects a running node that makes many checkpoints during each copy", async () => {
  const directory = temporaryDirectory();
  const store = await create(directory);
  let index = 1;
  let isWriting = false;
  beforeCall.mockImplementation(async (_, path) => {
    if (isWriting || path !== join(directory, "log")) return;
    isWriting = true;
    for (let count = 0; count < 4; count += 1) {
      await store.write(persist({ term: 1, entries: [entry(++index, 1)] }));
      await store.checkpoint();
    }
    isWriting = false;
  });
  expect(await inspectDirectory(directory)).toMatchObject({ startupOutcome: "voter" });
  expect(index).toBeGreaterThan(4);
});

describe("file system errors", () => {
  it("are retried if they are transient", async () => {
    let calls = 0;
    failIf("EMFILE", (call) => call !== "sync" && calls++ % 2 === 0);
    await create(temporaryDirectory());
    expect(calls).toBeGreaterThan(10);
  });

  it("are retried if LevelDB has no descriptor for its next file", async () => {
    const script = `
      import { closeSync, openSync } from "node:fs";
      import { openLevelBatchStore } from ${compiled("storage/dist/directory/levelBatchStore")};
      const store = await openLevelBatchStore(${JSON.stringify(temporaryDirectory())});
      const put = (bytes) => store.write([{ kind: "put", key: Buffer.from("k"), value: Buffer.alloc(bytes) }]);
      await put(5_000_000);
      const taken = [];
      try { for (;;) taken.push(openSync("/dev/null")); } catch {}
      setTimeout(() => taken.forEach((fd) => closeSync(fd)), 250);
      await put(7);
      console.log(String((await store.get(Buffer.from("k"))).length));`;
    expect(await runScript(script)).toBe("7");
  });

  it("are never retried for a sync", async () => {
    let syncs = 0;
    failIf("EAGAIN", (call) => call === "sync" && syncs++ === 0);
    await expect(writeDurably(join(temporaryDirectory(), "file"), Buffer.of(1))).rejects.toThrow("EAGAIN");
    expect(syncs).toBe(1);
  });

  it("do not prevent a start on a volume without hard links", async () => {
    failIf("EPERM", (call) => call === "link");
    const directory = temporaryDirectory();
    await (await create(directory)).close();
    await (await open(directory)).close();
    await replaceDirectory(directory, { archiveId: "x" }, async (staging) => (await create(staging)).close());
  });

  it("of unrelated files do not affect reading a backup", async () => {
    const directory = temporaryDirectory();
    symlinkSync("loop", join(directory, "loop"));
    writeFileSync(join(directory, "backup"), "");
    await expect(inspectSnapshotFile(join(directory, "backup"))).rejects.toThrow(/is not a snapshot/);
  });
});

it("creates files and directories that only their owner can access", async () => {
  const mask = process.umask(0);
  onTestFinished(() => void process.umask(mask));
  const root = temporaryDirectory();
  await create(join(root, "parent", "a"));
  const files = new DiskSnapshotFiles(join(root, "backups"));
  await files.create("backup");
  await files.close();
  await fileTermStore(join(root, "term")).write(1);
  // The files of LevelDB are protected by their directory.
  const paths = readdirSync(root, { recursive: true, encoding: "utf8" }).filter(
    (path) => !/\/(log|\.quorate-lock)\//.test(path),
  );
  expect(paths).toHaveLength(11);
  expect(paths.filter((path) => statSync(join(root, path)).mode & 0o077)).toEqual([]);
});

describe("replacing the data in a directory", () => {
  const build = async (staging: string): Promise<void> => (await create(staging, 2)).close();

  it("leaves the old or the new data after a crash at any step, and never loses the old data", async () => {
    const parent = temporaryDirectory();
    const directory = join(parent, "volume");
    mkdirSync(join(directory, "lost+found"), { recursive: true });
    await (await create(directory)).close();
    const { ino } = statSync(directory);
    const crashes: string[] = [];
    await replaceDirectory(directory, { archiveId: "x" }, async (staging) => {
      await build(staging);
      beforeCall.mockImplementation(
        (call) => ["rename", "rmdir"].includes(call) && crashes.push(copyOf(directory)),
      );
    });
    beforeCall.mockReset();
    expect([statSync(directory).ino, readdirSync(parent)]).toEqual([ino, ["volume"]]);
    expect(crashes.length).toBeGreaterThan(10);
    const [uncommitted = "", ...committed] = crashes;
    await (await open(uncommitted)).close();
    expect(await inspectDirectory(uncommitted)).toMatchObject({ term: 1, startupOutcome: "voter" });
    for (const copy of committed) {
      await expect(inspectDirectory(copy)).rejects.toThrow(/Start the node to complete it/);
      await (await open(copy)).close();
      expect(readdirSync(copy)).toEqual(readdirSync(directory));
      expect(await inspectDirectory(copy)).toMatchObject({ term: 2, startupOutcome: "voter" });
      expect(await inspectDirectory(archivePath(copy, "x"))).toMatchObject({
        term: 1,
        startupOutcome: "voter",
      });
    }
  });

  it("does not let a node start after a failed restore, and lets the restore run again", async () => {
    const directory = temporaryDirectory();
    mkdirSync(join(directory, "lost+found"));
    const failing = (staging: string): Promise<void> =>
      build(staging).then(() => Promise.reject(new Error("full")));
    await expect(replaceDirectory(directory, {}, failing)).rejects.toThrow("full");
    await expect(open(directory)).rejects.toThrow(/did not finish/);
    await replaceDirectory(directory, {}, build);
    expect(await inspectDirectory(directory)).toMatchObject({ term: 2 });
    expect(readdirSync(directory)).toContain("lost+found");
    await expect(replaceDirectory(directory, {}, build)).rejects.toThrow(/is not empty/);
  });
});
