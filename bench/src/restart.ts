/**
 * Restarts a node of quorate/raft whose state machine has its state in a file. Compares a machine that reports its
 * position with one that is restored. Linux only.
 *
 *   pnpm bench restart [MEGABYTES]
 */
import {
  createReadStream,
  createWriteStream,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { type RaftNode, type StateMachine, startNode } from "quorate/raft";

const megabytes = Number(process.argv[2] ?? 100);
const folder = mkdtempSync(`${tmpdir()}/quorate-restart-`);
const restored: StateMachine<void> = {
  apply: ({ position }) => writeFileSync(`${folder}/position`, position),
  snapshot: () => createReadStream(`${folder}/state`),
  restore: (source) => pipeline(source, createWriteStream(`${folder}/state`)),
};
const upToDate = { ...restored, lastApplied: () => readFileSync(`${folder}/position`, "utf8") };

const bytesRead = (): number => Number(/rchar: (\d+)/.exec(readFileSync("/proc/self/io", "utf8"))?.[1]);

async function start(machine: StateMachine<void>): Promise<RaftNode<void>> {
  const addresses = { peers: { a: "ws://127.0.0.1:1" }, listen: "ws://127.0.0.1:0" };
  const node = await startNode({ id: "a", ...addresses, dataDir: `${folder}/raft`, machine });
  while (node.status().notReadyReason !== undefined) await Promise.race([sleep(1), node.closed]);
  return node;
}

try {
  writeFileSync(`${folder}/state`, Buffer.alloc(megabytes * 1e6, "state"));
  const first = await start(restored);
  await first.propose(Uint8Array.of(1));
  await first.snapshot();
  await first.close();
  for (const [name, machine] of Object.entries({ upToDate, restored })) {
    const startMs = performance.now();
    const before = bytesRead();
    const node = await start(machine);
    const readyMs = Math.round(performance.now() - startMs);
    console.log(JSON.stringify({ machine: name, megabytes, readyMs, bytesRead: bytesRead() - before }));
    await node.close();
  }
} finally {
  rmSync(folder, { recursive: true, force: true });
}
