import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { setImmediate } from "node:timers/promises";
import { expect, it, onTestFinished } from "vitest";
import { PacedSocket, Pacer } from "../../packages/etcd/src/server/pacing.ts";

it("leaves tiny chunks in the kernel while the parser is paused, and delivers them afterwards", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = connect({ port: (server.address() as AddressInfo).port, host: "127.0.0.1", noDelay: true });
  const [socket] = (await once(server, "connection")) as [Socket];
  const paced = new PacedSocket(socket, new Pacer(), () => {});
  onTestFinished(() => {
    client.destroy();
    paced.destroy();
    server.close();
  });
  for (let count = 0; count < 1_000; count += 1) {
    client.write("x");
    await setImmediate();
  }
  expect(socket.readableLength).toBeLessThan(500);
  let received = 0;
  paced.on("data", (chunk) => {
    received += chunk.length;
  });
  await expect.poll(() => received, { timeout: 20_000 }).toBe(1_000);
});
