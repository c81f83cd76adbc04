// Replicas count billable requests, and retry after a timeout. The attempt that timed out may have been counted.
// Kind of bug: https://github.com/redis/jedis/issues/3187
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import pRetry from "p-retry";

export const invariant = "no replica bills more requests than it served";
export const createState = () => ({ isOpen: true, served: new Map() });
export const progress = ({ served }) => [...served.values()].reduce((sum, count) => sum + count, 0);
export async function eventually({ served }, { kv }) {
  const { entries } = await kv.list({ prefix: "usage/" });
  return entries.every(({ key, value }) => value <= served.get(key));
}

async function meter(state, name, count) {
  const key = `usage/${name}`;
  while (state.isOpen) {
    state.served.set(key, (state.served.get(key) ?? 0) + 1);
    const request = randomUUID();
    await pRetry(() => count(key, request, { signal: AbortSignal.timeout(2_000) }), {
      retries: 20,
      maxTimeout: 2_000,
      randomize: true,
    });
    await sleep(Math.random() * 3_000);
  }
}

export const buggy = ({ kv }, state, name) =>
  meter(state, name, (key, _request, options) => kv.increment(key, options));

export const correct = ({ kv }, state, name) =>
  meter(state, name, (key, request, options) =>
    kv.txn(
      {
        if: [{ key: `counted/${request}`, version: 0 }],
        then: [
          { put: `counted/${request}`, value: true },
          { increment: key, by: 1 },
        ],
      },
      options,
    ),
  );
