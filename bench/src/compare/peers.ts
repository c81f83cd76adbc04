/** A peer is one of the compared systems: a kind of server and its client. Each peer is a column in the results. */

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { build, encodeIntoCompressedBase64 } from "hdr-histogram-js";
import type { JoinOptions } from "quorate";
import type { ClientName } from "./clients.ts";
import { hostsProbe } from "./hosts.ts";
import type { Job } from "./job.ts";
import type { Timings } from "./load.ts";
import { Child, root, scratch, script } from "./processes.ts";
import { postgresPath, quotaBytes, type ServerKind, type Servers, secondPort } from "./servers.ts";
import { inNamespace } from "./tunnel.ts";
import { nodePath, type Variant } from "./variants.ts";

export interface PeerSpec {
  readonly server: ServerKind;
  readonly client: ClientName | "go";
  readonly checkout: string;
  /** If set, the peer has its own servers with this many keys, in every scenario. */
  readonly keys?: number;
  /** If true, the peer does not share the servers of an equal peer. */
  readonly isControl?: boolean;
  /** If true, the client runs in its own network namespace, where no node can be its witness. */
  readonly isRemote?: boolean;
  /** The options of embedded replicas that differ from the defaults. */
  readonly join?: Partial<JoinOptions>;
  /** Changes both the servers and the client. */
  readonly variant?: Variant;
  /** If true, the peer stands for `quorate` or `etcdctl`. Its client only writes the data. */
  readonly isCommand?: boolean;
  /** Builds the peer's programs, and describes their versions and durability. Throws if a program is missing. */
  prepare(): string;
}

export interface Measured {
  readonly operations: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  /** Latencies in microseconds, in HdrHistogram's compressed format. */
  readonly histogram: string;
}

export const defaultCallers = 64;
const goLoad = `${root}/bench/dist/etcd-load`;

function output(program: string, ...args: string[]): string {
  const env = { ...process.env, GO111MODULE: "off", GOPATH: "/usr/share/gocode", CGO_ENABLED: "0" };
  return execFileSync(program, args, { encoding: "utf8", env, stdio: "pipe" }).trim();
}

const version = (program: string, flag = "--version") => /\d+\.[\d.]+/.exec(output(program, flag))?.[0];
const npm = (name: string) =>
  `${name} ${JSON.parse(readFileSync(`${root}/bench/node_modules/${name}/package.json`, "utf8")).version}`;
const etcd = () => `etcd ${version("etcd")}, synced log`;
const quorate = (checkout = root) =>
  `Quorate ${commitOf(checkout)}, default settings except a quota of ${quotaBytes / 2 ** 20} MiB, synced log`;

function go(): string {
  output("go", "build", "-o", goLoad, `${root}/bench/go/load.go`, `${root}/bench/go/wide.go`);
  return `etcd's Go client (Go ${version("go", "version")})`;
}

function peer(
  server: ServerKind,
  client: PeerSpec["client"],
  prepare: () => string,
  checkout = root,
): PeerSpec {
  return { server, client, prepare, checkout };
}

/** The peers that only the group `wide` has. */
function widePeers(): Record<string, PeerSpec> {
  const tls = (spec: PeerSpec): PeerSpec => ({
    ...spec,
    variant: "tls",
    prepare: () => `${spec.prepare()}, mutual TLS`,
  });
  const port = peer("quorate", "go", () => `${quorate()}, ${go()}`);
  const etcdctl = () => `${etcd()}, etcdctl ${version("etcdctl", "version")}, data from ${go()}`;
  const node24 = () => `${quorate()}, Node.js ${version(nodePath("node24"))}`;
  return {
    join: {
      ...peer("embedded", "quorate", () => `Quorate ${commitOf(root)}, default settings, synced log`),
      join: { machines: [new URL("../wide/records.js", import.meta.url).href] },
    },
    nestjs: peer("quorate", "nestjs", () => `${quorate()}, ${npm("@nestjs/core")}`),
    node24: { ...peer("quorate", "quorate", node24), variant: "node24" },
    tls: tls(peer("quorate", "quorate", quorate)),
    port,
    "port-tls": tls(port),
    cli: { ...peer("quorate", "quorate", quorate), isCommand: true },
    "etcd-tls": tls(peer("etcd", "go", () => `${etcd()}, ${go()}`)),
    etcdctl: { ...peer("etcd", "go", etcdctl), isCommand: true },
  };
}

export function peerSpecs(baseline: string | undefined): Record<string, PeerSpec> {
  const gateway = () => {
    const help = output(process.execPath, `${root}/packages/quorate/bin/quorate.js`, "cluster", "--help");
    if (!help.includes("--etcd-base-port")) {
      throw new Error("quorate cluster has no --etcd-base-port option.");
    }
    return `${quorate()}, etcd port open`;
  };
  const redis = () => `Redis ${version("redis-server")}, appendfsync always`;
  const remote = (client: ClientName, options: string): PeerSpec => ({
    ...peer("quorate", client, () => {
      output("env", ...inNamespace, "true");
      return `the same cluster as quorate, clients in other network namespaces, ${options}`;
    }),
    isRemote: true,
  });
  const embedded = (join: Partial<JoinOptions>, describe: () => string): PeerSpec => ({
    ...peer("embedded", "quorate", () => {
      requireHosts();
      return describe();
    }),
    join,
  });
  const hosts = (checkout: string): PeerSpec => {
    const prepare = (): string => {
      requireHosts();
      return `${quorate(checkout)}, plain \`ws://\` between four network namespaces`;
    };
    return peer("hosts", "quorate", prepare, checkout);
  };
  const older = baseline ? peer("quorate", "quorate", () => quorate(baseline), baseline) : undefined;
  return {
    quorate: peer("quorate", "quorate", quorate),
    ...(older && { baseline: older, control: { ...older, isControl: true } }),
    hosts: hosts(root),
    ...(baseline && { "baseline-hosts": hosts(baseline) }),
    connection: remote("connection", '`failureDetector: "connection"`'),
    "no-witness": remote("quorate", "default client options"),
    embedded: embedded(
      {},
      () =>
        `Quorate ${commitOf(root)}, default settings (TTL 15 s), synced log, \`join()\` in three network namespaces`,
    ),
    "+ttl": embedded({ sessionTtlMs: 5_000 }, () => "embedded, `sessionTtlMs: 5_000`"),
    "+connection": embedded(
      { failureDetector: "connection" },
      () => 'embedded, `failureDetector: "connection"`',
    ),
    "+process": embedded({ isolation: "process" }, () => 'embedded, `isolation: "process"`'),
    postgresql: peer(
      "postgresql",
      "postgresql",
      () => `one server of PostgreSQL ${version(postgresPath("postgres"))}, advisory locks, ${npm("pg")}`,
    ),
    small: { ...peer("quorate", "quorate", () => `${quorate()}, 1,000 keys, 50 versions`), keys: 1_000 },
    etcd: peer("etcd", "go", () => `${etcd()}, ${go()}`),
    etcd3: peer("etcd", "etcd3", () => `${etcd()}, npm ${npm("etcd3")}`),
    redlock: peer("redis", "redlock", () => `${redis()}, ${npm("redis-semaphore")}, ${npm("ioredis")}`),
    bullmq: peer("redis", "bullmq", () => `one server of ${redis()}, ${npm("bullmq")}, ${npm("ioredis")}`),
    bare: peer("bare", "bare", () => `${npm("ws")}, ${npm("level")}, one sync per batch, no Raft`),
    "port-go": peer("gateway", "go", () => `${gateway()}, ${go()}`),
    "port-native": peer("gateway", "quorate", () => `${gateway()}, native client`),
    ...widePeers(),
  };
}

function requireHosts(): void {
  try {
    output("env", ...hostsProbe);
  } catch (cause) {
    throw new Error(`Network namespaces are unavailable: ${(cause as { stderr: string }).stderr}`, { cause });
  }
}

function commitOf(checkout: string): string {
  try {
    return output("git", "-C", checkout, "describe", "--always", "--dirty");
  } catch {
    return "(unknown commit)";
  }
}

export class Peer {
  readonly spec: PeerSpec;
  readonly servers: Servers;
  readonly #process: Child | undefined;

  /** Starts a load generator, unless the servers have their own. `replica` chooses one of the embedded replicas. */
  constructor(spec: PeerSpec, servers: Servers, replica?: number) {
    this.spec = spec;
    this.servers = servers;
    const command =
      spec.client === "go"
        ? [goLoad]
        : script("load", spec.client, spec.checkout).with(0, nodePath(spec.variant));
    if (spec.server !== "embedded" && spec.server !== "hosts") {
      this.#process = new Child(spec.isRemote ? [...inNamespace, ...command, scratch] : command);
    } else if (replica !== undefined) {
      this.#process = servers.nodes[replica];
    }
  }

  /** The default among embedded replicas is a follower, because most replicas are followers. */
  get generator(): Child {
    return this.#process ?? this.servers.client ?? (this.servers.nodes[this.servers.afterLeader(1)] as Child);
  }

  /** The servers and the load generator. */
  get pids(): number[] {
    return [...new Set([...this.servers.pids, this.generator.process.pid as number])];
  }

  async stop(): Promise<void> {
    await this.#process?.kill();
  }

  /** Runs a job. New connections go to the node `first`. */
  async run(given: Partial<Job>, first: number = this.servers.leader): Promise<Measured> {
    const { servers, spec } = this;
    const isEtcdClient = spec.client === "go" || spec.client === "etcd3";
    const offset = isEtcdClient && spec.server !== "etcd" ? secondPort : 0;
    // Give etcd's clients only one endpoint. Otherwise, they would also send requests through the followers.
    const others = isEtcdClient ? [] : servers.indexes.filter((index) => index !== first);
    const endpoints = [first, ...others].map((index) => servers.endpoint(index + offset));
    const defaults = {
      op: "put",
      callers: defaultCallers,
      connections: 1,
      valueBytes: 256,
      seconds: 0,
      count: 1,
      rate: 0,
    };
    const job: Job = { ...defaults, keys: servers.keys, endpoints, tls: servers.certificate(0), ...given };
    const timeoutMs = (job.seconds + (["preload", "process"].includes(job.op) ? 600 : 60)) * 1_000;
    const { seconds, micros } = await this.generator.ask<Timings>(`The ${job.op} load`, job, timeoutMs);
    const histogram = build();
    for (const latency of micros) histogram.recordValue(latency);
    return {
      operations: micros.length,
      perSecond: micros.length / seconds,
      p50Ms: histogram.getValueAtPercentile(50) / 1_000,
      p99Ms: histogram.getValueAtPercentile(99) / 1_000,
      maxMs: histogram.maxValue / 1_000,
      histogram: encodeIntoCompressedBase64(histogram),
    };
  }

  /** Closes the connections. Call it before a job with a different operation. */
  async disconnect(): Promise<void> {
    await this.run({ op: "close" });
  }

  /** Grows the store to `keys`, a multiple of 100. */
  async preload(keys: number): Promise<void> {
    if (this.servers.keys >= keys) return;
    if (this.spec.server !== "redis" && this.spec.server !== "bare") {
      await this.run({ op: "preload", keys, count: (keys - this.servers.keys) / 100, callers: 8 });
      await this.disconnect();
    }
    this.servers.keys = keys;
  }
}
