/** The store's operations in the group `wide`. go/wide.go has the same operations for etcd's Go client. */
import assert from "node:assert";
import type { KeyValueStore } from "quorate";
import { below, keyAt, value } from "../compare/data.ts";
import type { Job, OnClose, Operations } from "../compare/job.ts";

/** The number of keys that `delete-range` writes beforehand. go/wide.go has the same value. */
export const deletedKeys = 5_000;

/** The prefix of the keys that the reading operations share. */
export const prefixOf = ({ keys, valueBytes }: Pick<Job, "keys" | "valueBytes">): string =>
  `${keys}x${valueBytes}/`;

/** Writes the first `count` keys of a prefix, 100 to a transaction. */
async function write(kv: KeyValueStore, job: Job, prefix: string, count: number): Promise<void> {
  const puts = Array.from({ length: count }, (_, at) => ({ put: keyAt(at, prefix), value: value(job) }));
  const commits = Array.from({ length: Math.ceil(count / 100) }, () => kv.txn({ then: puts.splice(0, 100) }));
  for (const { succeeded } of await Promise.all(commits)) assert(succeeded);
}

/** Peers share servers, so only the first one writes the data. Returns the revision at which the prefix began. */
async function ensure(kv: KeyValueStore, prefix: string, fill: () => Promise<unknown>): Promise<number> {
  // After a write, the client reads from the leader, as etcd's client does here.
  await kv.put("probe", "");
  if ((await kv.count({ prefix })) === 0) await fill();
  return Number((await kv.get(keyAt(0, prefix)))?.createRevision);
}

export function readOperations(job: Job, kv: KeyValueStore, onClose: OnClose): Operations {
  const prefix = prefixOf(job);
  const filled = (operation: () => Promise<unknown>) => async () => {
    await ensure(kv, prefix, () => write(kv, job, prefix, job.keys));
    return operation;
  };
  return {
    read: filled(async () => {
      assert.equal((await kv.get(keyAt(below(job.keys), prefix)))?.bytes.length, job.valueBytes);
    }),
    pages: filled(async () => {
      let seen = 0;
      for await (const { entries } of kv.pages({ prefix })) seen += entries.length;
      assert.equal(seen, job.keys);
    }),
    "count-prefix": filled(async () => assert.equal(await kv.count({ prefix }), job.keys)),
    cache: filled(async () => {
      await using cache = await kv.cache(prefix);
      assert.equal(cache.size, job.keys);
    }),
    async "wait-for"() {
      await ensure(kv, prefix, () => write(kv, job, prefix, job.keys));
      const cache = await kv.cache(prefix);
      onClose(() => cache.close());
      return async (caller) => {
        const { revision } = await kv.put(keyAt(caller, prefix), value(job));
        await cache.waitFor();
        assert.equal(cache.getEntry(keyAt(caller, prefix))?.modRevision, revision);
      };
    },
    async earlier() {
      const prefix = `earlier-${job.keys}/`;
      const revision = await ensure(kv, prefix, async () => {
        for (const _ of ["earlier", "later"]) await write(kv, job, prefix, 10);
        for (let left = job.keys; left > 0; left -= 1_000) await write(kv, job, "later/", 1_000);
      });
      return async () => {
        const { entries } = await kv.list({ prefix }, { revision });
        assert(entries.length === 10 && entries[0]?.version === 1, "The list is wrong.");
      };
    },
    async replay() {
      const prefix = `replay-${job.keys}/`;
      const put = (at: number) => kv.put(keyAt(at, prefix), value(job));
      const from = await ensure(kv, prefix, () =>
        Promise.all(Array.from({ length: job.keys }, (_, at) => put(at))),
      );
      return async () => {
        let seen = 0;
        for await (const _ of kv.watch({ prefix }, { from })) if (++seen === job.keys) break;
        assert.equal(seen, job.keys);
      };
    },
  };
}

export function writeOperations(job: Job, kv: KeyValueStore): Operations {
  const own = `${job.op}-${process.pid}-${job.keys}-${job.callers}/`;
  return {
    object() {
      const items = Array.from({ length: job.keys }, (_, id) => ({
        id,
        name: `Item ${id}`,
        tags: ["a", "b"],
      }));
      return async (caller) => {
        await kv.put(keyAt(caller, own), items);
        assert.equal((await kv.get<unknown[]>(keyAt(caller, own)))?.value.length, job.keys);
      };
    },
    "txn-puts": () => (caller) => write(kv, job, `txn-${caller}/`, job.keys),
    update: () => async (caller) => assert(await kv.update(keyAt(caller, own), () => value(job))),
    increment() {
      const counts: number[] = [];
      return async (caller) => {
        const count = await kv.increment(keyAt(caller, own));
        assert.equal(count, (counts[caller] ?? count - 1) + 1);
        counts[caller] = count;
      };
    },
    async "delete-range"() {
      await write(kv, job, own, deletedKeys);
      return async (_, serial) => {
        const range = { from: keyAt(serial * job.keys, own), to: keyAt((serial + 1) * job.keys, own) };
        assert.equal(await kv.deleteRange(range), job.keys);
      };
    },
  };
}
