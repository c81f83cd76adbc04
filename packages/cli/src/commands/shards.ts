import type { Run } from "../commandSpec.ts";
import { CommandFailure, exitCodes } from "../errors.ts";
import { print, textTable } from "../textTable.ts";
import { connected } from "./connection.ts";

export const runShards: Run = connected(async (cluster, [name = ""], options) => {
  const status = await cluster.shards(name).status();
  if (status === undefined) {
    throw new CommandFailure(exitCodes.notFound, `Shard set ${JSON.stringify(name)} not found.`);
  }
  const workers = status.workers.map(({ holder, session, assigned, concurrency }) =>
    [holder || "-", session, assigned, concurrency].map(String),
  );
  const shards = status.shards.map(({ key, holder, session, term }) =>
    [key, holder, session, term].map((cell) => String(cell || "-")),
  );
  print(options, status, [
    ...textTable(["WORKER", "SESSION", "SHARDS", "LIMIT"], workers),
    "",
    ...textTable(["SHARD", "OWNER", "SESSION", "TERM"], shards),
  ]);
});
