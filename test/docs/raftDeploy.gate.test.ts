/** Follows "Deploy a new command" in docs/guide/raft.md with the guide's own machine, on three real nodes. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { silentLogger } from "@quorate/base";
import { freePortBlock } from "quorate/internal/freePorts";
import { type RaftNode, type StateMachine, startNode } from "quorate/raft";
import { expect, it, onTestFinished } from "vitest";
import { until, within } from "../harness/real/waiting.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { root } from "../tidy/repoFiles.ts";
import { codeBlocksOf } from "./codeBlocks.ts";

interface Replica {
  readonly node: RaftNode<number>;
  readonly machine: StateMachine<number> & { read(): number; encode(command: object): Uint8Array };
}

const guide = "docs/guide/raft.md";
const blocks = codeBlocksOf(guide, readFileSync(join(root, guide), "utf8"));
const ids = ["a", "b", "c"];
const stoppedIn = (method: string) => ({
  code: "STATE_MACHINE_FAILED",
  message: expect.stringMatching(`${method}.* The command multiply is unknown`),
});

/** Starts three nodes of release 1, with the value 3. */
async function startCluster() {
  const folder = temporaryDirectory();
  const file = join(folder, "calculator.mjs");
  writeFileSync(file, blocks.find((block) => block.file === "calculator.mjs")!.text);
  const code = await import(pathToFileURL(file).href);
  const port = await freePortBlock(3);
  const peers = Object.fromEntries(ids.map((id, at) => [id, `ws://127.0.0.1:${port + at}`]));
  const replicas = new Map<string, Replica>();
  onTestFinished(
    async () => void (await Promise.all([...replicas.values()].map(({ node }) => node.close()))),
  );

  async function start(id: string, release: 1 | 2): Promise<RaftNode<number>> {
    await replicas.get(id)?.node.close();
    const machine = code.calculator(code[`release${release}`]);
    const options = { id, peers, dataDir: join(folder, id), snapshots: { trailingEntries: 0 } };
    const node = await startNode<number>({ ...options, machine, logger: silentLogger });
    replicas.set(id, { node, machine });
    return node;
  }

  const nodeOf = (id: string): RaftNode<number> => replicas.get(id)!.node;
  const ready = (id: string) =>
    until(`${id} is ready`, () => nodeOf(id).status().notReadyReason === undefined);

  /** Proposes on `id` once it leads. A command with an unknown outcome is not repeated. */
  const propose = (id: string, command: object) =>
    until(`${id} accepts a command`, async () => {
      const { node, machine } = replicas.get(id)!;
      const leader = ids.map(nodeOf).find(({ member }) => member === node.status().leader);
      if (leader !== node) await leader?.transferLeadership({ target: id });
      return node.propose(machine.encode(command)).catch((error) => error.outcome === "unknown");
    });

  async function expectValue(value: number, of = ids): Promise<void> {
    for (const id of of) {
      await until(`${id} serves a read`, () => nodeOf(id).readIndex());
      expect(replicas.get(id)!.machine.read(), id).toBe(value);
    }
  }

  await Promise.all(ids.map((id) => start(id, 1)));
  await propose("a", { kind: "add", by: 3 });
  await expectValue(3);
  return { start, nodeOf, ready, propose, expectValue };
}

it("rolls a release forward and back, and then uses its new command", async () => {
  const { start, ready, propose, expectValue } = await startCluster();
  for (const [id, release] of [
    ["a", 2],
    ["a", 1],
    ["a", 2],
    ["b", 2],
    ["c", 2],
  ] as const) {
    await start(id, release);
    await ready(id);
    await propose(id, { kind: "add", by: 1 });
  }
  await propose("c", { kind: "multiply", by: 5 });
  await expectValue(40);
});

it("stops the old nodes if the command comes too early, and loses nothing", async () => {
  const { start, nodeOf, propose, expectValue } = await startCluster();
  await start("a", 2);
  await propose("a", { kind: "multiply", by: 5 });
  for (const id of ["b", "c"]) {
    await expect(within(`${id} to stop`, nodeOf(id).closed)).rejects.toMatchObject(stoppedIn("apply"));
  }
  for (const id of ["b", "c"]) await start(id, 2);
  await expectValue(15);
});

it("stops an old node that receives the command in a snapshot", async () => {
  const { start, nodeOf, ready, propose, expectValue } = await startCluster();
  for (const id of ["a", "b"]) await start(id, 2).then(() => ready(id));
  await nodeOf("c").close();
  // The log is compacted up to the snapshot before the newest one.
  for (const value of [15, 75]) {
    await propose("a", { kind: "multiply", by: 5 });
    await expectValue(value, ["a", "b"]);
    for (const id of ["a", "b"]) await nodeOf(id).snapshot();
  }
  const old = await start("c", 1);
  await expect(within("c to stop", old.closed)).rejects.toMatchObject(stoppedIn("restore"));
  await start("c", 2);
  await expectValue(75);
});
