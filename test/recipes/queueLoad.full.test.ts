import { raftStatusOf } from "@quorate/node/internal";
import { virtualCluster } from "@quorate/sim";
import { createRandom } from "@quorate/sim-cluster/random";
import { expect, it } from "vitest";
import { isNightly } from "../harness/settings.ts";

const killMessages = isNightly ? 10_000 : 100;
const retentionMessages = isNightly ? 100_000 : 300;
const long = { timeout: 3_600_000 };
const times = <T>(length: number, make: (at: number) => T): T[] =>
  Array.from({ length }, (_, at) => make(at));

it("acknowledges or dead-letters every message while consumers are killed", long, async () => {
  await virtualCluster({ withinMs: 60_000 + 200 * killMessages }, async (world) => {
    const random = createRandom(1, "kills");
    const options = { visibilityTimeoutMs: 500, maxAttempts: 3 };
    const queue = world.connect("producer").queue<number>("q", options);
    const processed = new Set<number>();
    const acked = new Set<number>();
    const errors: unknown[] = [];
    const consume = async (name: string): Promise<void> => {
      for (const own = world.connect(name, { sessionTtlMs: 1_500 }).queue<number>("q", options); ; ) {
        const message = await own.receive();
        expect(acked.has(message.body)).toBe(false);
        if (message.body % 50 === 0) continue;
        processed.add(message.body);
        await message.ack();
        acked.add(message.body);
      }
    };
    const start = (name: string) => void consume(name).catch((error) => errors.push(error));
    for (let at = 0; at < killMessages; at += 100) await Promise.all(times(100, (n) => queue.send(at + n)));
    times(8, (at) => start(`c${at}`));
    let kills = 0;
    for (let left = 1; left > 0; kills += 1) {
      await world.sleep(random.below(left > 10 || kills === 0 ? 200 : 2_000));
      const name = `c${random.below(8)}`;
      world.crash(name);
      start(name);
      const { ready, delayed, inFlight } = await queue.stats();
      left = ready + delayed + inFlight;
    }
    const dead = new Set((await queue.peek("dead", { limit: 10_000 })).map(({ body }) => body));
    expect(errors).toEqual([]);
    expect(
      times(killMessages, Number).filter((body) => (dead.has(body) ? acked.has(body) : !processed.has(body))),
    ).toEqual([]);
    // A consumer can die before it reads the response to its ack.
    expect(killMessages - acked.size - dead.size).toBeLessThanOrEqual(kills);
    console.info({ messages: killMessages, kills, acked: acked.size, dead: dead.size });
  });
});

it.each([
  [2, 1],
  [100, 1],
  [2, 50],
  [100, 50],
])("needs constant work per message with %d waiters and bursts of %d", async (waiters, burst) => {
  await virtualCluster({ nodes: 1 }, async (world) => {
    const messages = 50;
    const producer = world.connect("producer");
    const clients = times(waiters, (at) => world.connect(`c${at}`));
    let acked = 0;
    const consuming = clients.map(async (client) => {
      for (const queue = client.queue("q"); ; acked += 1) await (await queue.receive()).ack();
    });
    await world.sleep(500);
    const lastIndex = () => raftStatusOf(world.node("n1").node).lastIndex;
    const before = lastIndex();
    for (let sent = burst; sent <= messages; sent += burst) {
      await Promise.all(times(burst, (at) => producer.queue("q").send(at)));
      await Promise.race([world.until(() => acked === sent), ...consuming]);
    }
    await world.sleep(100);
    const entries = (lastIndex() - before) / messages;
    const wakeups =
      clients.reduce((sum, client) => sum + (client.metrics().recipes[0]?.events.woken ?? 0), 0) / messages;
    console.info({ waiters, burst, entries, wakeups });
    // Send, receive, ack and a receive that finds nothing, plus a reading of the key clock at most every 50 ms.
    expect(entries).toBeLessThan(4.6);
    expect(wakeups).toBeLessThan(2);
  });
});

it.each([1, 1_000])(
  "needs one entry per round of acks and receives with %d calls in a client",
  async (calls) => {
    await virtualCluster({ nodes: 1 }, async (world) => {
      const queue = world.connect("app").queue("q");
      const messages = Math.max(50, 2 * calls);
      await Promise.all(times(messages + calls, (at) => queue.send(at)));
      const lastIndex = () => raftStatusOf(world.node("n1").node).lastIndex;
      const before = lastIndex();
      const loop = async (): Promise<void> => {
        let message = await queue.receive();
        for (let left = messages / calls; left > 0; left -= 1) {
          [, message] = await Promise.all([message.ack(), queue.receive()]);
        }
      };
      await Promise.all(times(calls, loop));
      expect((lastIndex() - before) / messages).toBeLessThan(calls === 1 ? 1.5 : 0.1);
    });
  },
);

it("stores only what its retention allows", long, async () => {
  await virtualCluster({ nodes: 1, withinMs: 1e9 }, async (world) => {
    const cluster = world.connect("app");
    const retentionMs = 200;
    const queue = cluster.queue<number>("q", {
      maxAttempts: 1,
      deduplicationWindowMs: retentionMs,
      deadLetterRetentionMs: retentionMs,
    });
    const keyCount = async () => (await cluster.kv.count({ prefix: "" })) + (await queue.stats()).dead;
    // A leak of one byte per message would exceed this quota in the long run.
    await cluster.setLimits({ quotaBytes: 65_536 });
    let recentMs: number[] = [];
    let mostKeys = 0;
    for (let at = 0; at < retentionMessages; at += 10) {
      await Promise.all(times(10, (n) => queue.send(n, { deduplicationId: String(at + n) })));
      await Promise.all(
        times(10, () =>
          queue.receive().then((message) => (message.body === 0 ? message.nack() : message.ack())),
        ),
      );
      recentMs = [...recentMs, world.nowMs].filter((ms) => ms > world.nowMs - retentionMs - 150);
      const keys = await keyCount();
      // Each round leaves ten deduplication ids and one dead letter.
      expect(keys).toBeLessThanOrEqual(11 * recentMs.length);
      mostKeys = Math.max(mostKeys, keys);
      await world.sleep(20);
    }
    await world.sleep(retentionMs + 150);
    expect(await keyCount()).toBe(0);
    console.info({ messages: retentionMessages, mostKeys });
  });
});
