/**
 * Compares the CPU use of an idle three-node cluster with three bare processes that exchange the same frames.
 *
 *   pnpm bench idle [seconds]
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { connect } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { shareOfOneCore } from "./cpuTime.ts";
import { startNodes } from "./localNodes.ts";

async function measureQuorate(seconds: number): Promise<number> {
  const { endpoints, nodes, stop } = await startNodes();
  try {
    // An acknowledged write shows that the cluster is ready.
    const cluster = connect({ endpoints, requestTimeoutMs: 20_000 });
    await cluster.kv.put("ready", true);
    await cluster.close();
    return await shareOfOneCore(
      nodes.map((node) => node.pid as number),
      seconds,
    );
  } finally {
    await stop();
  }
}

async function measureBare(seconds: number): Promise<number> {
  const first = await freePortBlock(3);
  const ports = [first, first + 1, first + 2];
  const program = fileURLToPath(new URL("./bareProcess.js", import.meta.url));
  const children: ChildProcess[] = ports.map((port) => {
    const others = ports.filter((other) => other !== port && other !== ports[0]);
    return fork(program, [port, ports[0], ...others].map(String));
  });
  try {
    await Promise.all(children.map((child) => once(child, "message")));
    return await shareOfOneCore(
      children.map((child) => child.pid as number),
      seconds,
    );
  } finally {
    for (const child of children) child.disconnect();
  }
}

const seconds = Number(process.argv[2] ?? 60);
const quorate = await measureQuorate(seconds);
const bare = await measureBare(seconds);
const round = (share: number): number => Math.round(share * 100) / 100;
console.log(
  JSON.stringify({
    seconds,
    quoratePercentOfOneCore: round(quorate),
    barePercentOfOneCore: round(bare),
    ratio: round(quorate / bare),
  }),
);
