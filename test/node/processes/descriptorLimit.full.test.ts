/** A node with 256 file descriptors, and more connections of every kind than that. */
import { once } from "node:events";
import { connect } from "node:net";
import { websocketNetwork } from "@quorate/transport";
import { clientHello } from "@quorate/transport/links";
import { afterEach, expect, it } from "vitest";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { closeAll, dialOptions, open, side } from "../../transport/tcp.ts";

afterEach(closeAll);

it("keeps descriptors for storage, peers and health checks", async () => {
  await using cluster = await RealCluster.prepare({ size: 3 });
  const a = cluster.node("a");
  const b = cluster.node("b");
  a.start({ wrap: (args) => ["bash", "-c", 'ulimit -n 256; exec "$@"', "bash", ...args] });
  b.start();
  cluster.node("c").start();
  await cluster.healthy();
  const client = await cluster.client();
  // Connects the client to every node before the limit is reached.
  await client.kv.put("k", 0);
  await client.status();
  await b.kill();
  await cluster.node("c").kill();

  const network = websocketNetwork();
  const fill = async (): Promise<void> => {
    for (;;) side((await network.dial(a.spec.listen, clientHello(), dialOptions)).channel);
  };
  await expect(fill()).rejects.toThrow(/limit of 80 connections. Raise its open file limit/);
  const port = Number(new URL(a.spec.listen).port);
  for (let count = 0; count < 400; count += 1) {
    const socket = connect(port, "127.0.0.1").on("error", () => {});
    open.push(() => socket.destroy());
    if (count < 100) socket.write("GET /ui/api/status HTTP/1.0\r\n\r\n");
    await once(socket, "connect");
  }
  expect((await fetch(`http://127.0.0.1:${port}/healthz`)).status).toBe(200);

  // A write needs a and b, and 6 MiB makes LevelDB open new files.
  b.start();
  for (let count = 0; count < 12; count += 1) {
    await client.kv.put("k", new Uint8Array(1 << 19), { timeoutMs: 30_000 });
  }
  expect(a.isRunning).toBe(true);
});
