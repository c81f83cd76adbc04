// The application of `cases.mjs`, which finds some lines by their text.
import { randomBytes, randomInt, randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { performance as namedPerformance } from "node:perf_hooks";
import { exit, hrtime } from "node:process";
import { clearInterval, setTimeout as namedTimeout, setInterval } from "node:timers";
import { setTimeout as sleep } from "node:timers/promises";

async function addBlindly(kv) {
  const count = (await kv.get("count"))?.value ?? 0;
  await kv.put("count", count + 1);
  return count + 1;
}

async function addAtomically(kv) {
  let next;
  await kv.update("count", (count = 0) => (next = count + 1));
  return next;
}

async function issueNumbers(kv, numbers, add) {
  for (;;) {
    await sleep(randomInt(3_000));
    numbers.push(await add(kv));
  }
}

const waits = {
  named: (ms) => new Promise((resolve) => namedTimeout(resolve, ms)),
  global: (ms) => new Promise((resolve) => setTimeout(resolve, ms)),
  interval: (ms) =>
    new Promise((resolve) => {
      const timer = setInterval(() => resolve(clearInterval(timer)), ms);
    }),
  promise: (ms) => sleep(ms),
  signal: (ms) => once(AbortSignal.timeout(ms), "abort"),
};

const milliseconds = ([seconds, nanos]) => seconds * 1e3 + nanos / 1e6;

const clocks = {
  now: () => Date.now(),
  date: () => Date.parse(new Date().toISOString()),
  performance: () => performance.now(),
  namedPerformance: () => namedPerformance.now(),
  hrtime: () => milliseconds(process.hrtime()),
  namedHrtime: () => milliseconds(hrtime()),
  bigint: () => Number(process.hrtime.bigint()) / 1e6,
};

const draw = () => [randomUUID(), randomInt(1e9), randomBytes(8).join(), crypto.randomUUID(), Math.random()];
const load = () => readFile("package.json");
const quit = () => exit(1);

export { addAtomically, addBlindly, clocks, draw, issueNumbers, load, quit, waits };
