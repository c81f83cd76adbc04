/**
 * Fails each system call that a start makes on its directory, including LevelDB's, one at a time. The next start must
 * then have all acknowledged data.
 */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { systemRandom } from "@quorate/base";
import { asIndex, type LogStore } from "@quorate/raft";
import { openDirectory } from "@quorate/storage";
import { describe, expect, it, onTestFinished } from "vitest";
import { missingRequirement } from "../harness/real/requirements.ts";
import { isNightly } from "../harness/settings.ts";
import { copyOf, filesEnding, flipByte, temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { bootstrapRecordOf, entry, nodeA, persist, textOf } from "./builders.ts";
import { at, contentOf, entriesOf, restoredOf, snapshotOf } from "./snapshotDisk.ts";

const program = fileURLToPath(new URL("startProcess.mjs", import.meta.url));

const open = (directory: string): Promise<LogStore> =>
  openDirectory(directory, { nodeId: nodeA, random: systemRandom() });

/** Runs starts in a child process. strace attaches for each start, because a new process would take much longer. */
class TracedStart {
  readonly directory: string;
  readonly #trace: string;
  readonly #original: string | undefined;
  #paths: readonly string[] = [];
  #child:
    | { readonly process: ChildProcessWithoutNullStreams; readonly lines: AsyncIterator<string> }
    | undefined;

  constructor(original: string | undefined) {
    const root = realpathSync(temporaryDirectory());
    this.directory = join(root, "data");
    this.#trace = join(root, "trace");
    this.#original = original;
    onTestFinished(() => void this.#child?.process.kill("SIGKILL"));
  }

  /** Restores the directory. Also replaces a child that was killed. */
  async reset(): Promise<void> {
    if (this.#child === undefined) {
      const env = { ...process.env, UV_THREADPOOL_SIZE: "1", UV_USE_IO_URING: "0" };
      const child = spawn(process.execPath, [program, this.directory], { env });
      this.#child = {
        process: child,
        lines: createInterface({ input: child.stdout })[Symbol.asyncIterator](),
      };
      // The first start loads LevelDB.
      await this.#start();
    }
    rmSync(this.directory, { recursive: true, force: true });
    if (this.#original !== undefined) cpSync(this.#original, this.directory, { recursive: true });
  }

  /** Returns the most calls of each name that one thread makes on the directory, because strace counts per thread. */
  async survey(): Promise<ReadonlyMap<string, number>> {
    await this.reset();
    const { lines } = await this.#traced(["-e", "trace=%file,%desc"]);
    const own = lines.filter((line) => line.includes(this.directory));
    this.#paths = [...new Set(own.join().match(new RegExp(`${this.directory}[^">]*`, "g")))];
    const byThread = new Map<string, number>();
    const counts = new Map<string, number>();
    for (const [call = "", name = ""] of own.map((line) => /^\d+ +(\w+)\(/.exec(line) ?? [])) {
      byThread.set(call, (byThread.get(call) ?? 0) + 1);
      if (name !== "") counts.set(name, Math.max(counts.get(name) ?? 0, byThread.get(call)!));
    }
    return counts;
  }

  /** Returns the child's results, and the call that failed, if the start reached it. */
  async inject(
    call: string,
    nth: number,
    fault: string,
  ): Promise<{ results: string[]; failed: string | undefined }> {
    const filter = this.#paths.flatMap((path) => ["-P", path]);
    const injection = ["-e", `trace=${call}`, "-e", `inject=${call}:${fault}:when=${nth}`];
    const { results, lines } = await this.#traced([...filter, ...injection]);
    return { results, failed: lines.find((line) => /INJECTED|killed by/.test(line)) };
  }

  get isKilled(): boolean {
    return this.#child === undefined;
  }

  async #traced(options: readonly string[]): Promise<{ results: string[]; lines: readonly string[] }> {
    const strace = spawn("strace", [
      "-f",
      "-y",
      "-o",
      this.#trace,
      ...options,
      "-p",
      `${this.#child?.process.pid}`,
    ]);
    const ended = once(strace, "close");
    for await (const line of createInterface({ input: strace.stderr })) if (line.includes("attached")) break;
    strace.stderr.resume();
    const results = await this.#start();
    strace.kill();
    await ended;
    return { results, lines: readFileSync(this.#trace, "utf8").split("\n") };
  }

  async #start(): Promise<string[]> {
    const { process: child, lines } = this.#child!;
    child.stdin.write("\n");
    const { done, value } = await lines.next();
    if (!done) return JSON.parse(value);
    if (child.signalCode === null && child.exitCode === null) await once(child, "exit");
    this.#child = undefined;
    return [`ended by ${child.signalCode}`];
  }
}

/** A kill before a call that changes nothing is the same as one before the next call. */
function faultsOf(call: string): readonly string[] {
  const kills = isNightly && /open|write|rename|link|mkdir|rmdir/.test(call) ? ["signal=KILL"] : [];
  return ["error=EIO", ...(call.startsWith("open") ? ["error=EMFILE"] : []), ...kills];
}

/** Runs each faulty start up to `times` in a row, and then `verify`. Returns the calls that were failed. */
async function failEachCall(
  original: string | undefined,
  times: number,
  verify: (store: LogStore, results: readonly string[]) => void | Promise<void>,
): Promise<string> {
  const start = new TracedStart(original);
  const failures: string[] = [];
  for (const [call, count] of await start.survey()) {
    for (const fault of faultsOf(call)) {
      for (let nth = 1; nth <= count; nth += 1) {
        await start.reset();
        const results: string[] = [];
        for (let time = 0; time < times && !start.isKilled; time += 1) {
          const run = await start.inject(call, nth, fault);
          if (run.failed !== undefined && time === 0) failures.push(run.failed);
          results.push(...run.results);
        }
        try {
          for (const result of results) expectAllowed(result, fault, start.directory);
          const store = await open(start.directory);
          await (async () => verify(store, results))().finally(() => store.close());
        } catch (cause) {
          throw new Error(`After ${fault} at call ${nth} of ${call} (${failures.at(-1)}): ${results}`, {
            cause,
          });
        }
      }
    }
  }
  console.log(`${failures.length} calls were failed`);
  return failures.join("\n");
}

function expectAllowed(result: string, fault: string, directory: string): void {
  if (result.startsWith("ended")) expect([fault, result]).toEqual(["signal=KILL", "ended by SIGKILL"]);
  if (result.startsWith("failed")) {
    expect(result).toMatch(new RegExp(`^failed STORAGE_FAILED .*${directory}`));
  }
}

const lastIndex = 90;
const entries = Array.from({ length: lastIndex }, (_, at) => entry(at + 1, 1, `${at} `.repeat(600)));

/** A crashed directory with a snapshot, a table, a write-ahead log of several blocks, a journal and a leftover. */
async function crashedDirectory(): Promise<string> {
  const directory = temporaryDirectory();
  let store = await open(directory);
  await store.initialize(bootstrapRecordOf(store.identity));
  for (const one of entries) {
    await store.write(persist({ term: 1, entries: [one] }));
    if (one.index < lastIndex - 3) await store.checkpoint();
    if (one.index === 40) store = await store.close().then(() => open(directory));
  }
  await snapshotOf(store, at(10), "state");
  store.snapshots.dropOlder();
  await store.compact(asIndex(10));
  await store.write(persist({ term: 1, entries: [entry(lastIndex + 1, 1)] }));
  const crashed = copyOf(directory);
  await store.close();
  mkdirSync(join(crashed, ".staging"));
  writeFileSync(join(crashed, "snapshots", "writing.partial"), "unfinished");
  return crashed;
}

async function expectEverything(store: LogStore, results: readonly string[]): Promise<void> {
  expect(results.join("\n")).not.toMatch(new RegExp(`^(initialized|last (?!${lastIndex + 1}$))`, "m"));
  const { snapshot, recoveryTarget } = restoredOf(store);
  expect([await contentOf(store, snapshot!), recoveryTarget]).toEqual(["state", undefined]);
  const expected = [...entries.slice(10), entry(lastIndex + 1, 1)].map(textOf);
  expect((await entriesOf(store, 11, lastIndex + 1)).join() === expected.join()).toBe(true);
}

describe("A failed system call loses nothing", { timeout: 1_200_000 }, () => {
  const missing = missingRequirement(["strace"], true);

  it("in a first start, even twice in a row", async ({ skip }) => {
    if (missing !== undefined) skip(missing);
    const failed = await failEachCall(undefined, 2, ({ lifecycle }, results) => {
      if (results.includes("initialized")) expect(lifecycle.kind).toBe("initialized");
      else expect(lifecycle.kind).not.toBe("metadataLost");
    });
    expect(failed).toMatch(/write\(.*superblock\.1\.tmp/);
    expect(failed).toMatch(/rename.*CURRENT/);
  });

  it("in a recovery", async ({ skip }) => {
    if (missing !== undefined) skip(missing);
    const failed = await failEachCall(await crashedDirectory(), 1, expectEverything);
    // Only LevelDB calls read() and access() on these files.
    for (const call of [
      / read\(.*\d\.log>/,
      /access.*CURRENT/,
      /getdents/,
      /read64\(.*\.snapshot/,
      /\.log".*EMFILE/,
    ]) {
      expect(failed).toMatch(call);
    }
  });

  it("in the repair of a damaged database", async ({ skip }) => {
    if (missing !== undefined) skip(missing);
    const directory = await crashedDirectory();
    const [table = ""] = filesEnding(join(directory, "log"), ".ldb");
    flipByte(table, readFileSync(table).length - 1);
    expect(await failEachCall(directory, 1, expectEverything)).toMatch(/rename.*\.staged/);
  });
});
