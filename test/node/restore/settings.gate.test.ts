/** What an operator has decided about the members survives a restore and a rebuild. */
import {
  readDirectoryStore,
  rebuildDirectory,
  restoreSnapshot,
  saveDirectory,
  saveStoreSnapshot,
} from "@quorate/node/restore";
import type { NodeId } from "@quorate/raft";
import { inspectSnapshotFile } from "@quorate/storage";
import { join } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it } from "vitest";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";

const patient = { timeout: 20_000 };

async function clusterOf(ids: string) {
  const port = await freePortBlock(ids.length);
  const folder = temporaryDirectory();
  const peers = Object.fromEntries([...ids].map((id, at) => [id, `ws://127.0.0.1:${port + at}`]));
  const start = (id: string, name = id) =>
    join({ id, peers, dataDir: `${folder}/${name}`, isolation: "inline", requestTimeoutMs: 20_000 });
  const restore = async (name: string): Promise<void> => {
    const path = `${folder}/${name}.snapshot`;
    const options = { dataDir: `${folder}/${name}`, nodeId: "a" as NodeId, address: peers.a! };
    await restoreSnapshot(path, await inspectSnapshotFile(path), options);
  };
  const old = await Promise.all([...ids].map((id) => start(id)));
  /** Stops the cluster. Returns the directories of node a after a restore of each kind of backup, and a rebuild. */
  const replace = async (): Promise<string[]> => {
    await saveStoreSnapshot(await old[0]!.snapshot(), `${folder}/live.snapshot`);
    await Promise.all(old.map((each) => each.close()));
    await saveDirectory(`${folder}/a`, `${folder}/stopped.snapshot`);
    for (const name of ["live", "stopped"]) await restore(name);
    await rebuildDirectory(await readDirectoryStore(`${folder}/a`), { now: new Date() });
    return ["live", "stopped", "a"];
  };
  return { members: old[0]!.members, start, replace };
}

it("keeps the target that five initial voters imply, even if one has gone", async () => {
  const { members, start, replace } = await clusterOf("abcde");
  await members.demote("e");
  for (const name of await replace()) {
    await using a = await start("a", name);
    expect((await a.members.list()).targetVoters).toBe(5);
  }
});

it("keeps a demoted node a learner, but not the first member", async () => {
  const { members, start, replace } = await clusterOf("abc");
  for (const id of "ab") await members.demote(id);
  for (const name of await replace()) {
    await using a = await start("a", name);
    await using _b = await start("b", `${name}-b`);
    const roles = async () => (await a.members.list()).members.map(({ role, promotes }) => [role, promotes]);
    await expect.poll(roles, patient).toHaveLength(2);
    expect(await roles()).toEqual([
      ["voter", false],
      ["learner", false],
    ]);
    expect((await a.snapshot()).pinned).toEqual({ voters: [], learners: ["b"] });
  }
});
