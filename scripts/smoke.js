/** Runs the parts of Quorate that depend on the operating system. It needs only Node.js and the built package. */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

const require = createRequire(import.meta.url);
const { connect, join } = require("quorate");
const { fileTermStore } = require("quorate/fencing");
const bin = resolve(require.resolve("quorate"), "../bin.js");
const quorate = (...args) => promisify(execFile)(process.execPath, [bin, ...args]);
const basePort = Number(process.argv[2] ?? 7_301);
const root = mkdtempSync(resolve(tmpdir(), "quorate smøke-"));
const requestTimeoutMs = 60_000;

async function until(isTrue) {
  for (let tries = 0; !(await isTrue()); await sleep(100)) assert(++tries < 600, `Timed out: ${isTrue}`);
}

for (const isolation of ["inline", "worker", "process"]) {
  const dataDir = resolve(root, "new", isolation);
  const options = { id: "a", dataDir, isolation, requestTimeoutMs, snapshots: { everyEntries: 10 } };
  const first = await join(options);
  for (let count = 0; count < 60; count += 1) await first.kv.increment("count");
  await until(() => readdirSync(dataDir).includes("snapshots"));
  await first.close();
  const second = await join(options);
  assert.equal((await second.kv.get("count")).value, 60);
  await second.close();
  console.log(`ok: a node with isolation "${isolation}" restarts`);
}

await fileTermStore(resolve(root, "term")).write(1);
console.log("ok: a fenced resource stores its term");

const endpoints = [0, 1, 2].map((at) => `ws://127.0.0.1:${basePort + at}`);
const flags = ["--base-port", String(basePort), "--data-dir", resolve(root, "cluster")];
const supervisor = spawn(process.execPath, [bin, "cluster", ...flags], { stdio: "ignore" });
process.on("exit", () => supervisor.kill());
const client = connect({ endpoints, requestTimeoutMs });
const nodes = async () => (await client.status()).nodes.filter(({ role }) => role !== "unreachable");
await client.kv.put("key", 1);
await assert.rejects(join({ id: "a", dataDir: resolve(root, "cluster/a"), directoryWaitMs: 0 }), {
  code: "IN_USE",
});
await until(async () =>
  (await nodes()).some(({ role, pid }) => role === "leader" && process.kill(pid, "SIGKILL")),
);
await client.kv.put("key", 2);
await until(async () => (await nodes()).length === 3);
console.log("ok: a cluster locks its directories, and survives a killed leader");

const backup = resolve(root, "backup");
await quorate("snapshot", "save", backup, "--endpoints", endpoints.join(), "--timeout", "60s");
supervisor.kill();
await until(async () => (await nodes()).length === 0);
await client.close();
const dataDir = resolve(root, "restored");
await quorate("snapshot", "restore", backup, "--id", "a", "--listen", endpoints[0], "--data-dir", dataDir);
const restored = await join({ id: "a", listen: endpoints[0], dataDir, requestTimeoutMs });
assert.equal((await restored.kv.get("key")).value, 2);
await restored.close();
console.log("ok: the nodes end with their supervisor, and a backup is restored");

if (process.platform === "win32") await assert.rejects(quorate("lock", "a", "--", "cmd"), /WSL/);
rmSync(root, { recursive: true, maxRetries: 10 });
