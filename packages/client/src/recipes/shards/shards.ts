/** Implements `cluster.shards`. */

import {
  AbortScope,
  afterEffect,
  type Backoff,
  backoffMs,
  invalidArgument,
  QuorateError,
  sleep,
  TaskSet,
} from "@quorate/base";
import { maxLeaseCapacity, maxListLimit } from "@quorate/protocol";
import type { Shard, ShardRunOptions, Shards, ShardsOptions, ShardsStatus } from "../../api/shards.ts";
import type { RequestOptions } from "../../api/types.ts";
import { encodeValue } from "../../encoding.ts";
import { requireLeaseOptions } from "../../lease/options.ts";
import { checkOptions, maxShardsPerWorker } from "../../options.ts";
import { type RecipePorts, requireRecipeName } from "../recipe.ts";
import { requireWork } from "../runWithLease.ts";
import { AssignmentStore, assignmentIn, type StoredAssignment } from "./assignment.ts";
import { isExpected, ShardWorker } from "./worker.ts";

/** With these limits, the assignment stays within the store's size limit for one value. */
const maxShards = 10_000;
const maxKeysBytes = 524_288;
const rejoinBackoff: Backoff = { firstMs: 200, capMs: 200 };

export function createShards(ports: RecipePorts, name: string, options: ShardsOptions): Shards {
  requireRecipeName("shard set name", name);
  const {
    keys,
    holder = ports.holder,
    maxPerWorker = maxShardsPerWorker,
  } = checkOptions("cluster.shards", options);
  requireLeaseOptions({ holder });
  const initialKeys = keys === undefined ? undefined : sortedKeys(keys);
  const store = new AssignmentStore(ports, name);
  const disposed = new AbortController();
  const running = new TaskSet(ports.hold);

  async function serve(
    work: (shard: Shard) => unknown,
    run: ShardRunOptions,
    signal: AbortSignal,
  ): Promise<void> {
    const membership = { capacity: maxLeaseCapacity, holder, priority: maxPerWorker, signal };
    const create = async (): Promise<unknown> => initialKeys && store.create(initialKeys, { signal });
    // Create the set once per cluster, so that a worker that joins again does not bring back a deleted set.
    let joinedCluster: string | undefined;
    while (!signal.aborted) {
      try {
        if (joinedCluster === undefined) await create();
        await using member = await ports.lease.acquire(store.workersLease, membership);
        if (joinedCluster !== undefined && joinedCluster !== member.clusterId) await create();
        joinedCluster = member.clusterId;
        await new ShardWorker(ports, store, member, { ...run, holder, work, signal }).run();
      } catch (error) {
        if (!isExpected(error) || (error.code === "CLOSED" && !error.retryable)) throw error;
        await sleep(ports.clock, backoffMs(ports.random, rejoinBackoff, 0), signal);
      }
    }
  }

  const sweep = (assignment: StoredAssignment, request: RequestOptions): Promise<void> =>
    store.sweep(assignment, request).catch((error: unknown) => {
      throw afterEffect(error, "The shard set was changed, but some old checkpoints may remain.");
    });

  return {
    name,
    async run(work, given = {}) {
      const run = checkRun(work, given);
      await running.run(new AbortScope(run.signal, disposed.signal), ({ signal }) =>
        serve(work, run, signal),
      );
    },
    async setKeys(newKeys, given = {}) {
      const request = checkOptions("shards.setKeys", given);
      await sweep(await store.update(sortedKeys(newKeys), request), request);
    },
    status: async (given = {}) => statusOf(ports, store, checkOptions("shards.status", given)),
    async remove(given = {}) {
      const request = checkOptions("shards.remove", given);
      await ports.kv.delete(store.key, request);
      await sweep(assignmentIn(undefined), request);
    },
    async [Symbol.asyncDispose]() {
      disposed.abort();
      await running.settled();
    },
  };
}

async function statusOf(
  { lease }: RecipePorts,
  store: AssignmentStore,
  options: RequestOptions,
): Promise<ShardsStatus | undefined> {
  const [{ keys, owners, modRevision }, workers, leases] = await Promise.all([
    store.read(options),
    store.workers(options),
    lease.list({ ...options, prefix: store.shardPrefix, limit: maxListLimit }),
  ]);
  if (modRevision === 0) return undefined;
  const byName = new Map(leases.map((info) => [info.name, info]));
  const shards: ShardsStatus["shards"][number][] = [];
  for (const key of keys) {
    const name = store.shardPrefix + key;
    // If the list reached its limit, read each missing lease separately. The limit can be reached because the list
    // includes the idle leases of removed shards.
    const info =
      byName.get(name) ?? (leases.length < maxListLimit ? undefined : await lease.get(name, options));
    const { holder = null, session = null, term = null } = info?.holders ? info : {};
    shards.push({ key, holder, session, term });
  }
  return {
    workers: workers.map(({ id, ...worker }) => ({
      ...worker,
      assigned: owners.filter((owner) => owner === id).length,
    })),
    shards,
  };
}

function checkRun(work: unknown, given: ShardRunOptions): ShardRunOptions {
  const options = checkOptions("shards.run", given);
  requireWork(work);
  return options;
}

function sortedKeys(keys: readonly string[]): readonly string[] {
  if (!Array.isArray(keys)) throw invalidArgument("The shard keys must be an array of strings.");
  for (const key of keys) requireRecipeName("shard key", key);
  if (keys.length > maxShards || encodeValue(keys, "list of shard keys").bytes.length > maxKeysBytes) {
    throw new QuorateError(
      "TOO_LARGE",
      `A shard set can have at most ${maxShards} keys, with a total size of at most ${maxKeysBytes} bytes.`,
    );
  }
  const sorted = keys.toSorted();
  const repeated = sorted.find((key, at) => key === sorted[at + 1]);
  if (repeated === undefined) return sorted;
  throw invalidArgument(`The shard key ${JSON.stringify(repeated)} appears twice.`);
}
