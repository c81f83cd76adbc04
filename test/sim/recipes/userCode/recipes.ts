/** Connects each recipe to the application of the scenario. */

import { AbortScope, withTimeout } from "@quorate/base";
import type { Lease, Lock, Registration, RunRecord, ScheduleRun, Shard } from "@quorate/client";
import { expect } from "vitest";
import { type Application, type Attempt, type Replica, ttlMs } from "./application.ts";
import { name, type Recipe } from "./scenario.ts";

const maxAttempts = 3;
const timeoutMs = 2_000;

function lead(application: Application): Recipe {
  const durations = { ttlMs, renewDeadlineMs: 2_500, renewIntervalMs: 750 };
  return {
    ...endless(application, [name]),
    start(replica) {
      const { client, healthCheck, onError } = replica;
      const election = client.cluster.election(name, durations);
      const work = async (lease: Lease): Promise<void> => {
        using until = new AbortScope(lease.signal, lease.handoverSignal);
        await replica.work(under(lease), until.signal);
      };
      const stop = new AbortController();
      const options = { signal: stop.signal, maxAttempts: 4, healthCheck, onError };
      // If the work throws, `lead` rejects.
      void retry(replica, () => election.lead(work, options));
      return async () => stop.abort();
    },
    participants: async () => (await application.run.observer.election(name).candidates()).length,
  };
}

function under(lease: Lease): Attempt {
  return { unit: name, signal: lease.signal, grant: lease, fence: lease };
}

/** Work that has no end is suspended instead of failing. */
function endless(application: Application, units: readonly string[]) {
  const failed = async () => units.filter((unit) => application.unit(unit).suspensions > 0);
  return { units, maxAttempts: 4, failed };
}

function shards(application: Application): Recipe {
  const keys = ["a", "b", "c"];
  return {
    ...endless(application, keys),
    start(replica) {
      const { client, healthCheck, onError } = replica;
      const worker = client.cluster.shards(name, { keys });
      const work = (shard: Shard) =>
        replica.work(
          { unit: shard.key, signal: shard.signal, grant: shard, fence: shard },
          shard.handoverSignal,
        );
      worker.run(work, { maxAttempts: 4, healthCheck, onError, handoverTimeoutMs: 2_000 }).catch(onError);
      return (stop) => worker.close(stop);
    },
    participants: async () => (await application.run.observer.shards(name).status())?.workers.length ?? 0,
  };
}

function schedule(application: Application): Recipe {
  const { observer, random } = application.run;
  const control = observer.schedule(name);
  const history = async () => (await control.history({ limit: 1_000 })).toReversed();
  const overlap = random.pick(["wait", "wait", "skip", "cancel", "allow"] as const);
  const missed = random.pick(["latest", "latest", "all", "skip"] as const);
  const limits = { maxInterruptions: 2, timeoutMs, retries: random.below(3), retryDelayMs: 200 };
  const options = { ...limits, overlap, missed, historyLimit: 1_000 };
  const isSerial = overlap === "wait" || overlap === "skip";
  return {
    maxAttempts: limits.retries + limits.maxInterruptions,
    start(replica) {
      const job = ({ id, signal, lease }: ScheduleRun) =>
        replica.work({ unit: id, slot: isSerial ? name : id, signal, grant: lease, fence: lease });
      const own = replica.client.cluster.schedule(name, "*/2 * * * * *", job, {
        ...options,
        onError: replica.onError,
      });
      return (stop) => own.close(stop);
    },
    async participants() {
      const info = await control.info();
      return info === undefined ? 0 : info.standbys + Number(info.runner !== null);
    },
    failed: async () =>
      (await history())
        .filter(
          ({ id, status }) =>
            status === "failed" || (status === "cancelled" && application.unit(id).isFaulted),
        )
        .map(({ id }) => id),
    async check() {
      const started = [...application.units.keys()].sort();
      let records: RunRecord[] = [];
      const open = (): number[] => {
        const all: number[] = [];
        for (
          let ms = Date.parse(started[0] as string);
          ms <= Date.parse(started.at(-1) as string);
          ms += 2_000
        )
          all.push(ms);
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
  const { observer, random, world } = application.run;
  const options = { maxAttempts, visibilityTimeoutMs: ttlMs };
  const control = observer.queue<string>(name, options);
  const concurrency = random.pick([1, 4, 4]);
  const isOrdered = random.happens(0.3);
  const sent: string[] = [];
  const dead = () => control.peek("dead", { limit: 1_000 });
  void (async () => {
    // Messages are sent in bursts, so that one receive takes several.
    for (let next = 0; ; await world.sleep(2_500)) {
      const sends = [0, 1, 2].map(async (at) => {
        const body = `m${next++}`;
        await control.send(body, { timeoutMs: 120_000, ...(isOrdered ? { orderingKey: `k${at}` } : {}) });
        sent.push(body);
      });
      await Promise.allSettled(sends);
    }
  })();
  return {
    // A last attempt that timed out beside other messages is repeated alone.
    maxAttempts: maxAttempts + 1,
    start(replica) {
      const worker = replica.client.cluster
        .queue<string>(name, options)
        .process((message) => replica.work({ unit: message.body, signal: message.signal, grant: message }), {
          concurrency,
          timeoutMs,
          retryDelayMs: 200,
          onError: replica.onError,
        });
      return (stop) => worker.close(stop);
    },
    participants: async () => (await control.stats()).waiting,
    failed: async () => (await dead()).map(({ body }) => body),
    async check() {
      const expected = [...sent];
      await application.eventually("each message is handled or becomes a dead letter", 120_000, async () => {
        const letters = await dead();
        for (const letter of letters) expect(letter.reason, letter.body).toBeTruthy();
        const isOpen = (body: string) =>
          application.unit(body).doneMs < 0 && !letters.some((each) => each.body === body);
        return expected.filter(isOpen).join() || true;
      });
    },
  };
}

/** The application's code is the health check. */
function group(application: Application): Recipe {
  const { observer } = application.run;
  return {
    units: ["c1", "c2", "c3"],
    isLocal: true,
    start(replica) {
      const { client, onError } = replica;
      let member: Registration | undefined;
      const check = async (signal: AbortSignal): Promise<void> => {
        if (await replica.misbehave(client.name, signal)) return;
        if (member !== undefined && member.lease.remainingMs() > 0) application.progress(client.name);
      };
      const stop = new AbortController();
      const healthCheck = { check, intervalMs: 700, failures: 2 };
      const options = { id: client.name, metadata: client.id, healthCheck, onError, signal: stop.signal };
      void retry(replica, () => client.cluster.group(name).join(options)).then((joined) => {
        member = joined;
      });
      return async ({ timeoutMs = 0 }) => {
        if (member === undefined) stop.abort();
        await member?.leave({ timeoutMs: timeoutMs + 1 }).catch(onError);
      };
    },
    async participants() {
      const members = await observer.group(name).members();
      return members.filter(({ id, metadata }) => application.replicas.get(id)?.id === metadata).length;
    },
  };
}

/** The application's code is the listener. */
function cache(application: Application): Recipe {
  const { observer, world } = application.run;
  const seen = new Map<Replica, number>();
  let written = 0;
  void (async () => {
    for (let value = 1; ; value += 1) {
      await observer.kv.put(`${name}/key`, value, { timeoutMs: 120_000 }).then(
        () => (written = value),
        () => {},
      );
      await world.sleep(1_000);
    }
  })();
  return {
    units: ["c1", "c2", "c3"],
    isLocal: true,
    // A cache does not wait for its listeners.
    unreported: ["hang", "block", "ignoreSignal"],
    start(replica) {
      const { client, onError } = replica;
      const options = { onError };
      const opening = retry(replica, () => client.cluster.kv.cache<number>(`${name}/`, options));
      void opening.then((opened) =>
        opened?.onChange(async ([change]) => {
          const value = change?.entry?.value ?? 0;
          application.require(
            value > (seen.get(replica) ?? 0),
            "changes arrive once and in order",
            () => `${value}`,
          );
          seen.set(replica, value);
          if (!(await replica.misbehave(client.name, undefined))) application.progress(client.name);
        }),
      );
      return async () => (await Promise.race([opening, undefined]))?.close();
    },
    participants: async () =>
      [...application.replicas.values()].filter((each) => (seen.get(each) ?? 0) >= written).length,
  };
}

/** Repeats a call until it succeeds or the replica stops. */
async function retry<T>({ client, onError }: Replica, call: () => Promise<T>): Promise<T | undefined> {
  for (; !client.signal.aborted; await client.sleep(1_000)) {
    const result = await call().catch(onError);
    if (result !== undefined) return result;
  }
  return undefined;
}

/** A recipe that runs the work once per call, and that the application calls in a loop. */
function called(application: Application, call: (replica: Replica) => Promise<unknown>): Recipe {
  const returnedMs = new Map<Replica, number>();
  const { world } = application.run;
  return {
    isUnsupervised: true,
    start(replica) {
      void retry(replica, () => call(replica).then(() => void returnedMs.set(replica, world.nowMs)));
      return async () => {};
    },
    participants: async () =>
      [...application.replicas.values()].filter(
        (each) => (returnedMs.get(each) ?? -Infinity) > world.nowMs - 5_000,
      ).length,
  };
}

function holding(replica: Replica, lock: Lock): Promise<void> {
  return lock.run((lease) => replica.work(under(lease)), { healthCheck: replica.healthCheck });
}

/** All replicas ask for the same key, which changes every few seconds. */
function once(application: Application): Recipe {
  const results = new Map<string, string>();
  return called(application, async (replica) => {
    // Without this delay, the same replica could be the first to ask for every key.
    await replica.client.sleep(application.run.random.below(3_000));
    const unit = `${name}/${Math.floor(application.run.world.nowMs / 3_000)}`;
    const { cluster } = replica.client;
    const call = cluster.once(unit, async (lease) => {
      await replica.work({ ...under(lease), unit });
      return `${replica.id} in term ${lease.term}`;
    });
    // `once` has no limit for the work, so the caller must have its own.
    const result = (await withTimeout(replica.client.clock, 2 * ttlMs, call))?.result;
    if (result === undefined) throw new Error(`No result for ${unit}.`);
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
  lock: (application) =>
    called(application, (replica) => holding(replica, replica.client.cluster.lock(name))),
  semaphore: (application) => ({
    ...called(application, (replica) =>
      holding(replica, replica.client.cluster.semaphore(name, { capacity: 2 })),
    ),
    capacity: 2,
  }),
  once,
};
