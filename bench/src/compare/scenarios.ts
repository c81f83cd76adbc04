/** The scenarios, in the order in which they run. */
import { setTimeout as sleep } from "node:timers/promises";
import { processorMeter } from "../cpuTime.ts";
import { holderTtlMs } from "./clients.ts";
import type { Job } from "./job.ts";
import { defaultCallers, type Peer } from "./peers.ts";
import { median, type Results, type Sample, valuesOf } from "./results.ts";
import type { Setup } from "./servers.ts";
import { replicaTakeoverMs, takeoverMs, type Victim } from "./takeover.ts";

export interface Sizes {
  readonly keys: number;
  readonly maxKeys: number;
  readonly soakSeconds: number;
}

export interface Scenario {
  readonly id: string;
  readonly group: string;
  readonly setup: Setup;
  readonly title: string;
  readonly unit: string;
  readonly peers: readonly string[];
  /** If set, each peer takes this many samples in a row, instead of alternating with the other peers. */
  readonly series?: number;
  /** Limits `--runs` for a slow scenario. */
  readonly maxRuns?: number;
  /** Replaces `--seconds`. */
  readonly seconds?: number;
  /** The concurrency of a load. If set, the peers warm up first, and each sample has `perSecond`. */
  readonly callers?: number;
  /** If set, the warm-up has a fixed length, which is shorter for a peer that has just run the same feature. */
  readonly feature?: string;
  /** Returns a reason if the scenario cannot run. */
  skip?(results: Results): string | undefined;
  measure(peer: Peer, seconds: number, results: Results): Promise<Sample>;
}

type Row = Omit<Scenario, "group" | "setup">;

const own = ["quorate", "baseline", "control"];
const stores = [...own, "etcd"];
const writers = [...stores, "bare"];
const lockers = [...stores, "redlock"];
const count = (value: number): string => value.toLocaleString("en-US");
const group = (name: string, setup: Setup, ...rows: Row[]): Scenario[] =>
  rows.map((row) => ({ ...row, group: name, setup }));

function load(
  id: string,
  title: string,
  peers: string[],
  job: Partial<Job>,
  latency?: "p50Ms" | "p99Ms",
): Row {
  const measure: Row["measure"] = async (peer, seconds) => {
    const measured = await peer.run({ seconds, ...job, count: job.callers ?? 1 });
    return { value: measured[latency ?? "perSecond"], ...measured };
  };
  return {
    id,
    title,
    peers,
    unit: latency ? "ms" : "ops/s",
    callers: job.callers ?? defaultCallers,
    measure,
  };
}

function gauge(
  id: string,
  title: string,
  unit: string,
  read: (peer: Peer, seconds: number) => Promise<number>,
): Row {
  return {
    id,
    title,
    unit,
    peers: stores,
    measure: async (peer, seconds) => ({ value: await read(peer, seconds) }),
  };
}

const peakRate = (results: Results): number =>
  Math.max(...["put-64", "put-1000"].map((id) => median(valuesOf(results[id], "etcd"))));

const halfPeak: Row = {
  ...load("half-peak", "Put p99 at half of etcd's peak rate", stores, {}, "p99Ms"),
  skip: (results) => (peakRate(results) > 0 ? undefined : "etcd has no results for put-64 and put-1000."),
  async measure(peer, seconds, results) {
    const rate = peakRate(results) / 2;
    const measured = await peer.run({ rate, seconds });
    return { value: measured.p99Ms, rate, ...measured };
  },
};

const failover = gauge("failover-gap", "From killing the leader to the next write", "ms", async (peer) => {
  const { leader, nodes } = peer.servers;
  await peer.run({ op: "probe" }, (leader + 1) % nodes.length);
  // Quorate's client connects to the other members after one second.
  await sleep(1_200);
  const startMs = performance.now();
  void nodes[leader]?.kill();
  await peer.run({ op: "probe" });
  const gapMs = performance.now() - startMs;
  await Promise.all([peer.disconnect(), nodes[leader]?.closed]);
  await peer.servers.launch([leader]);
  return gapMs;
});

const restart = gauge("restart", "From restarting all nodes to the next write", "ms", async (peer) => {
  await peer.disconnect();
  await Promise.all(peer.servers.nodes.map((node) => node.kill()));
  const startMs = performance.now();
  await peer.servers.launch(peer.servers.indexes);
  await peer.run({ op: "probe" });
  return performance.now() - startMs;
});

function soak(seconds: number): Row {
  const row = gauge("soak", `Memory per node during ${seconds} s of puts`, "MiB", async (peer) => {
    await peer.run({ callers: 1_000, seconds: seconds / 20 });
    const bytes = peer.servers.residentBytes();
    if (peer.spec.server === "etcd") {
      // Compact etcd's history to 100,000 revisions, which is the number that Quorate keeps.
      for (const op of ["close", "compact", "close"]) await peer.run({ op });
    }
    return bytes / 2 ** 20;
  });
  const measure: Row["measure"] = async (peer, ...rest) => {
    const { servers } = peer;
    const { term } = servers;
    const sample = await row.measure(peer, ...rest);
    await servers.findLeader();
    return { ...sample, elections: servers.term - term };
  };
  return { ...row, measure, series: 20 };
}

function growth(keys: number): Scenario[] {
  const at = `${count(keys)} keys`;
  const history = `Get p50, ${count(keys / 20)} versions back, ${at}`;
  const memory = gauge(
    "memory",
    `Memory per key and node, ${at}`,
    "bytes",
    async ({ servers }) => (servers.residentBytes() - servers.emptyBytes) / keys,
  );
  return group(
    "keys",
    { name: "keys", keys },
    { ...memory, series: 1 },
    load("put-keys", `Puts, ${at}`, [...stores, "small"], {}),
    load("history-keys", history, [...own, "small"], { op: "history", callers: 1 }, "p50Ms"),
    load("count-keys", `Count p50, ${at}`, [...own, "small"], { op: "count", callers: 1 }, "p50Ms"),
  );
}

function takeoverScenarios(): Scenario[] {
  const row = (state: "killed" | "frozen", work: string, noun: string, others: string[]): Row => ({
    ...gauge(
      `${state}-${work}`,
      `Takeover from a ${state} ${noun}, TTL ${holderTtlMs / 1_000} s`,
      "ms",
      (peer) => takeoverMs(peer, `hold-${work}`, state === "killed" ? "SIGKILL" : "SIGSTOP"),
    ),
    peers: [...own, "connection", ...others],
  });
  const setup = { name: "takeover", keys: 0 };
  const others = ["etcd", "redlock", "postgresql"];
  return group(
    "takeover",
    setup,
    row("killed", "lock", "lock holder", ["no-witness", ...others]),
    { ...row("frozen", "lock", "lock holder", others), maxRuns: 5 },
    row("killed", "leader", "leader", []),
    row("killed", "cron", "cron run", []),
    row("killed", "message", "queue worker", []),
  );
}

function embeddedScenarios(): Scenario[] {
  const latency = (op: string, title: string): Row =>
    load(
      `embedded-${op}`,
      `${title} p50, one caller, 1,000 keys`,
      ["embedded", "etcd3"],
      { op, callers: 1 },
      "p50Ms",
    );
  const takeover = (work: string, victim: Victim, title: string): Row => ({
    ...gauge(`embedded-${victim}-${work}`, title, "ms", (peer) =>
      replicaTakeoverMs(peer, `hold-${work}`, victim),
    ),
    peers: [
      "embedded",
      ...(work === "lock" ? ["+ttl"] : []),
      "+connection",
      ...(victim === "leader" ? ["+process"] : []),
    ],
    // These runs are long, and a timer decides their result.
    maxRuns: 2,
  });
  return [
    ...group(
      "embedded",
      { name: "embedded calls", keys: 1_000 },
      latency("put", "Put"),
      latency("get", "Linearizable get"),
      latency("lock", "Lock and unlock"),
    ),
    ...group(
      "embedded",
      { name: "embedded takeover", keys: 0 },
      takeover("lock", "follower", "Lock of a killed follower"),
      takeover("lock", "leader", "Lock of a killed Raft leader"),
      takeover("message", "follower", "Message of a killed follower, timeout 30 s"),
      {
        ...takeover("lock", "restarted", "Lock of a restarted follower, after join()"),
        peers: ["embedded"],
        maxRuns: 5,
      },
    ),
  ];
}

function queueScenarios(): Scenario[] {
  const peers = [...own, "bullmq"];
  const row = (id: string, title: string, job: Partial<Job>): Row =>
    load(id, `Messages processed, ${title}`, peers, { op: "process", keys: 0, ...job });
  const syncs = (id: string, title: string, handlerMs: number): Row => ({
    ...gauge(id, `Log syncs of a node, ${title}`, "per message", async (peer, seconds) => {
      const job = { op: "process", keys: 0, callers: 1, handlerMs };
      // This run fills the queue, so that the sends are not counted.
      await peer.run(job);
      const before = await peer.servers.logWrites();
      const { operations } = await peer.run({ ...job, seconds });
      return ((await peer.servers.logWrites()) - before) / operations;
    }),
    peers: own,
    // Starting and stopping the worker adds a few syncs to each run.
    seconds: 4,
    maxRuns: 2,
  });
  const dispatch = { op: "dispatch", callers: 1, connections: 2 };
  return group(
    "jobs",
    { name: "jobs", keys: 0 },
    row("jobs-1", "one at a time", { callers: 1 }),
    syncs("jobs-syncs", "one message at a time", 0),
    syncs("jobs-syncs-20ms", "one message at a time, handler of 20 ms", 20),
    load("jobs-latency", "From send to the handler on an idle queue, p50", peers, dispatch, "p50Ms"),
    row("jobs-64", "64 at a time", {}),
    row("jobs-1000", "1,000 at a time on 20 connections", { callers: 1_000, connections: 20 }),
    row("jobs-backlog", "64 at a time, backlog of 100,000", { keys: 100_000 }),
  );
}

/** Frames are masked only between hosts, so the other scenarios do not show what that costs. */
function hostsScenarios(): Scenario[] {
  const job = { valueBytes: 64 * 1_024, keys: 100, callers: 16 };
  const measure: Row["measure"] = async (peer, seconds) => {
    const usedSeconds = processorMeter(peer.pids);
    const measured = await peer.run({ ...job, seconds });
    return { value: (1_000 * usedSeconds()) / measured.operations, ...measured };
  };
  return group(
    "hosts",
    { name: "hosts", keys: 0 },
    {
      id: "hosts-cpu",
      title: "CPU time of all processes for a put of 64 KiB, 16 callers",
      unit: "ms",
      peers: ["hosts", "quorate", "baseline-hosts", "baseline"],
      callers: job.callers,
      // Shorter runs would differ by whether they include a snapshot.
      seconds: 3,
      maxRuns: 8,
      measure,
    },
  );
}

function sharedScenarios(shared: Setup): Scenario[] {
  const port = ["quorate", "etcd", "port-go", "port-native"];
  const watch = { op: "watch", callers: 1, keys: 1_000 };
  const atRate = (rate: number) =>
    load(`rate-${rate}`, `Put p99 at ${count(rate)}/s`, stores, { rate }, "p99Ms");
  const ofSize = (kib: number) =>
    load(`put-${kib}k`, `Puts of ${kib} KiB, 16 callers`, writers, {
      valueBytes: kib * 1_024,
      keys: 100,
      callers: 16,
    });
  return [
    ...group(
      "table",
      shared,
      load("put-64", "Puts, 64 callers", [...writers, "etcd3"], {}),
      load("put-1000", "Puts, 1,000 callers", writers, { callers: 1_000 }),
      load("put-connections", "Puts, 256 connections", writers, { callers: 256, connections: 256 }),
      load("put-latency", "Put p50, one caller", writers, { callers: 1 }, "p50Ms"),
      {
        ...load("put-sustained", "Puts for 15 s, with snapshots, 64 callers", stores, {}),
        seconds: 15,
        maxRuns: 4,
      },
      halfPeak,
      load("get-64", "Linearizable gets, 64 callers", [...stores, "etcd3"], { op: "get" }),
      load("get-1000", "Linearizable gets, 1,000 callers", stores, { op: "get", callers: 1_000 }),
      load("lock-each", "Lock and unlock, 64 callers, a lock each", [...lockers, "etcd3"], { op: "lock" }),
      load("lock-one", "Lock and unlock, 16 callers, one lock", lockers, {
        op: "lock",
        callers: 16,
        keys: 1,
      }),
    ),
    ...group(
      "workloads",
      shared,
      load("put-1", "Puts, one caller", writers, { callers: 1 }),
      load("lock-clients", "Lock and unlock, 16 clients, one lock", lockers, {
        op: "lock",
        callers: 16,
        connections: 16,
        keys: 1,
      }),
      load("mix", "90% gets, 10% puts", stores, { op: "mix" }),
      load("txn", "Transactions of one comparison and two puts", stores, { op: "txn" }),
      load("watch", "One put to 1,000 watches, p50", stores, watch, "p50Ms"),
      load(
        "follower-get",
        "A put and its get on a follower, p50",
        own,
        { op: "follower-get", callers: 1 },
        "p50Ms",
      ),
      load(
        "follower-watch",
        "A put and its event on a follower, p50",
        own,
        { op: "follower-watch", callers: 1 },
        "p50Ms",
      ),
      load("queue", "Queue send, receive and ack", ["quorate"], { op: "queue" }),
    ),
    ...group("latency", shared, ...[500, 2_000, 5_000].map(atRate)),
    ...group(
      "port",
      shared,
      load("port-put", "Puts with the etcd port", port, {}),
      load("port-get", "Gets with the etcd port", port, { op: "get" }),
    ),
    // Large values come last, because they replace preloaded values and leave large files.
    ...group("values", shared, ...[1, 4, 16].map(ofSize)),
    ...group("table", shared, ofSize(64)),
  ];
}

export function scenarios({ keys, maxKeys, soakSeconds }: Sizes): Scenario[] {
  const etcdFlags = ["--election-timeout=150", "--heartbeat-interval=30"];
  const slow = "2 ms syncs, 1 ms links";
  return [
    ...takeoverScenarios(),
    ...embeddedScenarios(),
    ...sharedScenarios({ name: "shared", keys }),
    ...hostsScenarios(),
    ...queueScenarios(),
    ...group("recovery", { name: "recovery", keys, etcdFlags }, failover, restart),
    ...growth(maxKeys),
    ...[3, 5, 7].flatMap((nodes) =>
      group(
        "nodes",
        { name: `${nodes} nodes`, keys: 1_000, nodes },
        load(`nodes-${nodes}`, `Puts, ${nodes} nodes, 1,000 keys`, stores, {}),
      ),
    ),
    ...group(
      "slow",
      { name: "slow", keys: 1_000, slow: true },
      load("slow-put", `Puts, ${slow}`, writers, {}),
      load("slow-latency", `Put p50, one caller, ${slow}`, writers, { callers: 1 }, "p50Ms"),
      load("slow-lock", `Lock and unlock, a lock each, ${slow}`, lockers, { op: "lock" }),
    ),
    ...group("soak", { name: "soak", keys }, soak(soakSeconds)),
  ];
}
