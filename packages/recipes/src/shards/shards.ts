/** Implements `cluster.shards`. */

import { afterEffect, requireFunction } from "@quorate/base";
import type { FencedOptions, RequestOptions } from "@quorate/client-base";
import { HealthMonitor } from "@quorate/client-base/internal";
import { maxLeaseCapacity } from "@quorate/protocol";
import type { StopOptions } from "../api/recipes.ts";
import type { Shards, ShardsOptions, ShardsStatus } from "../api/shards.ts";
import { checkOptions, maxShardsPerWorker } from "../options.ts";
import { isInsideWork, type RecipePorts, requireRecipeName } from "../recipe.ts";
import type { SupervisedTask } from "../supervision/task.ts";
import { AssignmentStore, assignmentIn, runnersOf, type StoredAssignment } from "./assignment.ts";
import { adding, creating, type KeyChange, removing, replacing } from "./keys.ts";
import { type Failure, ShardWorker, type WorkerOptions } from "./worker.ts";

export function createShards(ports: RecipePorts, name: string, options: ShardsOptions): Shards {
  requireRecipeName("shard set name", name);
  const {
    keys,
    ttlMs = ports.lease.defaults.ttlMs,
    holder = ports.lease.defaults.holder,
    concurrency = maxShardsPerWorker,
  } = checkOptions("cluster.shards", options);
  const creation = keys === undefined ? undefined : creating(name, keys);
  const store = new AssignmentStore(ports, name);
  const tasks = new Set<SupervisedTask<string>>();
  let isClosed = false;

  async function serve(worker: WorkerOptions): Promise<void> {
    const { task, health } = worker;
    const signal = task.stopping;
    const membership = { capacity: maxLeaseCapacity, holder, ttlMs, priority: concurrency, signal };
    const create = async (): Promise<unknown> => creation && store.update(creation, { signal });
    // Create the set once per cluster, so that a worker that joins again does not bring back a deleted set.
    let joinedCluster: string | undefined;
    let failure: Failure | undefined;
    tasks.add(task);
    const joining = task.repeat(async (recovered) => {
      if (health !== undefined) await task.untilHealthy(health, signal);
      if (joinedCluster === undefined) await create();
      await using member = await ports.lease.acquire(store.workersLease, membership);
      if (joinedCluster !== undefined && joinedCluster !== member.clusterId) await create();
      joinedCluster = member.clusterId;
      recovered();
      failure = await new ShardWorker(ports, store, member, worker).run();
    });
    await joining.finally(() => tasks.delete(task));
    if (failure !== undefined) throw failure.error;
    if (!isClosed && !worker.signal?.aborted) ports.supervisor.requireOpen();
  }

  async function close(given: StopOptions = {}): Promise<void> {
    const { timeoutMs, signal } = checkOptions("shards.close", given);
    isClosed = true;
    const closing = Promise.all([...tasks].map((task) => task.close(timeoutMs, signal)));
    if (!isInsideWork(ports, (lease) => lease.startsWith(store.shardPrefix))) await closing;
  }

  return {
    name,
    async run(work, given = {}) {
      const run = checkOptions("shards.run", given);
      requireFunction(work, "The work");
      const { signal, onError, healthCheck } = run;
      const subject = `shards ${JSON.stringify(name)}`;
      const health = healthCheck && new HealthMonitor(ports, subject, healthCheck);
      const supervision = { recipe: "shards", name, signal, onError };
      if (isClosed) return;
      await ports.supervisor.run(supervision, (task) => serve({ ...run, holder, ttlMs, work, task, health }));
    },
    ...changeMethods(ports, store),
    status: async (given = {}) => statusOf(ports, store, checkOptions("shards.status", given)),
    close,
    [Symbol.asyncDispose]() {
      for (const task of tasks) task.warnIfNew();
      return close();
    },
  };
}

function changeMethods(
  ports: RecipePorts,
  store: AssignmentStore,
): Pick<Shards, "setKeys" | "addKeys" | "removeKeys" | "remove"> {
  const sweep = (assignment: StoredAssignment, request: FencedOptions): Promise<void> =>
    store.sweep(assignment, request).catch((error: unknown) => {
      throw afterEffect(error, "The shard set was changed, but some old checkpoints may remain.");
    });
  // An addition sweeps too, because it can keep the sweep of a concurrent removal from deleting anything.
  const change = (call: string, given: FencedOptions | undefined, changeOf: () => KeyChange): Promise<void> =>
    ports.kv.write(call, given, async (request) => sweep(await store.update(changeOf(), request), request));
  return {
    setKeys: (keys, given) => change("shards.setKeys", given, () => replacing(store.name, keys)),
    addKeys: (keys, given) => change("shards.addKeys", given, () => adding(keys)),
    removeKeys: (keys, given) => change("shards.removeKeys", given, () => removing(keys)),
    remove: (given) =>
      ports.kv.write("shards.remove", given, async (request) => {
        await ports.kv.delete(store.key, request);
        await sweep(assignmentIn(undefined), request);
      }),
  };
}

async function statusOf(
  { lease }: RecipePorts,
  store: AssignmentStore,
  options: RequestOptions,
): Promise<ShardsStatus | undefined> {
  const [assignment, workers, leases] = await Promise.all([
    store.read(options),
    store.workers(options),
    lease.list({ ...options, prefix: store.shardPrefix }),
  ]);
  if (assignment.modRevision === 0) return undefined;
  const runners = runnersOf(assignment);
  const byName = new Map(leases.map((info) => [info.name, info]));
  const shards = assignment.keys.map((key) => {
    const info = byName.get(store.shardPrefix + key);
    const { holder = null, session = null, term = null } = info?.holders ? info : {};
    return { key, holder, session, term };
  });
  return {
    workers: workers.map(({ id, ...worker }) => ({
      ...worker,
      assigned: runners.filter((runner) => runner === id).length,
    })),
    shards,
  };
}
