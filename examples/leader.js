/** Elects one leader among all processes that run this script. If the leader stops or dies, another takes over. */
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "quorate";

const cluster = connect({ endpoints: ["ws://127.0.0.1:7101", "ws://127.0.0.1:7102", "ws://127.0.0.1:7103"] });
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => cluster.close());

await cluster.election("example").lead(async (lease) => {
  while (!lease.signal.aborted) {
    const step = await cluster.kv.increment("example/step");
    console.log(`step ${step} under term ${lease.term}`);
    await sleep(1_000, undefined, { signal: lease.signal });
  }
});
