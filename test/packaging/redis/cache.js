/**
 * Cache-aside on node-redis. A reader stores the price that it has read, although a writer has since changed the price
 * and deleted the key. In the fixed version, the key contains the version of the row.
 */
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import { createClient } from "redis";
import { isFixed, serve } from "./serve.js";

const pool = new pg.Pool({ host: "db", query_timeout: 5_000 }).on("error", () => {});
const redis = createClient({ url: "redis://app:secret@cache" }).on("error", () => {});
const answers = (call) => Promise.race([call.then(Boolean, Boolean), sleep(5_000, false)]);

// No option of node-redis ends a silent connection that is in use.
setInterval(async () => {
  if (await answers(redis.ping())) return;
  redis.destroy();
  await redis.connect().catch(() => {});
}, 10_000);
await redis.connect();

const column = async (name, id) =>
  (await pool.query(`SELECT ${name} FROM products WHERE id = $1`, [id])).rows[0][name];

serve(async (id, price) => {
  if (price !== undefined) {
    await pool.query("UPDATE products SET price = $2, version = version + 1 WHERE id = $1", [id, price]);
    return isFixed || redis.del(`price:${id}`);
  }
  const key = isFixed ? `price:${id}:${await column("version", id)}` : `price:${id}`;
  const cached = await redis.get(key);
  if (cached !== null) return cached;
  const read = await column("price", id);
  await redis.set(key, read, { EX: 3_600 });
  return read;
});
