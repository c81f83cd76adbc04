/**
 * An application that only embeds a node: `node application.js CHECKOUT OPTIONS`. For each line of input, it writes at
 * a fixed rate. Unlike load.ts, it loads and keeps nothing else, so that its memory is the cost of Quorate.
 */
import { randomBytes, randomInt } from "node:crypto";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import type { Job } from "./job.ts";

const [checkout, options] = process.argv.slice(2) as [string, string];
const quorate: typeof import("quorate") = createRequire(`${checkout}/bench/`)("quorate");
const { kv } = await quorate.join({ ...JSON.parse(options), requestTimeoutMs: 60_000 });
for await (const line of createInterface({ input: process.stdin })) {
  const { rate, seconds, keys, valueBytes }: Job = JSON.parse(line);
  // The random offset keeps the replicas from writing at the same moments, which would share their commits.
  const startMs = performance.now() + (Math.random() * 1_000) / rate;
  for (let sent = 0; sent < rate * seconds; sent += 1) {
    await sleep(Math.max(0, startMs + (sent * 1_000) / rate - performance.now()));
    await kv.put(`key/${10_000_000 + randomInt(keys)}`, randomBytes(valueBytes));
  }
  console.log("{}");
}
