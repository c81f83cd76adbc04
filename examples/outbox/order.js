/** Creates orders. Each order and its event are written in one transaction. Usage: order.js [COUNT] */
import pg from "pg";

const count = Number(process.argv[2] ?? 1);
const database = new pg.Client(process.env.DATABASE_URL);
await database.connect();
await database.query("CREATE TABLE IF NOT EXISTS orders (id bigserial PRIMARY KEY, item text NOT NULL)");
// `id` only orders the events, because a promoted standby may give out recent ids again. `uuid` identifies them.
await database.query(`CREATE TABLE IF NOT EXISTS outbox (
  id bigserial PRIMARY KEY, event jsonb NOT NULL, uuid uuid NOT NULL UNIQUE DEFAULT gen_random_uuid())`);

for (let n = 0; n < count; n += 1) {
  await database.query("BEGIN");
  const { rows } = await database.query("INSERT INTO orders (item) VALUES ('book') RETURNING id");
  await database.query("INSERT INTO outbox (event) VALUES ($1)", [{ type: "ordered", order: rows[0].id }]);
  await database.query("COMMIT");
}
console.log(`Orders created: ${count}`);
await database.end();
