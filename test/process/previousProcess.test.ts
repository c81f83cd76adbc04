/** A restarted single node ends the sessions of its previous process, but only if that process is certainly gone. */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { connect } from "@quorate/client";
import { type JoinOptions, join } from "@quorate/node";
import { expect, it, onTestFinished } from "vitest";
import { temporaryDirectory } from "../storage/temporaryDirectory.ts";

type SessionFile = { scope: string; pid: number; sessions: { id: number; clusterId: string }[] };

const deadPid = spawnSync(process.execPath, ["-e", ""]).pid;

/** Leaves leases in the store, lets `edit` change the list of sessions, and starts the node again. */
async function restart(edit: (file: SessionFile) => unknown, options: Partial<JoinOptions> = {}) {
  const dataDir = temporaryDirectory();
  const path = `${dataDir}/.sessions.json`;
  const settings = { id: "a", dataDir, sessionTtlMs: 600_000, listen: "ws://127.0.0.1:0", ...options };
  const first = await join(settings);
  await first.kv.put("k", 1);
  await expect.poll(() => JSON.parse(readFileSync(path, "utf8")).pid, { timeout: 30_000 }).toBe(process.pid);
  const file: SessionFile = JSON.parse(readFileSync(path, "utf8"));
  expect(file.sessions.map(({ id }) => id)).toEqual(first.metrics().sessions.open.map(({ id }) => id));
  // `close()` releases the leases of the embedded client, so another client stands in for the previous process.
  const clients = [1, 2].map(() => connect({ endpoints: [first.node.address], sessionTtlMs: 600_000 }));
  onTestFinished(async () => void (await Promise.all(clients.map((client) => client.close()))));
  const [previous, remote] = clients;
  const { clusterId = "" } = (await previous?.lease.acquire("own")) ?? {};
  await previous?.lease.acquire("own-delayed", { lockDelayMs: 600_000 });
  await remote?.lease.acquire("remote");
  const sessions = previous?.metrics().sessions.open.map(({ id }) => ({ id, clusterId })) ?? [];
  await first.close();
  writeFileSync(path, JSON.stringify(edit({ ...file, pid: deadPid, sessions })));
  const second = await join(settings);
  onTestFinished(() => second.close());
  // The expiries enter the log before a write does.
  await second.kv.put("k", 2);
  return (await second.lease.list()).map(({ state }) => state);
}

it.each(["inline", "worker"] as const)(
  "frees its own leases after their lock delay (%s)",
  async (isolation) => {
    expect(await restart((file) => file, { isolation })).toEqual(["free", "delayed", "held"]);
  },
);

it.each<[string, (file: SessionFile) => unknown]>([
  ["the process id is in use", (file) => ({ ...file, pid: process.pid })],
  ["the process ran elsewhere", (file) => ({ ...file, scope: `other ${file.scope}` })],
  [
    "the sessions are of another cluster",
    (file) => ({ ...file, sessions: file.sessions.map(({ id }) => ({ id, clusterId: "x" })) }),
  ],
  ["the file is damaged", () => null],
])("frees nothing if %s", async (_, edit) => {
  expect(await restart(edit)).toEqual(["held", "held", "held"]);
});
