/**
 * Writes under a lease with a token, with a client certificate and through an embedded node, until standard input ends.
 * Prints the writes of the slowest client. A failed write or a lost lease ends the process with an error.
 */
import { connect, join } from "quorate";

const [listen, ...endpoints] = process.argv.slice(2);
const caFile = "certs/ca.crt";
const tlsOf = (name) => ({ caFile, certFile: `certs/${name}.crt`, keyFile: `certs/${name}.key` });
const clusters = [
  connect({ endpoints, tokenFile: "billing.token", tls: { caFile } }),
  connect({ endpoints, tls: tlsOf("client-billing") }),
  await join({ id: "app", listen, seeds: endpoints, learner: true, dataDir: "data", tls: tlsOf("node-app") }),
];
const writes = clusters.map(() => 0);
process.stdin.resume();
setInterval(() => console.log(Math.min(...writes)), 100).unref();

await Promise.all(
  clusters.map(async (cluster, at) => {
    const name = `billing/${at}`;
    const lease = await cluster.lease.acquire(name, { ttlMs: 10_000 });
    while (!process.stdin.readableEnded) {
      await cluster.kv.put(name, writes[at], { fence: lease });
      lease.signal.throwIfAborted();
      writes[at] += 1;
    }
    const { version } = await cluster.kv.get(name);
    if (version !== writes[at]) throw new Error(`${name} has version ${version} after ${writes[at]} writes.`);
    await cluster.close();
  }),
);
