/**
 * The lifeline of this process: a local socket with a random name, which only the end of the process removes. A node on
 * the same host watches it. It stays open after `close()`, because the application's work can outlive its client.
 */
import { createHmac, randomBytes } from "node:crypto";
import { readFileSync, readlinkSync } from "node:fs";
import { createServer, type Server } from "node:net";
import { hostname } from "node:os";
import { isMainThread } from "node:worker_threads";
import type { Logger } from "@quorate/base";

/** Enough for the nodes on one host. Any local process can connect, and must not use up the descriptors. */
const maxWitnesses = 64;
/** The size of `sun_path`. Some versions of Node.js pad a shorter abstract name, and others do not. */
const abstractNameLength = 108;

let own: string | undefined;
let hasWarned = false;
let host: string | undefined;

/**
 * Identifies the place in which a local socket can be reached. Linux reuses the id of a network namespace only after
 * all of its sockets have closed. Throws if `/proc` cannot be read.
 */
function hostId(): string {
  if (process.platform !== "linux") return hostname();
  return `${readFileSync("/proc/sys/kernel/random/boot_id", "utf8")}${readlinkSync("/proc/self/ns/net")}`;
}

/**
 * Returns the name that a lifeline has on this host. Every local user can list such names, and could listen under one
 * beside a node on another host. The name therefore reveals neither the id nor the name on any other host.
 */
export function lifelineName(lifeline: string): string {
  host ??= hostId();
  return `quorate-${createHmac("sha256", lifeline).update(host).digest("hex").slice(0, 32)}`;
}

/** Returns the address for a name. On Linux, it is an abstract socket, which belongs to a network namespace. */
export function lifelinePath(name: string): string {
  if (process.platform === "linux") return `\0${name}`.padEnd(abstractNameLength, "_");
  return process.platform === "win32" ? `\\\\.\\pipe\\${name}` : `/tmp/${name}`;
}

/** Returns a server for one address of the lifeline. */
export function lifelineServer(logger: Logger): Server {
  const failed = (error: unknown): void =>
    logger.debug({ err: error }, "The lifeline of this process had an error.");
  const server = createServer((socket) =>
    socket
      .on("error", failed)
      .on("data", () => socket.destroy())
      .unref(),
  );
  server.maxConnections = maxWitnesses;
  return server.on("error", failed).unref();
}

/** Returns the id of the lifeline, which starts with the process id. Opens the lifeline on first use. */
export function processLifeline(logger: Logger): string | undefined {
  // The sockets of a worker thread close with the thread, while other threads may still do its work.
  if (own !== undefined || !isMainThread || process.versions.bun || process.versions.deno) return own;
  const lifeline = `${process.pid}-${randomBytes(16).toString("hex")}`;
  const server = lifelineServer(logger);
  try {
    // Without `exclusive`, the primary process of `node:cluster` or PM2 would own the socket.
    server.listen({ path: lifelinePath(lifelineName(lifeline)), exclusive: true });
  } catch (error) {
    const message = "This process has no lifeline, so if it dies, its sessions last until they expire.";
    if (!hasWarned) logger.warn({ err: error }, message);
    hasWarned = true;
  }
  if (!server.listening) return undefined;
  // This removes the socket file. A witness on such a system also requires that the process id is gone.
  if (lifelinePath(lifelineName(lifeline)).startsWith("/")) process.once("exit", () => server.close());
  own = lifeline;
  return own;
}
