/** A TCP proxy that delays each direction by a 1 ms timer: `node slowLinks.js FROM_PORT:TO_PORT...`. */
import { connect, createServer, type Socket } from "node:net";

function forward(from: Socket, to: Socket): void {
  from.setNoDelay();
  from.on("data", (chunk) => setTimeout(() => to.write(chunk), 1));
  from.on("close", () => setTimeout(() => to.end(), 1));
  from.on("error", () => to.destroy());
}

for (const pair of process.argv.slice(2)) {
  const [from, to] = pair.split(":").map(Number) as [number, number];
  createServer((client) => {
    const server = connect(to, "127.0.0.1");
    forward(client, server);
    forward(server, client);
  }).listen(from, "127.0.0.1");
}
