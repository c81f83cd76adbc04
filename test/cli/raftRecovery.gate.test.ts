/** Backups, restores and rebuilds of the directories of quorate/raft. */
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { text } from "node:stream/consumers";
import { systemRandom } from "@quorate/base";
import type { NodeId } from "@quorate/raft";
import { openDirectory } from "@quorate/storage";
import { withDirectoryLog } from "@quorate/storage/internal";
import { join } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { type RaftNodeOptions, type StateMachine, startNode } from "quorate/raft";
import { beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { runRebuild } from "../../packages/cli/src/commands/maintenance.ts";
import { commandGroup } from "../harness/cliCommands.ts";
import { filesEnding, fingerprint, flipByte, temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { allowWarnings } from "../harness/warnings.ts";

const onlyForStores = "does not apply";

const runSnapshot = commandGroup("snapshot");

const patiently = { timeout: 30_000, interval: 10 };
const full = { tags: ["full"] };
const storeWords = /session|\blease|revision|autopilot|--seeds|\bkeys/i;
const freeAddress = async (): Promise<string> => `ws://127.0.0.1:${await freePortBlock(1)}`;
const opening = { nodeId: "a" as NodeId, random: systemRandom() };

/** Starts a node whose machine collects the first letter of each command, in a file inside the data directory. */
async function start(
  id: string,
  dataDir: string,
  peers: Record<string, string>,
  options: Pick<RaftNodeOptions<void>, "joins" | "signal"> = {},
) {
  const file = `${dataDir}/letters.json`;
  const read = (): { letters: string; position?: string } => JSON.parse(readFileSync(file, "utf8"));
  const write = (letters: string, position?: string) =>
    writeFileSync(file, JSON.stringify({ letters, position }));
  if (!existsSync(file)) write("");
  const restored = vi.fn(({ letters, position }) => write(letters, position));
  const machine: StateMachine<void> = {
    apply: ({ data, position }) => write(read().letters + data.toString("utf8", 0, 1), position),
    snapshot: () => JSON.stringify(read()).padEnd(1_500_000),
    restore: async (source) => restored(JSON.parse(await text(source))),
    lastApplied: () => read().position,
  };
  const node = await startNode({ id, dataDir, peers, machine, ...options });
  onTestFinished(() => node.close());
  const propose = async (letters: string): Promise<void> => {
    await expect.poll(() => node.status().role, patiently).toBe("leader");
    // The entries and the snapshot each need several reads.
    for (const letter of letters) await node.propose(Buffer.alloc(400_000, letter));
  };
  return { node, dataDir, peers, restored, propose, letters: () => read().letters };
}

type TestNode = Awaited<ReturnType<typeof start>>;

async function startAlone(hasSnapshot: boolean): Promise<TestNode> {
  const a = await start("a", temporaryDirectory(), { a: await freeAddress() });
  await a.propose("ab");
  if (hasSnapshot) await a.node.snapshot();
  await a.propose("cde");
  return a;
}

async function addTo({ node }: TestNode, address: string): Promise<TestNode> {
  const b = await start("b", temporaryDirectory(), { b: address }, { joins: node.status().clusterId });
  await node.changeMembers([{ kind: "add", member: { id: b.node.member, address }, promotes: true }]);
  await expect.poll(() => b.node.status().configuration?.voters, patiently).toHaveLength(2);
  return b;
}

async function outputOf(command: () => Promise<unknown>): Promise<string> {
  using write = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  using _progress = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  expect((await command()) ?? 0).toBe(0);
  const output = write.mock.calls.map(([chunk]) => chunk).join("");
  expect(output).not.toMatch(storeWords);
  return output;
}

const rebuild = (dataDir: string, more = {}) =>
  outputOf(() => runRebuild([dataDir], { confirm: "a", ...more }));
const save = (file: string, dataDir: string) =>
  outputOf(() => runSnapshot(["save", file], { "data-dir": dataDir }));
const restore = (file: string, dataDir: string, { peers }: TestNode, more = {}) =>
  outputOf(() => runSnapshot(["restore", file], { "data-dir": dataDir, id: "a", listen: peers.a!, ...more }));

// The machine in a restored directory is empty, while the log has commands.
beforeEach(() => allowWarnings(/reports no position/));

it.each([true, false])("rebuilds a survivor, and keeps its machine (snapshot: %s)", async (hasSnapshot) => {
  const old = await startAlone(hasSnapshot);
  const b = await freeAddress();
  await (await addTo(old, b)).node.close();
  await expect(rebuild(old.dataDir)).rejects.toMatchObject({ code: "IN_USE" });
  await old.node.close();
  const before = fingerprint(old.dataDir);
  const risks = await runRebuild([old.dataDir], {}).catch(String);
  expect(risks).toContain("whose members are a, b");
  expect(risks).not.toMatch(storeWords);
  await expect(rebuild(old.dataDir, { "skip-grace-period": true })).rejects.toThrow(onlyForStores);
  expect(fingerprint(old.dataDir) === before).toBe(true);

  expect(await rebuild(old.dataDir)).toContain("changeMembers()");
  const a = await start("a", old.dataDir, { ...old.peers, b });
  expect(a.node.status().configuration?.voters).toHaveLength(1);
  await a.propose("f");
  expect([a.letters(), a.restored.mock.calls]).toEqual(["abcdef", []]);
  await expect.poll((await addTo(a, b)).letters, patiently).toBe("abcdef");
});

it.each([true, false])("restores the backup of a running node (snapshot: %s)", async (hasSnapshot) => {
  const old = await startAlone(hasSnapshot);
  const dataDir = temporaryDirectory();
  const file = `${dataDir}/backup`;
  const saved = await save(file, old.dataDir);
  expect(saved).toContain(
    hasSnapshot ? "a snapshot at entry 3, 3 later commands" : "no snapshot, 5 commands",
  );
  expect(await outputOf(() => runSnapshot(["inspect", file], {}))).toBe(saved);
  await expect(runSnapshot(["save", `${file}2`], { endpoints: old.peers.a! })).rejects.toThrow(
    "--data-dir DIR",
  );
  await old.node.close();

  await expect(restore(file, old.dataDir, old)).rejects.toThrow("is not empty");
  await expect(restore(file, dataDir, old, { "min-revision": "1" })).rejects.toThrow(onlyForStores);
  expect(await restore(file, dataDir, old)).toContain("startNode()");
  const a = await start("a", dataDir, old.peers);
  await a.propose("f");
  await expect.poll((await addTo(a, await freeAddress())).letters, patiently).toBe("abcdef");
});

it("cancels a start that waits for a silent peer, and frees the directory and the port", async () => {
  const old = await startAlone(false);
  await old.node.close();
  const starting = new AbortController();
  const silent = createServer((socket) => {
    socket.on("error", () => {}).resume();
    starting.abort();
  });
  const port = await freePortBlock(1);
  await once(silent.listen(port, "127.0.0.1"), "listening");
  onTestFinished(() => void silent.close());
  const peers = { ...old.peers, b: `ws://127.0.0.1:${port}` };
  const started = start("a", old.dataDir, peers, { signal: starting.signal });
  await expect(started).rejects.toMatchObject({ code: "ABORTED" });
  const again = await start("a", old.dataDir, old.peers);
  await again.propose("f");
  expect(again.letters()).toBe("abcdef");
});

it("refuses to start a second node that was restored from the same backup", async () => {
  const old = await startAlone(false);
  const file = `${temporaryDirectory()}/backup`;
  await save(file, old.dataDir);
  await old.node.close();
  const peers = { ...old.peers, b: await freeAddress() };
  const first = temporaryDirectory();
  const second = temporaryDirectory();
  await restore(file, first, old);
  await restore(file, second, old, { id: "b", listen: peers.b });
  const a = await start("a", first, peers);
  await a.propose("f");
  await expect(start("b", second, peers)).rejects.toMatchObject({ code: "WRONG_DIRECTORY" });
  await a.propose("g");
});

it("refuses a machine from another restore of the same backup", full, async () => {
  const old = await startAlone(true);
  await old.node.close();
  const [file = ""] = filesEnding(`${old.dataDir}/snapshots`, ".snapshot");
  const one = temporaryDirectory();
  const other = temporaryDirectory();
  for (const [letter, dataDir] of Object.entries({ x: one, y: other })) {
    await restore(file, dataDir, old);
    const a = await start("a", dataDir, old.peers);
    await a.propose(letter);
    expect(a.letters()).toBe(`ab${letter}`);
    await a.node.close();
  }
  writeFileSync(`${one}/letters.json`, readFileSync(`${other}/letters.json`));
  await expect(start("a", one, old.peers)).rejects.toThrow("term");
});

it("repeats an interrupted restore of the machine after a rebuild", full, async () => {
  const { node, dataDir, peers } = await startAlone(true);
  await node.close();
  const log = await openDirectory(dataDir, { ...opening, isApplication: true });
  await log.setRestoring(true).finally(() => log.close());
  await rebuild(dataDir);
  const a = await start("a", dataDir, peers);
  await a.propose("f");
  expect([a.letters(), a.restored.mock.calls.length]).toEqual(["abcdef", 1]);
});

it("does without a corrupt snapshot if it can, and otherwise changes nothing", full, async () => {
  const { node, dataDir } = await startAlone(true);
  await node.snapshot();
  await node.close();
  const corruptNewest = () => flipByte(filesEnding(`${dataDir}/snapshots`, ".snapshot").at(-1)!, 100);
  corruptNewest();
  expect(await rebuild(dataDir)).toContain("entries up to 6");
  corruptNewest();
  const before = fingerprint(dataDir);
  await expect(rebuild(dataDir)).rejects.toMatchObject({ code: "SNAPSHOT_CORRUPT" });
  await expect(save(`${dataDir}/backup`, dataDir)).rejects.toMatchObject({ code: "SNAPSHOT_CORRUPT" });
  expect(fingerprint(dataDir) === before).toBe(true);
});

it("reads a snapshot that is deleted during the backup", full, async () => {
  const { node, dataDir } = await startAlone(true);
  await node.close();
  await withDirectoryLog(dataDir, async (log) => {
    rmSync(`${dataDir}/snapshots`, { recursive: true });
    expect(await text(log.snapshot())).toContain('"letters":"ab"');
  });
});

it("refuses the directory of the other kind of node, and changes nothing", full, async () => {
  const { node, dataDir, peers } = await startAlone(false);
  await node.close();
  const store = temporaryDirectory();
  await (await openDirectory(store, opening)).close();
  const before = fingerprint(dataDir) + fingerprint(store);
  await expect(join({ id: "a", dataDir, peers })).rejects.toThrow("belongs to a node of quorate/raft");
  await expect(startNode({ id: "a", dataDir: store, peers, machine: { apply() {} } })).rejects.toThrow(
    "key-value store",
  );
  expect(fingerprint(dataDir) + fingerprint(store) === before).toBe(true);
});

it.each([
  ["snapshots", "a new node needs that name"],
  [".staging", "did not finish"],
])("does not start for the first time beside a folder %s", async (name, message) => {
  const dataDir = temporaryDirectory();
  mkdirSync(`${dataDir}/${name}`);
  await expect(start("a", dataDir, { a: await freeAddress() })).rejects.toThrow(message);
});

it("reports lost entries before a rebuild, and refuses to back them up", full, async () => {
  const { node, dataDir, peers } = await startAlone(false);
  await node.close();
  truncateSync(filesEnding(`${dataDir}/log`, ".log").at(-1)!, 1_000_000);
  await expect(save(`${dataDir}/backup`, dataDir)).rejects.toThrow("entries after 3 were lost");
  await expect(runRebuild([dataDir], {})).rejects.toThrow("once reached entry 6");
  expect(await rebuild(dataDir)).toContain("move them away");
  await expect(start("a", dataDir, peers)).rejects.toThrow("entry 6");
  rmSync(`${dataDir}/letters.json`);
  await expect.poll((await start("a", dataDir, peers)).letters, patiently).toBe("ab");
});
