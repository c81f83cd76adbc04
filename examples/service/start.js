/** Starts three replicas of the service on one HTTP port, and restarts any that exits. */
import cluster from "node:cluster";
import { homedir } from "node:os";
import { fileURLToPath } from "node:url";

const port = Number(process.env.PORT ?? 3000);
const ids = ["a", "b", "c"];
process.env.QUORATE_PEERS = ids.map((id, at) => `${id}=ws://127.0.0.1:${port + 1 + at}`).join(",");
// A path in the release directory would be empty after the next deploy.
process.env.QUORATE_DATA_DIR ??= `${homedir()}/quorate-data/service/{id}`;
cluster.setupPrimary({ exec: fileURLToPath(new URL("./service.js", import.meta.url)) });
let isStopping = false;

/** A replacement keeps the id, and with it the node's port and directory. */
function start(id) {
  if (isStopping) return;
  const worker = cluster.fork({ QUORATE_ID: id });
  worker.once("listening", () =>
    console.log(`Replica ${id} (pid ${worker.process.pid}): http://127.0.0.1:${port}`),
  );
  worker.once("exit", () => isStopping || setTimeout(start, 1_000, id));
}

for (const id of ids) start(id);
for (const name of ["SIGINT", "SIGTERM"]) {
  process.on(name, () => {
    isStopping = true;
    for (const worker of Object.values(cluster.workers)) worker.process.kill();
  });
}
