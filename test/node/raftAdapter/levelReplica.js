/** The server of the SQLite example on an asynchronous store. Its restore is not atomic, on purpose. */
import { createInterface } from "node:readline";
import { Level } from "level";
import { serve } from "../../../examples/sqlite/server.js";

const [id, joinUrl] = process.argv.slice(2);
const { DATA_DIR, FIRST_PORT } = process.env;
const peers = Object.fromEntries(
  [..."abc"].map((name, n) => [name, `ws://127.0.0.1:${Number(FIRST_PORT) + n}`]),
);
const db = new Level(`${DATA_DIR}/level`, { valueEncoding: "json" });

const machine = {
  lastApplied: () => db.get("!position"),
  async apply({ data, position }) {
    const { item, by } = JSON.parse(data);
    const count = ((await db.get(item)) ?? 0) + by;
    await db.batch().put(item, count).put("!position", position).write();
    return { item, count };
  },
  async *snapshot({ resume }) {
    const pairs = db.iterator();
    resume();
    for await (const pair of pairs) yield `${JSON.stringify(pair)}\n`;
  },
  async restore(input) {
    await db.clear();
    for await (const line of createInterface({ input })) await db.put(...JSON.parse(line));
  },
  stock: async () => (await db.iterator({ gt: "!position" }).all()).map(([item, count]) => ({ item, count })),
  close: () => db.close(),
};

await serve(machine, { id, peers, dataDir: `${DATA_DIR}/raft`, joinUrl });
