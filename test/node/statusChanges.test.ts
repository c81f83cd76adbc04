/** An isolated node sends its status to the application whenever the status is published. Nothing polls it. */

import { silentLogger } from "@quorate/base";
import { type AssembledNode, assembleNode, raftStatusOf } from "@quorate/node/internal";
import type { NodeId } from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { memoryNetwork } from "@quorate/transport/links";
import { expect, it, onTestFinished } from "vitest";
import type { WordedStatus } from "../../packages/node/src/status/observable.ts";
import { virtualClock } from "../harness/virtualClock.ts";
import { seededRandom } from "../transport/harness.ts";

const heartbeatMs = 50;
const peers = { a: "ws://a:1", b: "ws://b:1", c: "ws://c:1" };

interface Replica {
  readonly assembled: AssembledNode;
  /** The status after each event and change of readiness. */
  readonly reports: WordedStatus[];
  readonly faults: { isMuted: boolean };
}

function essentials({ notReadyReason, standing, role, term, leader, configuration }: WordedStatus) {
  return { notReadyReason, standing, role, term, leader, configuration };
}

it("reports each change of readiness and leadership, and nothing while the cluster is idle or only writes", async () => {
  const clock = virtualClock();
  const network = memoryNetwork();

  async function start(id: string, seed: number): Promise<Replica> {
    const random = seededRandom(seed);
    const reports = [] as WordedStatus[];
    const faults = { isMuted: false };
    const stores = { batches: new MemoryBatchStore(), slots: new MemorySlotFile() };
    const log = await openLog({
      ...stores,
      snapshots: new MemorySnapshotFiles(),
      nodeId: id as NodeId,
      random,
    });
    const assembled: AssembledNode = await assembleNode(
      {
        log,
        network,
        clock,
        random,
        logger: silentLogger,
        wrap: {
          machine: ({ machine }) => machine,
          transport(transport) {
            const send = transport.send.bind(transport);
            transport.send = (to, messages) => void (faults.isMuted || send(to, messages));
            return transport;
          },
        },
      },
      {
        id,
        peers,
        listen: `ws://${id}:1`,
        pid: 1,
        raft: { heartbeatMs, electionTimeoutMinMs: 150, electionTimeoutMaxMs: 300 },
        client: { requestTimeoutMs: 5_000, sessionTtlMs: 15_000, session: false },
      },
    );
    assembled.local.observeStatus((change) => {
      if (change !== "time") clock.defer(() => reports.push(raftStatusOf(assembled.node)));
    });
    onTestFinished(() => void assembled.raft.close());
    return { assembled, reports, faults };
  }

  const replicas = await Promise.all(Object.keys(peers).map((id, at) => start(id, at + 1)));
  const reported = ({ reports }: Replica) => essentials(reports.at(-1)!);
  async function pass(durationMs: number): Promise<void> {
    await clock.pass(durationMs);
    expect(replicas.map(reported)).toEqual(
      replicas.map(({ assembled }) => essentials(raftStatusOf(assembled.node))),
    );
  }
  const reasons = () => replicas.map((replica) => reported(replica).notReadyReason);
  const counts = () => replicas.map(({ reports }) => reports.length);

  for (let ms = 0; ms < 1_000; ms += 10) await pass(10);
  expect(reasons()).toEqual([undefined, undefined, undefined]);
  const leader = replicas.find((replica) => reported(replica).role === "leader")!;
  const before = counts();
  await Promise.all([leader.assembled.kv.put("key", 1), pass(2_000)]);
  expect(counts()).toEqual(before);

  leader.faults.isMuted = true;
  await pass(1_000);
  expect(reported(leader).role).not.toBe("leader");
  expect(reported(leader).notReadyReason).toBeDefined();
  leader.faults.isMuted = false;
  await pass(1_000);
  expect(reasons()).toEqual([undefined, undefined, undefined]);
});
