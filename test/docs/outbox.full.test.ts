import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { promisify } from "node:util";
import { join } from "@quorate/node";
import { expect, it, onTestFinished } from "vitest";
import { startPostgresql } from "../harness/real/databaseServers.ts";
import { postgresqlIsMissing } from "../harness/real/requirements.ts";
import { root } from "../tidy/repoFiles.ts";

it("the outbox example publishes each event once and in order if its relay is killed", async ({ skip }) => {
  if (postgresqlIsMissing !== undefined) skip(postgresqlIsMissing);
  await using server = await startPostgresql();
  await using cluster = await join({ id: "a", listen: "ws://127.0.0.1:0" });
  const database = await server.connect();
  const [{ port } = {}] = await database.rows("SHOW port");
  const env = {
    DATABASE_URL: `postgresql://postgres@127.0.0.1:${port}`,
    QUORATE_ENDPOINTS: cluster.node.address,
  };
  const options = { cwd: `${root}/examples/outbox`, env };
  const startRelay = () => {
    const relay = spawn(process.execPath, ["relay.js"], { ...options, stdio: ["ignore", "pipe", "inherit"] });
    onTestFinished(() => void relay.kill("SIGKILL"));
    return relay;
  };
  await promisify(execFile)(process.execPath, ["order.js", "150"], options);

  const first = startRelay();
  await once(first.stdout, "data");
  first.kill("SIGKILL");
  const second = startRelay();
  await expect.poll(() => database.rows("SELECT 1 FROM outbox LIMIT 1"), { timeout: 60_000 }).toEqual([]);
  second.kill("SIGTERM");
  expect(await once(second, "exit")).toEqual([0, null]);
  await database.close();

  const messages = await cluster.queue<{ id: string }>("order-events").peek("ready", { limit: 1_000 });
  expect(messages.map(({ body }) => Number(body.id))).toEqual(Array.from({ length: 150 }, (_, n) => n + 1));
});
