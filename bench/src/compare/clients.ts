/** The measured operations for each Node.js client. go/load.go has the same operations for etcd's Go client. */

import assert from "node:assert";
import { once } from "node:events";
import { createRequire } from "node:module";
import { pathToFileURL } from "node:url";
import type { Cluster, ConnectOptions, QueueOptions, StoreLimits } from "quorate";
import { WebSocket } from "ws";
import { readOperations, writeOperations } from "../wide/storeOperations.ts";
import {
  leaseOperations,
  machineOperations,
  plainWorkers,
  workerOperations,
} from "../wide/workOperations.ts";
import { below, keyAt, value } from "./data.ts";
import type { Certificate, Job, OnClose, Operation, Operations } from "./job.ts";

export interface JobQueue {
  /** Returns the number of stored messages. */
  size(): Promise<number>;
  add(count: number): Promise<unknown>;
  /** Starts a worker that calls `handler` for each message. */
  work(concurrency: number, handler: () => unknown): { close(): Promise<unknown> };
  clear(): Promise<unknown>;
}

export type ClientName =
  | "quorate"
  | "connection"
  | "nestjs"
  | "postgresql"
  | "etcd3"
  | "redlock"
  | "bullmq"
  | "bare";
export interface Client {
  readonly operations: Operations;
  readonly queue?: JobQueue;
  close(): unknown;
}

/** The TTL of every peer in the `hold-*` operations. go/load.go has the same value. */
export const holderTtlMs = 3_000;

const key = (job: Job): string => keyAt(below(job.keys));
const missing = "A preloaded key is missing.";

/** BullMQ stores JSON, so both queues get text. */
const text = (job: Job): string => value(job).toString("base64").slice(0, job.valueBytes);

function crash(error: unknown): void {
  process.emit("uncaughtException", error as Error);
}

function connectOptions(endpoints: readonly string[], options: Partial<ConnectOptions> = {}): ConnectOptions {
  return {
    endpoints: endpoints.map((endpoint) => `${options.tls ? "wss" : "ws"}://${endpoint}`),
    requestTimeoutMs: 60_000,
    ...options,
  };
}

/** Connects with the client of the given checkout, because protocols differ between checkouts. */
export async function connectTo(
  checkout: string,
  endpoints: readonly string[],
  options: Partial<ConnectOptions> = {},
): Promise<Cluster> {
  const { connect } = await import(pathToFileURL(`${checkout}/packages/client/dist/index.js`).href);
  return connect(connectOptions(endpoints, options));
}

/** Returns the index of Quorate's leader, or -1, and its term. Sets the limits first, if there are any. */
export async function leaderOf(
  checkout: string,
  endpoints: readonly string[],
  limits?: Partial<StoreLimits>,
  tls?: Certificate,
): Promise<{ leader: number; term: number }> {
  await using cluster = await connectTo(checkout, endpoints, tls && { tls });
  await (limits ? cluster.setLimits(limits) : cluster.kv.get("probe"));
  const { nodes, leader, raftTerm: term } = await cluster.status();
  const ids = nodes.map(({ id }) => id).sort();
  return { leader: ids.indexOf(leader ?? ""), term };
}

/** Each operation finishes when its work has started. The work never ends. */
function holds(job: Job, cluster: Cluster, queueOptions: QueueOptions = {}): Operations {
  const name = `hold-${job.keys}`;
  const hold = (start: (work: () => Promise<void>) => unknown) => () => () =>
    new Promise<void>((started) => start(() => new Promise(() => started())));
  const queue = cluster.queue(name, queueOptions);
  return {
    "hold-lock": hold((work) => cluster.lock(name).run(work)),
    "hold-leader": hold((work) => cluster.election(name).lead(work)),
    "hold-cron": hold((work) => cluster.schedule(name, "* * * * * *", work)),
    "hold-message": hold((work) => [queue.process(work), queue.send("", { deduplicationId: "only" })]),
  };
}

async function holder(job: Job, checkout: string, options: Partial<ConnectOptions> = {}): Promise<Client> {
  const cluster = await connectTo(checkout, job.endpoints, { ...options, sessionTtlMs: holderTtlMs });
  return {
    operations: holds(job, cluster, { visibilityTimeoutMs: holderTtlMs }),
    close: () => cluster.close(),
  };
}

/** Each operation is a put, followed by its arrival at a client that only reads from a follower. */
async function throughFollower(job: Job, checkout: string): Promise<Client> {
  const writer = await connectTo(checkout, job.endpoints);
  const reader = await connectTo(checkout, job.endpoints.slice(1, 2));
  const put = () => writer.kv.put("followed", value(job));
  const operations: Operations = {
    "follower-get": () => () => put().then(() => reader.kv.get("followed")),
    async "follower-watch"() {
      const watch = reader.kv.watch({ key: "followed" });
      await watch.started();
      return () => Promise.all([put(), watch.next()]);
    },
  };
  return { operations, close: () => Promise.all([writer.close(), reader.close()]) };
}

async function quorate(job: Job, checkout: string): Promise<Client> {
  if (job.op.startsWith("hold-")) return holder(job, checkout);
  if (job.op.startsWith("follower-")) return throughFollower(job, checkout);
  return owning(job, await connectTo(checkout, job.endpoints, job.tls && { tls: job.tls }));
}

async function nestjs(job: Job): Promise<Client> {
  const { decoratedWorkers, injectedCluster } = await import("../wide/nestjs.ts");
  return owning(job, await injectedCluster(connectOptions(job.endpoints)), decoratedWorkers);
}

/** Returns a client that also closes its cluster. */
function owning(job: Job, cluster: Cluster, workersOf = plainWorkers): Client {
  const client = clientOf(job, cluster, workersOf);
  return {
    ...client,
    async close() {
      await client.close();
      await cluster.close();
    },
  };
}

/** Uses the default TTLs. The replica stays open, because it is also a server. */
export function embedded(job: Job, replica: Cluster): Client {
  return job.op.startsWith("hold-")
    ? { operations: holds(job, replica), close() {} }
    : clientOf(job, replica);
}

function clientOf(job: Job, cluster: Cluster, workersOf = plainWorkers): Client {
  const closers: (() => unknown)[] = [];
  const onClose: OnClose = (close) => closers.push(close);
  const operations = {
    ...basicOperations(job, cluster, onClose),
    ...readOperations(job, cluster.kv, onClose),
    ...writeOperations(job, cluster.kv),
    ...leaseOperations(job, cluster, onClose),
    ...workerOperations(job, cluster, workersOf(cluster, onClose)),
    ...machineOperations(job, cluster),
  };
  const jobs = cluster.queue("backlog", { maxMessages: 1_000_000 });
  const queue: JobQueue = {
    size: async () => (await jobs.stats()).ready,
    add: (length) => Promise.all(Array.from({ length }, () => jobs.send(text(job)))),
    work: (concurrency, handler) => jobs.process(handler, { concurrency, onError: crash }),
    clear: () => jobs.purge("ready"),
  };
  return { operations, queue, close: () => Promise.all(closers.map((close) => close())) };
}

function basicOperations(job: Job, cluster: Cluster, onClose: OnClose): Operations {
  const { kv } = cluster;
  const put = () => kv.put(key(job), value(job));
  const get = async () => assert(await kv.get(key(job)), missing);
  const puts = (first: number, length: number) =>
    Array.from({ length }, (_, offset) => ({ put: keyAt(first + offset), value: value(job) }));
  return {
    put: () => put,
    async get() {
      // After a write, the client reads from the leader, as etcd's clients do here. Otherwise it picks a random node.
      await put();
      return get;
    },
    mix: () => (_, serial) => (serial % 10 === 0 ? put() : get()),
    probe: () => () => kv.put("probe", ""),
    preload: () => (_, serial) => kv.txn({ then: puts(job.keys - (serial + 1) * 100, 100) }),
    txn: () => async () => {
      const index = below(job.keys - 1);
      const exists = { key: keyAt(index), is: ">", version: 0 } as const;
      assert((await kv.txn({ if: [exists], then: puts(index, 2) })).succeeded, missing);
    },
    count: () => async () => assert.equal(await kv.count({ prefix: "key/" }), job.keys),
    lock: () => async (caller) => (await cluster.lock(`lock/${caller % job.keys}`).acquire()).release(),
    async history() {
      const { revision } = await kv.put("versions", "first");
      for (let left = job.keys / 20; left > 0; left -= 500) {
        await Promise.all(Array.from({ length: Math.min(left, 500) }, () => kv.put("versions", "later")));
      }
      return async () => assert.equal((await kv.get("versions", { revision }))?.value, "first");
    },
    async watch() {
      // Peers that share servers must not receive each other's events.
      const watched = `watched-${process.pid}`;
      const watches = Array.from({ length: job.keys }, () => kv.watch({ key: watched }));
      onClose(() => Promise.all(watches.map((watch) => watch.return())));
      await Promise.all(watches.map((watch) => watch.started()));
      return async () => {
        const [{ revision }, ...events] = await Promise.all([
          kv.put(watched, value(job)),
          ...watches.map((watch) => watch.next()),
        ]);
        assert(
          events.every((event) => event.value?.revision === revision),
          "A watch missed its event.",
        );
      };
    },
    queue() {
      const queue = cluster.queue("jobs");
      return async () => {
        await queue.send(value(job));
        await (await queue.receive()).ack();
      };
    },
  };
}

async function etcd3(job: Job): Promise<Client> {
  const { Etcd3 } = await import("etcd3");
  const client = new Etcd3({ hosts: [...job.endpoints] });
  const operations: Operations = {
    put: () => () => client.put(key(job)).value(value(job)).exec(),
    get: () => async () => assert(await client.get(key(job)).buffer(), missing),
    preload: () => (_, serial) => {
      const keys = Array.from({ length: 100 }, (_, offset) => keyAt(job.keys - serial * 100 - offset - 1));
      return Promise.all(keys.map((name) => client.put(name).value(value(job)).exec()));
    },
    lock: () => async (caller) => (await client.lock(`etcd3/${caller}`).acquire()).release(),
  };
  return { operations, close: () => client.close() };
}

async function redlock(job: Job): Promise<Client> {
  const [{ Redis }, { RedlockMutex }] = await Promise.all([import("ioredis"), import("redis-semaphore")]);
  const servers = job.endpoints.map((endpoint) => new Redis(endpoint, { enableAutoPipelining: true }));
  const lock: Operation = async (caller) => {
    const mutex = new RedlockMutex(servers, `lock/${caller % job.keys}`, { acquireTimeout: 60_000 });
    await mutex.acquire();
    await mutex.release();
  };
  const timing = { lockTimeout: holderTtlMs, refreshInterval: holderTtlMs / 3, acquireTimeout: 60_000 };
  const hold = () => new RedlockMutex(servers, `hold-${job.keys}`, timing).acquire();
  return {
    operations: { lock: () => lock, "hold-lock": () => hold },
    close: () => Promise.all(servers.map((server) => server.quit())),
  };
}

async function postgresql(job: Job): Promise<Client> {
  const pg = createRequire(import.meta.url)("pg");
  const client = new pg.Client(`postgres://postgres@${job.endpoints[0]}/postgres`);
  await client.connect();
  const hold = () => client.query("SELECT pg_advisory_lock($1)", [job.keys]);
  return { operations: { "hold-lock": () => hold }, close: () => client.end() };
}

/** Uses only the first Redis server. */
async function bullmq(job: Job): Promise<Client> {
  const { Queue, Worker } = await import("bullmq");
  const [host, port] = String(job.endpoints[0]).split(":");
  const connection = { host: String(host), port: Number(port) };
  const jobs = new Queue("backlog", { connection, defaultJobOptions: { removeOnComplete: true } });
  const queue: JobQueue = {
    size: () => jobs.getWaitingCount(),
    add: (length) => jobs.addBulk(Array.from({ length }, () => ({ name: "job", data: text(job) }))),
    work: (concurrency, handler) =>
      new Worker(jobs.name, async () => handler(), { connection, concurrency }).on("error", crash),
    clear: () => jobs.drain(),
  };
  return { operations: {}, queue, close: () => jobs.close() };
}

/** Sends the puts of one event-loop turn as one frame. barePipeline.ts acknowledges frames in order. */
async function bare(job: Job): Promise<Client> {
  const socket = new WebSocket(`ws://${job.endpoints[0]}`);
  await once(socket, "open");
  const waiting: (() => void)[] = [];
  socket.on("message", () => waiting.shift()?.());
  const length = Buffer.alloc(4);
  length.writeUInt32LE(job.valueBytes);
  const parts: Buffer[] = [];
  let acknowledged = Promise.resolve();
  const put: Operation = () => {
    if (parts.length === 0) {
      acknowledged = new Promise((resolve) => waiting.push(resolve));
      process.nextTick(() => socket.send(Buffer.concat(parts.splice(0))));
    }
    parts.push(Buffer.from(key(job)), length, value(job));
    return acknowledged;
  };
  return { operations: { put: () => put }, close: () => socket.close() };
}

export const clients: Record<ClientName, (job: Job, checkout: string) => Promise<Client>> = {
  quorate,
  connection: (job, checkout) => holder(job, checkout, { failureDetector: "connection" }),
  nestjs,
  postgresql,
  etcd3,
  redlock,
  bullmq,
  bare,
};
