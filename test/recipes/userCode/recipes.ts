/** Connects each recipe to the application of the scenario. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Lease, Lock, Registration, RunRecord, ScheduleRun, Shard } from "@quorate/client";
import { expect } from "vitest";
import {
  type Application,
  type Attempt,
  name,
  type Recipe,
  type Replica,
  replicaNames,
} from "./application.ts";

function lead(application: Application): Recipe {
  return {
    units: [name],
    start(replica) {
      const { cluster, guard, onError } = replica;
      const stop = new AbortController();
      const options = { ...guard, signal: stop.signal, onError };
      cluster
        .election(name)
        .lead((lease) => replica.work(under(lease), true), options)
        .catch(onError);
      return async () => stop.abort();
    },
    participants: async () => (await application.observer.election(name).candidates()).length,
  };
}

function under(lease: Lease): Attempt {
  return { unit: name, signal: lease.signal, grant: lease, fence: lease };
}

function shards(application: Application): Recipe {
  const keys = ["a", "b", "c"];
  return {
    units: keys,
    start(replica) {
      const { cluster, guard, onError } = replica;
      const worker = cluster.shards(name, { keys });
      const work = (shard: Shard) =>
        replica.work({ unit: shard.key, signal: shard.signal, grant: shard, fence: shard }, true);
      worker.run(work, { ...guard, onError }).catch(onError);
      return (stop) => worker.close(stop);
    },
    participants: async () => (await application.observer.shards(name).status())?.workers.length ?? 0,
  };
}

function schedule(application: Application): Recipe {
  const { observer } = application;
  const control = observer.schedule(name);
  const history = async () => (await control.history({ limit: 1_000 })).toReversed();
  return {
    start(replica) {
      const job = ({ id, signal, lease }: ScheduleRun) =>
        replica.work({ unit: id, slot: name, signal, grant: lease, fence: lease });
      const own = replica.cluster.schedule(name, "*/10 * * * * *", job, {
        ...replica.limit,
        onError: replica.onError,
      });
      return (stop) => own.close(stop);
    },
    async participants() {
      const info = await control.info();
      return info === undefined ? 0 : info.standbys + Number(info.runner !== null);
    },
    failed: async () => (await history()).filter(({ status }) => status === "failed").map(({ id }) => id),
    async check() {
      const started = [...application.units.keys()].sort();
      let records: RunRecord[] = [];
      const open = (): number[] => {
        const all: number[] = [];
        for (
          let ms = Date.parse(started[0] as string);
          ms <= Date.parse(started.at(-1) as string);
          ms += 10_000
        ) {
          all.push(ms);
        }
        return all.filter((ms) => {
          const found = records.filter(
            ({ scheduledMs, throughMs = scheduledMs }) => scheduledMs <= ms && ms <= throughMs,
          );
          expect(found.length, `the records of ${ms}: ${JSON.stringify(found)}`).toBeLessThan(2);
          return found.length === 0;
        });
      };
      await application.eventually("each occurrence ends in the history", 120_000, async () => {
        records = await history();
        return (
          open()
            .map((ms) => new Date(ms).toISOString())
            .join() || true
        );
      });
      for (const record of records) {
        const { doneMs, attempts } = application.unit(record.id);
        const text = JSON.stringify(record);
        if (record.status === "completed") expect(doneMs, text).toBeGreaterThan(0);
        if (record.status === "failed") expect(record.error, text).toBeTruthy();
        if (record.status === "missed" || record.status === "skipped") expect(attempts.length, text).toBe(0);
      }
    },
  };
}

function queue(application: Application): Recipe {
  const { observer } = application;
  const control = observer.queue<string>(name);
  const sent: string[] = [];
  const dead = () => control.peek("dead", { limit: 1_000 });
  let next = 0;
  return {
    start(replica) {
      const own = replica.cluster.queue<string>(name);
      void retry(replica, async () => {
        const body = `m${next++}`;
        application.unit(body).dueMs = Date.now();
        await own.send(body, next % 10 > 7 ? { orderingKey: "key" } : {});
        sent.push(body);
        await sleep(5_000);
      });
      const worker = own.process(
        (message) => replica.work({ unit: message.body, signal: message.signal, grant: message }),
        { ...replica.limit, onError: replica.onError },
      );
      return (stop) => worker.close(stop);
    },
    participants: async () => (await control.stats()).idleWorkers,
    failed: async () => (await dead()).map(({ body }) => body),
    async check() {
      const expected = [...sent];
      await application.eventually(
        "each message is handled, is dead or waits for a dead one",
        360_000,
        async () => {
          const letters = await dead();
          for (const letter of letters) expect(letter.reason, letter.body).toBeTruthy();
          const isKeyBlocked = letters.some(({ orderingKey }) => orderingKey !== undefined);
          const parked = [...letters, ...(isKeyBlocked ? await control.peek("heldBack") : [])];
          const isOpen = (body: string) =>
            application.unit(body).doneMs < 0 && !parked.some((each) => each.body === body);
          return expected.filter(isOpen).join() || true;
        },
      );
    },
  };
}

/** The application's code is the health check. */
function group(application: Application): Recipe {
  const { observer } = application;
  return {
    units: replicaNames,
    start(replica) {
      const { cluster, onError } = replica;
      let member: Registration | undefined;
      const check = async (signal: AbortSignal): Promise<void> => {
        if (await replica.misbehave(replica.name, signal)) return;
        if (member !== undefined && member.lease.remainingMs() > 0) application.progress(replica.name);
      };
      const stop = new AbortController();
      const healthCheck = { check, intervalMs: 2_000 };
      const options = { id: replica.name, data: replica.id, healthCheck, onError, signal: stop.signal };
      void retry(replica, () => cluster.group(name).join(options)).then((joined) => {
        member = joined;
      });
      return async (stopping) => {
        if (member === undefined) stop.abort();
        await member?.leave(stopping).catch(onError);
      };
    },
    async participants() {
      const members = await observer.group(name).members();
      return members.filter(({ id, data }) => application.replicas.get(id)?.id === data).length;
    },
  };
}

/** The application's code is the listener. */
function cache(application: Application): Recipe {
  const seen = new Map<Replica, number>();
  let written = 0;
  let next = 0;
  return {
    units: replicaNames,
    start(replica) {
      const { cluster, onError } = replica;
      const options = { onError };
      if (replica.name === "a") {
        void retry(replica, async () => {
          await cluster.kv.put(`${name}/key`, ++next);
          written = next;
        });
      }
      const opening = retry(replica, () => cluster.kv.cache<number>(`${name}/`, options));
      void opening.then((opened) =>
        opened?.onChange(async ([change]) => {
          const value = change?.entry?.value ?? 0;
          application.require(
            value > (seen.get(replica) ?? 0),
            "changes arrive once and in order",
            () => `${value}`,
          );
          seen.set(replica, value);
          if (!(await replica.misbehave(replica.name, undefined))) application.progress(replica.name);
        }),
      );
      return async () => (await Promise.race([opening, undefined]))?.close();
    },
    participants: async () =>
      [...application.replicas.values()].filter((each) => (seen.get(each) ?? 0) >= written).length,
  };
}

/** Repeats a call until it succeeds or the replica stops. */
async function retry<T>(replica: Replica, call: () => Promise<T>): Promise<T | undefined> {
  for (; !replica.isStopping; await sleep(1_000)) {
    const result = await call().catch(replica.onError);
    if (result !== undefined) return result;
  }
  return undefined;
}

/** A recipe that runs the work once per call, and that the application calls in a loop. */
function called(application: Application, call: (replica: Replica) => Promise<unknown>): Recipe {
  const returnedMs = new Map<Replica, number>();
  return {
    isUnsupervised: true,
    start(replica) {
      void retry(replica, () => call(replica).then(() => void returnedMs.set(replica, Date.now())));
      return async () => {};
    },
    participants: async () =>
      [...application.replicas.values()].filter(
        (each) => (returnedMs.get(each) ?? -Infinity) > Date.now() - 5_000,
      ).length,
  };
}

function holding(replica: Replica, lock: Lock): Promise<void> {
  return lock.run((lease) => replica.work(under(lease)), replica.guard);
}

/** All replicas ask for the same key, which changes every few seconds. */
function once(application: Application): Recipe {
  const results = new Map<string, string>();
  return called(application, async (replica) => {
    // Without this delay, the same replica could be the first to ask for every key.
    await sleep(Math.random() * 3_000);
    const unit = `${name}/${Math.floor(Date.now() / 3_000)}`;
    const { cluster } = replica;
    const { result } = await cluster.once(
      unit,
      async (lease) => {
        await replica.work({ ...under(lease), unit });
        return `${replica.id} in term ${lease.term}`;
      },
      { retentionMs: Infinity },
    );
    const first = results.get(unit) ?? result;
    application.require(result === first, "a key has one result", () => `${unit}: ${first}, and ${result}`);
    results.set(unit, first);
  });
}

export const recipes: Readonly<Record<string, (application: Application) => Recipe>> = {
  lead,
  shards,
  schedule,
  queue,
  group,
  cache,
  lock: (application) => called(application, (replica) => holding(replica, replica.cluster.lock(name))),
  semaphore: (application) => ({
    ...called(application, (replica) => holding(replica, replica.cluster.semaphore(name, { capacity: 2 }))),
    capacity: 2,
  }),
  once,
};
