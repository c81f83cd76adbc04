/** Checks given ports, and finds free ones. The tests, jepsen-lite and the benchmarks find their ports here too. */

import { randomInt } from "node:crypto";
import { createSocket, type Socket } from "node:dgram";
import { createServer } from "node:net";
import { holdingTimers, sleep } from "@quorate/base";
import { CommandFailure, exitCodes } from "../errors.ts";

/** After a supervisor is killed, its nodes exit within this time. */
const orphanExitMs = 2_500;
const retryMs = 50;

/**
 * Rejects if a port is in use, so that a conflict produces one error instead of one per node. If the previous
 * supervisor was killed, first waits for its nodes to exit.
 */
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

/** `fetch` and browsers refuse some lower ports, up to 10080 (Fetch Standard, "Port blocking"). */
const blockFrom = 11_000;
/** The ephemeral ports start at 32768 or above. An outgoing connection could take one while its node is down. */
const blockTo = 32_000;
const attempts = 200;

/**
 * Finds `count` consecutive free TCP ports on 127.0.0.1 and returns the first. Until this process exits, no other call
 * in any process returns one of them, even while nothing listens on it.
 */
export async function freePortBlock(count: number): Promise<number> {
  for (let attempt = 0; attempt < attempts; attempt += 1) {
    const first = randomInt(blockFrom, blockTo - count);
    const ports = Array.from({ length: count }, (_, index) => first + index);
    const reservations = await Promise.all(ports.map(reserve));
    // The check listens for a moment, so it must not touch a port that another caller has reserved.
    if (!reservations.includes(undefined) && (await takenPorts(ports)).length === 0) return first;
    for (const reservation of reservations) reservation?.close();
  }
  throw new CommandFailure(exitCodes.failed, `Cannot find ${count} consecutive free ports on 127.0.0.1.`);
}

/**
 * Binds the UDP port of the same number as a lock. It leaves the TCP port usable, and the system releases it however
 * the process ends. Returns undefined if the port is taken or, as some ranges are on Windows, forbidden.
 */
function reserve(port: number): Promise<Socket | undefined> {
  return new Promise((resolve, reject) => {
    const socket = createSocket("udp4").unref();
    socket.once("error", (error: NodeJS.ErrnoException) => {
      socket.close();
      if (error.code === "EADDRINUSE" || error.code === "EACCES") resolve(undefined);
      else reject(error);
    });
    socket.bind({ address: "127.0.0.1", port, exclusive: true }, () => resolve(socket));
  });
}
