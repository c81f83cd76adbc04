/**
 * The lifeline of this process: a local socket with a random name, which only the end of the process removes. A node on
 * the same host watches it. It stays open after `close()`, because the application's work can outlive its client.
 */
import { randomBytes } from "node:crypto";
import { createServer } from "node:net";
import { isMainThread } from "node:worker_threads";
import { errorText, type Logger } from "@quorate/base";

/** Enough for the nodes on one host. Any local process can connect, and must not use up the descriptors. */
const maxWitnesses = 64;
/** The size of `sun_path`. Some versions of Node.js pad a shorter abstract name, and others do not. */
const abstractNameLength = 108;

let own: string | undefined;

/** Returns the address of a lifeline. On Linux, it is an abstract socket, which belongs to a network namespace. */
export function lifelinePath(lifeline: string): string {
  const name = `quorate-${lifeline}`;
  if (process.platform === "linux") return `\0${name}`.padEnd(abstractNameLength, "_");
  return process.platform === "win32" ? `\\\\.\\pipe\\${name}` : `/tmp/${name}`;
}

/** Returns the name of the lifeline, which starts with the process id. Opens the lifeline on first use. */
export function processLifeline(logger: Logger): string | undefined {
  // The sockets of a worker thread close with the thread, while other threads may still do its work.
  if (own !== undefined || !isMainThread || process.versions.bun || process.versions.deno) return own;
  const lifeline = `${process.pid}-${randomBytes(16).toString("hex")}`;
  const failed = (error: unknown): void =>
    logger.debug({ error: errorText(error) }, "The lifeline of this process had an error.");
  const server = createServer((socket) =>
    socket
      .on("error", failed)
      .on("data", () => socket.destroy())
      .unref(),
  );
  server.maxConnections = maxWitnesses;
  try {
    // Without `exclusive`, the primary process of `node:cluster` or PM2 would own the socket.
    server
      .on("error", failed)
      .unref()
      .listen({ path: lifelinePath(lifeline), exclusive: true });
  } catch (error) {
    failed(error);
  }
  if (!server.listening) return undefined;
  // This removes the socket file. A witness on such a system also requires that the process id is gone.
  if (lifelinePath(lifeline).startsWith("/")) process.once("exit", () => server.close());
  own = lifeline;
  return own;
}
