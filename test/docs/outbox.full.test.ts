import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { promisify } from "node:util";
import { join } from "@quorate/node";
import { beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { startPostgresql } from "../harness/real/databaseServers.ts";
import { postgresqlIsMissing } from "../harness/real/requirements.ts";
import { root } from "../tidy/repoFiles.ts";

async function start() {
  const server = await startPostgresql();
  onTestFinished(() => server[Symbol.asyncDispose]());
  const cluster = await join({ id: "a", memory: true, listen: "ws://127.0.0.1:0" });
  onTestFinished(() => cluster.close());
  const database = await server.connect();
  onTestFinished(() => database.close());
  const optionsFor = (url: string) => ({
    cwd: `${root}/examples/outbox`,
    env: { DATABASE_URL: url, QUORATE_ENDPOINTS: cluster.node.address },
  });
  return {
    url: server.url,
    database,
    order: (count: number) =>
      promisify(execFile)(process.execPath, ["order.js", `${count}`], optionsFor(server.url)),
    startRelay(url = server.url) {
      const relay = spawn(process.execPath, ["relay.js"], {
        ...optionsFor(url),
        stdio: ["ignore", "pipe", "ignore"],
      });
      onTestFinished(() => void relay.kill("SIGKILL"));
      return relay;
    },
    /** Waits until the outbox is empty, and returns the numbers of the orders in the queue. */
    async published(): Promise<number[]> {
      await expect.poll(() => database.rows("SELECT 1 FROM outbox LIMIT 1"), { timeout: 60_000 }).toEqual([]);
      const queue = cluster.queue<{ event: { order: string } }>("order-events");
      return (await queue.peek("ready", { limit: 1_000 })).map(({ body }) => Number(body.event.order));
    },
  };
}

describe("the outbox example", () => {
  beforeEach(({ skip }) => skip(postgresqlIsMissing !== undefined, postgresqlIsMissing));

  it("publishes each event once and in order if its relay is killed", async () => {
    const { order, startRelay, published } = await start();
    await order(150);
    const first = startRelay();
    await once(first.stdout, "data");
    first.kill("SIGKILL");
    const second = startRelay();
    expect(await published()).toEqual(Array.from({ length: 150 }, (_, n) => n + 1));
    second.kill("SIGTERM");
    expect(await once(second, "exit")).toEqual([0, null]);
  });

  it("publishes events whose ids are given out again, also from a table without uuids", async () => {
    const { database, order, startRelay, published } = await start();
    await database.query("CREATE TABLE outbox (id bigserial PRIMARY KEY, event jsonb NOT NULL)");
    await order(2);
    startRelay();
    expect(await published()).toEqual([1, 2]);
    // A promoted standby that has lagged has such a sequence.
    await database.query("ALTER SEQUENCE outbox_id_seq RESTART");
    await order(2);
    expect(await published()).toEqual([1, 2, 3, 4]);
  });

  it("resumes after its database connection has gone silent", async () => {
    const { url, order, startRelay, published } = await start();
    const { port } = new URL(url);
    const links: (readonly [Socket, Socket])[] = [];
    const proxy = createServer((near) => {
      const far = connect(Number(port), "127.0.0.1");
      links.push([near, far]);
      for (const socket of [near, far]) socket.on("error", () => socket.destroy());
      near.pipe(far).pipe(near);
    }).listen(0, "127.0.0.1");
    onTestFinished(() => void proxy.close());
    await once(proxy, "listening");
    await order(1);
    startRelay(url.replace(port, String((proxy.address() as AddressInfo).port)));
    expect(await published()).toEqual([1]);

    for (const [near, far] of links) {
      near.unpipe().resume();
      far.unpipe().destroy();
    }
    await order(1);
    expect(await published()).toEqual([1, 2]);
  });
});
