/**
 * A service that is killed in the middle of every kind of work. It uses only calls that all past builds have.
 *
 *   node service.js CHECKOUT FOLDER ADDRESS crash|fill
 */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { createRequire, syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { promisify } from "node:util";
import { ledger, wordList } from "./machines.js";

// The default `holder` of a lease contains the host name.
os.hostname = () => "host";
syncBuiltinESMExports();

const [checkout, folder, listen, task] = process.argv.slice(2);
const require = createRequire(`${checkout}/`);
const { connect, join } = require("quorate");
const hourMs = 3_600_000;
const yearMs = 8_760 * hourMs;
const never = "0 0 29 2 *";
const quiet = { onError() {} };

const cluster = await join({
  id: "a",
  listen,
  dataDir: `${folder}/store`,
  machines: [ledger],
  etcd: { listen: "http://127.0.0.1:0" },
  failureDetector: "ttl",
  sessionTtlMs: 2_000,
  requestTimeoutMs: 30_000,
  snapshots: { everyEntries: 50 },
});

/** Passes `start` a function that does `step` and then hangs. Resolves with the step's result. */
function hangingAfter(step, start) {
  return new Promise((resolve, reject) => {
    void start((work) => new Promise(() => Promise.resolve(step(work)).then(resolve, reject)));
  });
}

async function until(condition) {
  while (!(await condition())) await new Promise((resolve) => setTimeout(resolve, 20));
}

const idOf = ({ id }) => id;
const startCrashingRun = () =>
  hangingAfter(idOf, async (job) => {
    const schedule = cluster.schedule("crashing", never, job, quiet);
    if ((await schedule.info()).active.length === 0) await schedule.trigger();
  });
const lead = (work) => cluster.election("exporter").lead(work, quiet);

async function storeData() {
  await cluster.machine(ledger).propose(2);
  const { revision } = await cluster.kv.put("keys/text", "caf\u00e9");
  await cluster.kv.put("keys/json", { list: [1] });
  await cluster.kv.put("keys/bytes", Uint8Array.of(255));
  await cluster.kv.put("expiring", 1, { ttlMs: yearMs });
  await cluster.kv.put("attached", 1, { attached: true });
  await cluster.kv.put("quorate/schedule/overwritten", "{");
  await cluster.barrier("maintenance").set();
  await cluster.roles.add("app", { read: ["keys/"], write: ["large/"] });
  const etcd = (path, body) =>
    fetch(`${cluster.node.etcdUrl}/v3/${path}`, { method: "POST", body: JSON.stringify(body) });
  await etcd("lease/grant", { ID: 77, TTL: 600 });
  await etcd("kv/put", { key: btoa("leased"), value: btoa("1"), lease: 77 });
  return { revision, token: await cluster.users.add("app", { roles: ["app"] }) };
}

async function startMessages() {
  const mail = cluster.queue("mail", { visibilityTimeoutMs: 2_000 });
  await mail.send("dead");
  await (await mail.receive()).fail("No such address.");
  await mail.send("delayed", { delayMs: hourMs });
  await mail.send("delivered", { orderingKey: "k" });
  await hangingAfter(idOf, (handler) => mail.process(handler, { concurrency: 1 }));
  await mail.send("held back", { orderingKey: "k" });
  await mail.send("ready", { deduplicationId: "d" });
  const slow = cluster.queue("slow", { visibilityTimeoutMs: 500 });
  await slow.send("failed and crashed");
  await (await slow.receive()).nack({ delayMs: 0 });
  await slow.receive();
  await until(async () => (await slow.peek("ready")).length === 1);
}

async function startLeasedWork() {
  const saving = (data) => (lease) => lease.checkpoint(data);
  await cluster.once("done", () => ({ rows: 3 }), { retentionMs: yearMs });
  await hangingAfter(saving({ row: 1 }), (work) => cluster.once("started", work, { retentionMs: yearMs }));
  await hangingAfter(saving({ row: 2 }), (work) => cluster.lock("export").run(work));
  const shards = cluster.shards("tenants", { keys: ["t1"] });
  await hangingAfter(saving({ row: 3 }), (work) => shards.run(work));
}

async function startRuns() {
  const tenant = cluster.namespace("tenant/");
  const report = tenant.schedule("report", never, () => ({ pages: "\u00bd" }));
  await report.trigger({ wait: true });
  await report.pause();
  const fail = () => Promise.reject(new Error("The provider is down."));
  const retrying = cluster.schedule("retrying", never, fail, {
    ...quiet,
    maxAttempts: 2,
    retryDelayMs: hourMs,
  });
  const retried = await retrying.trigger();
  await until(async () => (await retrying.info()).active[0]?.failures === 1);
  const start = (name, step) =>
    hangingAfter(step, (job) => cluster.schedule(name, never, job, quiet).trigger());
  const active = await start("billing", (run) => run.checkpoint({ customer: 60 }).then(() => run.id));
  const requested = await cluster.schedule("billing").trigger();
  return { retried, active, requested, cancelled: await start("cancelling", idOf) };
}

async function startRaftNode() {
  const { startNode } = require("quorate/raft");
  const peers = { a: listen.replace(/\d+$/, (port) => Number(port) + 1) };
  const node = await startNode({ id: "a", peers, dataDir: `${folder}/raft`, machine: wordList() });
  await until(() => node.status().role === "leader");
  await node.propose(Buffer.from("in the snapshot"));
  await node.snapshot();
  return node;
}

/** The store keeps a response until the client's next command. */
async function exceedQuota(token) {
  const limits = ["limits", "--quota-bytes", "65536", "--endpoints", listen];
  await promisify(execFile)(process.execPath, [`${checkout}/packages/quorate/bin/quorate.js`, ...limits]);
  const client = connect({ endpoints: [listen], token, failureDetector: "ttl" });
  const code = await client.kv.put("large/value", "x".repeat(70_000)).catch((error) => error.code);
  if (code !== "QUOTA_EXCEEDED") throw new Error("The store accepted a value above its quota.");
}

async function fill() {
  const data = await storeData();
  await startMessages();
  await startLeasedWork();
  const runs = await startRuns();
  // After five crashes, the run has its last chance, and the leader must wait for it.
  const crashing = await startCrashingRun();
  void lead(() => process.exit(1));
  await until(async () => (await cluster.kv.get("quorate/wait/exporter"))?.value.reason === "lastChance");
  const { FencedResource, fileTermStore } = require("quorate/fencing");
  const resource = await FencedResource.open({ resource: "file", store: fileTermStore(`${folder}/term`) });
  await resource.run(34, () => {});
  const raft = await startRaftNode();
  await exceedQuota(data.token);
  await cluster.schedule("cancelling").cancel(runs.cancelled);
  await raft.propose(Buffer.from("in the log"));
  await cluster.machine(ledger).propose(3);
  const facts = { ...data, runs: { ...runs, crashing }, killedMs: Date.now() };
  writeFileSync(`${folder}/facts.json`, `${JSON.stringify(facts, undefined, 2)}\n`);
}

await (task === "fill" ? fill() : Promise.all([startCrashingRun(), hangingAfter(idOf, lead)]));
process.kill(process.pid, "SIGKILL");
