/** Checks ports before any node starts, so that a conflict produces one error instead of one per node. */

import { randomInt } from "node:crypto";
import { createServer } from "node:net";
import { holdingTimers, sleep } from "@quorate/base";
import { CommandFailure, exitCodes } from "../errors.ts";

/** After a supervisor is killed, its nodes exit within this time. */
const orphanExitMs = 2_500;
const retryMs = 50;

/** Rejects if a port is in use. If the previous supervisor was killed, first waits for its nodes to exit. */
export async function expectFreePorts(
  ports: readonly number[],
  wasStale: boolean,
  flag = "--base-port",
): Promise<void> {
  const deadlineMs = performance.now() + (wasStale ? orphanExitMs : 0);
  for (;;) {
    const taken = await takenPorts(ports);
    if (taken.length === 0) return;
    if (performance.now() >= deadlineMs) throw portsTaken(taken, flag);
    await sleep(holdingTimers, retryMs);
  }
}

async function takenPorts(ports: readonly number[]): Promise<readonly number[]> {
  const free = await Promise.all(ports.map(isFree));
  return ports.filter((_, index) => !free[index]);
}

/**
 * Returns false only for EADDRINUSE. The node itself reports other errors, such as a lack of permission to use the
 * port.
 */
function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) => resolve(error.code !== "EADDRINUSE"));
    server.listen({ host: "127.0.0.1", port, exclusive: true }, () => server.close(() => resolve(true)));
  });
}

function portsTaken(taken: readonly number[], flag: string): CommandFailure {
  const [what, them] = taken.length === 1 ? ["Port", "it"] : ["Ports", "them"];
  return new CommandFailure(
    exitCodes.failed,
    `${what} ${taken.join(", ")} on 127.0.0.1 ${taken.length === 1 ? "is" : "are"} in use by another process. ` +
      `Free ${them}, or choose other ports with ${flag}.`,
  );
}

/** The start of the port range that `freePortBlock` searches. */
const blockFrom = 30_000;
/** The end of the port range. It is below the system's ephemeral ports. */
const blockTo = 32_000;
const attempts = 200;

/** Finds `count` consecutive free ports and returns the first. */
export async function freePortBlock(count: number): Promise<number> {
  for (let attempt = 0; attempt < attempts; attempt += 1) {
    const first = randomInt(blockFrom, blockTo - count);
    const ports = Array.from({ length: count }, (_, index) => first + index);
    if ((await takenPorts(ports)).length === 0) return first;
  }
  throw new CommandFailure(exitCodes.failed, `Cannot find ${count} consecutive free ports on 127.0.0.1.`);
}
