/** Patroni keeps the leader lock of two PostgreSQL servers in Quorate, through the JSON gateway. */
import { spawnSync } from "node:child_process";
import { chownSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it, onTestFinished } from "vitest";
import {
  missingRequirement,
  nobody,
  postgresqlIsMissing,
  postgresqlPrograms,
} from "../../harness/real/requirements.ts";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";
import { run, start, startNodes } from "../programs.ts";

const ttlMs = 20_000;
const eventually = <Value>(read: () => Value) => expect.poll(read, { timeout: 120_000, interval: 500 });

async function startMember(name: string, urls: readonly string[]) {
  const dir = temporaryDirectory();
  const port = await freePortBlock(2);
  const bin = postgresqlPrograms();
  const options = { ...nobody(), cwd: dir, env: { ...process.env, HOME: dir } };
  const at = (number: number) => ({ listen: `127.0.0.1:${number}`, connect_address: `127.0.0.1:${number}` });
  const config = {
    scope: "test",
    name,
    etcd3: { hosts: urls.map((url) => new URL(url).host) },
    restapi: at(port + 1),
    watchdog: { mode: "off" },
    bootstrap: {
      dcs: { ttl: ttlMs / 1_000, loop_wait: 2, retry_timeout: 8 },
      initdb: ["no-sync", { auth: "trust" }, { locale: "C" }],
    },
    postgresql: {
      ...at(port),
      bin_dir: bin,
      data_dir: `${dir}/data`,
      use_pg_rewind: true,
      authentication: { superuser: { username: "postgres" }, replication: { username: "replica" } },
      parameters: { unix_socket_directories: dir, fsync: "off" },
      basebackup: { checkpoint: "fast" },
    },
  };
  chownSync(dir, options.uid ?? -1, options.gid ?? -1);
  writeFileSync(`${dir}/patroni.yml`, JSON.stringify(config));
  // PostgreSQL outlives Patroni.
  const stopDatabase = (): void =>
    void spawnSync(`${bin}/pg_ctl`, ["stop", "-D", "data", "-m", "immediate"], options);
  onTestFinished(stopDatabase);
  const launch = () => start(["patroni", "patroni.yml"], options);
  const patroni = launch();
  return {
    output: patroni.output,
    crash: () => patroni.stop().then(stopDatabase),
    restart: launch,
    is: async (role: string) =>
      (await fetch(`http://127.0.0.1:${port + 1}/${role}`, { method: "OPTIONS" })).ok,
    sql: (text: string) => run([`${bin}/psql`, "-XAtc", text, `postgres://postgres@127.0.0.1:${port}`]),
  };
}

it("Patroni keeps its primary while Quorate fails over, and replaces a dead primary", async ({ skip }) => {
  const missing = missingRequirement(["patroni"], false) ?? postgresqlIsMissing;
  skip(missing !== undefined, missing);
  skip(
    spawnSync("/usr/bin/python3", ["-c", "import etcd"]).status !== 0,
    "needs Debian's python3-etcd, which is not installed",
  );
  await using nodes = await startNodes();
  const first = await startMember("first", nodes.urls);
  await eventually(() => first.is("primary")).toBe(true);
  const second = await startMember("second", nodes.urls);
  await first.sql("CREATE TABLE steps AS SELECT 'before' AS step");
  await eventually(() => second.sql("TABLE steps")).toBe("before");

  // Patroni uses one node at a time. Killing each node in turn makes it switch.
  for (const index of nodes.urls.keys()) {
    await nodes.kill(index);
    await sleep(4_000);
  }
  await nodes.kill();
  await sleep(ttlMs + 2_000);
  expect([await first.is("primary"), await second.is("replica")]).toEqual([true, true]);
  expect(first.output()).not.toMatch(/demot/i);

  const crashedAt = performance.now();
  await first.crash();
  await eventually(() => second.is("primary")).toBe(true);
  expect(performance.now() - crashedAt, "the lease must expire first").toBeGreaterThan(ttlMs / 2);
  await eventually(() => second.sql("INSERT INTO steps VALUES ('after')")).toBe("INSERT 0 1");
  first.restart();
  await eventually(() => first.sql("TABLE steps")).toBe("before\nafter");
  await eventually(() => first.is("replica")).toBe(true);
});
