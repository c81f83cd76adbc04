/** Applications store the id of a message as an idempotency key, so no other message may ever get it. */
import { cp } from "node:fs/promises";
import { readDirectoryStore, rebuildDirectory, restoreSnapshot, saveDirectory } from "@quorate/node/restore";
import type { NodeId } from "@quorate/raft";
import { inspectSnapshotFile } from "@quorate/storage";
import { join } from "quorate";
import { expect, it } from "vitest";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";

/** Sends to two queues and a namespace in one turn, so that the sends share a log entry. */
async function sendAll(dataDir: string): Promise<string[]> {
  await using cluster = await join({ id: "a", dataDir, isolation: "inline", requestTimeoutMs: 20_000 });
  const queues = [cluster.queue("a"), cluster.queue("b"), cluster.namespace("app/").queue("a")];
  const sent = await Promise.all([...queues, ...queues].map((queue) => queue.send(1)));
  return sent.map(({ id }) => id);
}

it("issues increasing ids across queues, namespaces, two restores, a rebuild and a new cluster", async () => {
  const folder = temporaryDirectory();
  const original = `${folder}/original`;
  const backup = `${folder}/backup`;
  const stale = `${folder}/stale`;
  const ids = await sendAll(original);
  await saveDirectory(original, backup);
  await cp(original, stale, { recursive: true });
  ids.push(...(await sendAll(original)));
  for (const dataDir of [`${folder}/one`, `${folder}/two`]) {
    const member = { nodeId: "a" as NodeId, address: "ws://in-process:1", skipGracePeriod: true };
    await restoreSnapshot(backup, await inspectSnapshotFile(backup), { dataDir, ...member });
    ids.push(...(await sendAll(dataDir)));
  }
  await rebuildDirectory(await readDirectoryStore(stale), { now: new Date(), skipGracePeriod: true });
  ids.push(...(await sendAll(stale)), ...(await sendAll(`${folder}/new`)));
  expect(ids).toEqual([...new Set(ids)].sort());
});
