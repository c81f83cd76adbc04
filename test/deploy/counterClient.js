/**
 * Increments a counter until its standard input ends. Prints a JSON line with the outcome of each call.
 *
 *   node counterClient.js ENDPOINT...
 */
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "@quorate/client";

const { kv } = connect({ endpoints: process.argv.slice(2), env: process.env });
process.stdin.on("end", () => process.exit()).resume();
for (;;) {
  const startMs = performance.now();
  const outcome = await kv.increment("app/counter").then(
    (value) => ({ value }),
    (error) => ({ error: `${error.code}: ${error.message}` }),
  );
  console.log(JSON.stringify({ ...outcome, durationMs: Math.round(performance.now() - startMs) }));
  await sleep(10);
}
