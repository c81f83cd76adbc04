/** Lets a process in its own network namespace reach the servers through socket files, which needs no root. */
import { connect, createServer, type NetConnectOpts, type Server } from "node:net";
import { pipeline } from "node:stream";

/** Runs the rest of a command in a new network namespace. */
export const inNamespace: readonly string[] = [
  "unshare",
  "-rn",
  "sh",
  "-c",
  'PATH="$PATH:/sbin" ip link set lo up && exec "$@"',
  "sh",
];

/** Opens one side of a tunnel for each endpoint. A failure closes both connections. */
export function openTunnels(
  side: "inside" | "outside",
  directory: string,
  endpoints: readonly string[],
): Server[] {
  return endpoints.map((endpoint) => {
    const tcp = { host: "127.0.0.1", port: Number(endpoint.split(":")[1]), noDelay: true };
    const file = { path: `${directory}/${tcp.port}` };
    const [from, to]: [NetConnectOpts, NetConnectOpts] = side === "inside" ? [tcp, file] : [file, tcp];
    return createServer({ noDelay: true }, (socket) =>
      pipeline(socket, connect(to), socket, () => {}),
    ).listen(from);
  });
}
