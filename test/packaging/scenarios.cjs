/** What the package tests run in each runtime and module format. Each scenario receives the loaded package. */
const assert = require("node:assert/strict");
const { mkdtempSync } = require("node:fs");

const requestTimeoutMs = 20_000;

async function exercise(cluster, { ConflictError }) {
  const key = `key/${Math.random()}`;
  const value = { text: "é".repeat(200_000) };
  const { revision } = await cluster.kv.put(key, value);
  assert.deepEqual((await cluster.kv.get(key)).value, value);
  await assert.rejects(cluster.kv.put(key, 1, { ifAbsent: true }), ConflictError);
  const events = cluster.kv.watch({ prefix: key }, { from: revision })[Symbol.asyncIterator]();
  assert.equal((await events.next()).value.revision, revision);
  await events.return();
  const lease = await cluster.lease.acquire(key, { ttlMs: 10_000 });
  lease.check();
  await lease.release();
  await cluster.close();
}

exports.node = async (quorate, isolations) => {
  for (const isolation of isolations) {
    const options = {
      id: "a",
      isolation,
      listen: "ws://127.0.0.1:0",
      etcd: { listen: "http://127.0.0.1:0" },
      dataDir: mkdtempSync("data-"),
      requestTimeoutMs,
    };
    const cluster = await quorate.join(options);
    const put = await fetch(`${cluster.node.etcdUrl}/v3/kv/put`, { method: "POST", body: '{"key":"aw=="}' });
    assert.match((await put.json()).header.revision, /^\d{11,12}01$/);
    await exercise(quorate.connect({ endpoints: [cluster.node.address], requestTimeoutMs }), quorate);
    await exercise(cluster, quorate);
  }
};

exports.client = async (quorate, { accepted, rejected }) => {
  const clients = accepted.map((options) => quorate.connect({ ...options, requestTimeoutMs }));
  const timed = quorate.connect({ ...accepted[0], requestTimeoutMs });
  const lease = await timed.lease.acquire(`clock/${Math.random()}`, { ttlMs: 60_000 });
  for (const client of clients) await exercise(client, quorate);
  await Promise.all(
    rejected.map(async ([options, message]) => {
      const client = quorate.connect({ ...options, requestTimeoutMs: 1_500 });
      await assert.rejects(client.kv.get("key"), new RegExp(message));
      await client.close();
    }),
  );
  // Bun and Deno round the uptime to seconds. That must not look like a suspend, which shortens leases.
  assert.ok(lease.check().nowMs - performance.now() < 20);
  await timed.close();
};
