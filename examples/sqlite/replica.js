/** Usage: node replica.js a|b|c [URL OF A NODE TO JOIN] */
import { Database } from "./database.js";
import { serve } from "./server.js";

const [id, joinUrl] = process.argv.slice(2);
const { DATA_DIR = `quorate-data/sqlite/${id}`, FIRST_PORT = 7501 } = process.env;
const peers = Object.fromEntries(
  [..."abc"].map((name, n) => [name, `ws://127.0.0.1:${Number(FIRST_PORT) + n}`]),
);

await serve(new Database(DATA_DIR), { id, peers, dataDir: `${DATA_DIR}/raft`, joinUrl });
