/**
 * Acquires a lease and checks it continuously. Prints JSON lines with timestamps from the host's monotonic
 * clock.
 *
 *   node leaseHolder.js ENDPOINTS NAME TTL DETECTOR       commands on standard input: release | block MS
 */
import { createInterface } from "node:readline";
import { connect } from "@quorate/client";

const [endpoints = "", name = "", ttlMs = "", failureDetector] = process.argv.slice(2);
const cluster = connect({ endpoints: endpoints.split(","), sessionTtlMs: Number(ttlMs), failureDetector });

function nowMs() {
  return Number(process.hrtime.bigint()) / 1e6;
}

function report(line) {
  process.stdout.write(`${JSON.stringify(line)}\n`);
}

report({ kind: "waiting" });
const lease = await cluster.lease.acquire(name);
lease.check();
report({ kind: "held", atMs: nowMs(), term: lease.term });
let lastMs = nowMs();
let isOver = false;

/** Reads the time first, so that the lease is known to be valid at or after that time. */
function check() {
  if (isOver) return;
  const readMs = nowMs();
  try {
    lease.check();
    lastMs = readMs;
    setImmediate(check);
  } catch (error) {
    isOver = true;
    report({ kind: "over", lastMs, reason: error.reason });
  }
}
check();

createInterface({ input: process.stdin }).on("line", async (line) => {
  const [command, ms] = line.split(" ");
  if (command === "block") {
    const endMs = nowMs() + Number(ms);
    while (nowMs() < endMs);
    check();
    return;
  }
  report({ kind: "releasing", atMs: nowMs() });
  await lease.release();
  await cluster.close();
  process.exit(0);
});
