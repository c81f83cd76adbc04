/**
 * Finds free ports. They are below the system's ephemeral range, so an outgoing connection cannot take the port of
 * a node that is restarting.
 */
import { randomInt } from "node:crypto";
import { createServer } from "node:net";

/**
 * Two test files that run side by side use separate ranges, because the port of a stopped node looks free.
 * `quorate demo` uses the ports above both ranges.
 */
const lowest = Number(process.env.VITEST_POOL_ID) % 2 === 0 ? 20_000 : 10_000;
const highest = lowest + 10_000;
const given = new Set<number>();

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}

/** Finds `count` consecutive free ports and returns the first. */
export async function freePortBlock(count: number): Promise<number> {
  for (let attempt = 0; attempt < 200; attempt += 1) {
    const first = randomInt(lowest, highest - count);
    const block = Array.from({ length: count }, (_, i) => first + i);
    if (block.some((port) => given.has(port))) continue;
    const free = await Promise.all(block.map(isFree));
    if (!free.every(Boolean)) continue;
    for (const port of block) given.add(port);
    return first;
  }
  throw new Error(`No ${count} consecutive free ports between ${lowest} and ${highest}`);
}
