/** An application with an embedded replica. Arguments: a data directory, a load, a value size and a quota in MiB. */
import { randomBytes } from "node:crypto";
import { join } from "quorate";

const [dataDir, load, valueBytes, quotaMiB] = process.argv.slice(2);
const cluster = await join({ id: "a", dataDir, isolation: "worker", requestTimeoutMs: 60_000 });
const put = (key) => cluster.kv.put(`key/${key}`, randomBytes(Number(valueBytes)));

/** Returns how many writes succeeded before `count` or the quota was reached. */
async function repeat(write, count = Infinity) {
  let started = 0;
  let done = 0;
  const caller = async () => {
    try {
      for (; started < count; done += 1) await write(started++);
    } catch (error) {
      if (error.code !== "QUOTA_EXCEEDED") throw error;
    }
  };
  await Promise.all(Array.from({ length: 64 }, caller));
  return done;
}

await cluster.setLimits({ quotaBytes: quotaMiB * 2 ** 20 });
if (load === "overwrites") await repeat((at) => put(at % 100), 100_000);
if (load === "messages") await repeat(() => cluster.queue("mail").send(randomBytes(Number(valueBytes))));
const keys = load === "keys" ? await repeat(put) : 0;
if (load === "keys" || load === "messages") {
  // Failed conditions fill the log, so that the node takes snapshots while the keys are overwritten.
  const fill = () => cluster.kv.put("key/0", new Uint8Array(2 ** 14), { ifRevision: 1 }).catch(String);
  await Promise.all([repeat(fill, 64 * (64 + Number(quotaMiB))), repeat(put, keys / 2)]);
}
await cluster.close();
