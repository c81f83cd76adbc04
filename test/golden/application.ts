/** The application that wrote the frozen data directory and backup. It uses every recipe that stores a record. */
import { once } from "node:events";
import { inspect } from "node:util";
import { type Cluster, defineMachine, join, type NodeCluster } from "quorate";
import { until } from "../harness/real/waiting.ts";

/** Returns a value of every kind that the state of a machine may contain. */
export function everyKind(): object {
  const bytes = Uint8Array.of(1, 2, 3, 4);
  const values = {
    primitives: [null, undefined, true, -0, 0.1, Number.NaN, -Infinity, -(2n ** 70n), "\u00e9\ud800"],
    sparse: Object.assign(new Array(3), { 1: "x", name: "y" }),
    keys: JSON.parse('{"__proto__":1,"constructor":2,"7":3}'),
    dates: [new Date(5), new Date(Number.NaN)],
    arrays: [bytes, bytes.subarray(1, 3), Float64Array.of(0.5), BigInt64Array.of(-1n), new Int8Array(0)],
    map: new Map<unknown, unknown>([[bytes, new Set([1, "1"])]]),
  };
  values.map.set("cycle", values);
  return values;
}

const ledger = defineMachine({
  name: "ledger",
  initial: () => ({ total: 0, values: {} }),
  apply(state, by: number) {
    if (state.total === 0) state.values = everyKind();
    state.total += by;
  },
  queries: { total: (state) => state.total },
});

export function startApplication(dataDir: string): Promise<NodeCluster> {
  return join({
    id: "a",
    dataDir,
    machines: [ledger],
    // The data must not depend on the date or the host.
    smallRevisions: true,
    failureDetector: "ttl",
    snapshots: { everyEntries: 20 },
  });
}

/** Writes the data, and returns the fields of each record and lease of a recipe, with their types. */
export async function writeData(cluster: Cluster): Promise<Record<string, unknown>> {
  await cluster.machine(ledger).propose(2);
  for (const value of ["text", { json: [1] }, Uint8Array.of(255)]) {
    await cluster.kv.putSequential("keys/", value);
  }
  await cluster.roles.add("reader", { read: ["keys/"] });
  await cluster.users.add("app", { roles: ["reader"], withToken: false });
  await cluster.queue("mail").send({ to: "a" }, { orderingKey: "a", deduplicationId: "1" });
  await cluster.once("migration", () => ({ rows: 3 }), { retentionMs: Infinity });
  await cluster.lock("export").run((lease) => lease.checkpoint({ row: 7 }));
  await cluster.barrier("maintenance").set();
  // Reading the signal tells the client that the lease is held on purpose.
  (await cluster.doubleBarrier("round", { parties: 1 }).enter()).signal.throwIfAborted();
  await cluster.group("workers").join({ id: "w", data: { port: 80 } });
  const schedule = cluster.schedule("report", "0 0 29 2 *", () => ({ pages: 2 }));
  await until("the schedule exists", async () => typeof (await schedule.info())?.runner === "string");
  await schedule.trigger({ wait: true });
  await schedule.pause();
  const shards = cluster.shards("tenants", { keys: ["t"] });
  let isWorking = false;
  const working = shards.run(async ({ signal }) => {
    isWorking = true;
    await once(signal, "abort");
  });
  await until("the shard runs", () => isWorking);
  const records = (await cluster.kv.list({ prefix: "quorate/" })).entries.map(({ key, value }) => [
    key,
    value,
  ]);
  const leases = (await cluster.lease.list({ prefix: "quorate/" })).map(({ name, data }) => [
    `lease ${name}`,
    data,
  ]);
  await Promise.all([shards.close({ timeoutMs: 0 }), working]);
  await cluster.machine(ledger).propose(3);
  return Object.fromEntries(
    [...records, ...leases].map(([name, value]) => [
      String(name).replace(/\b[\da-f]*\d[\da-f]*\b/g, "N"),
      typeOf(value),
    ]),
  );
}

function typeOf(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value === null ? "null" : typeof value;
  if (Array.isArray(value)) return value.map(typeOf);
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, typeOf(each)]));
}

/** Reads the data through the public API, as JSON. */
export async function readData(cluster: Cluster): Promise<object> {
  const schedule = cluster.schedule("report");
  const data = {
    total: await cluster.machine(ledger).query("total"),
    keys: (await cluster.kv.list({ prefix: "keys/" })).entries.map(({ key, value, modRevision }) => [
      key,
      // The fixtures have bytes as the JSON of a Uint8Array.
      Buffer.isBuffer(value) ? new Uint8Array(value) : value,
      modRevision,
    ]),
    users: await cluster.users.list(),
    messages: await cluster.queue("mail").peek("ready"),
    once: await cluster.once("migration", () => ({ rows: 0 }), { retentionMs: Infinity }),
    checkpoint: await cluster.lock("export").run((lease) => lease.lastCheckpoint()),
    barrier: await cluster.barrier("maintenance").isSet(),
    schedule: await schedule.info(),
    runs: await schedule.history(),
    shards: await cluster.shards("tenants").status(),
  };
  return JSON.parse(JSON.stringify(data));
}

/** Unlike a deep comparison, the text shows the order of keys, holes, cycles and the buffers of typed arrays. */
export const textOf = (value: unknown): string => inspect(value, { depth: null, showHidden: true });
