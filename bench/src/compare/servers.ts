/** Starts the server processes of each compared system. See "Peers" in docs/internals/benchmarks.md. */

import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { JoinOptions, StoreLimits } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { memoryOf } from "../cpuTime.ts";
import { leaderOf } from "./clients.ts";
import { addressOf, Hosts } from "./hosts.ts";
import type { Certificate } from "./job.ts";
import { Child, isListening, scratch, script, until } from "./processes.ts";
import { certificateOf, nodePath, type Variant } from "./variants.ts";

/**
 * "gateway" is Quorate with its etcd port open. An "embedded" server is a load generator that calls `join()` in its own
 * network namespace. An "application" calls `join()` on loopback. "hosts" is Quorate with a network namespace for each
 * node, and one for its client.
 */
export type ServerKind =
  | "quorate"
  | "gateway"
  | "hosts"
  | "embedded"
  | "application"
  | "etcd"
  | "redis"
  | "postgresql"
  | "bare";

export interface Setup {
  /** Consecutive scenarios share their servers if this name is the same. */
  readonly name: string;
  readonly keys: number;
  readonly nodes?: number;
  /** Adds 2 ms to each sync and 1 ms to each direction of each link. */
  readonly slow?: boolean;
  /** Quorate's limits. Default: a quota of `quotaBytes`. */
  readonly limits?: Partial<StoreLimits>;
  /** Quorate's nodes also serve the etcd port, and embedded replicas use loopback like all others. */
  readonly isWide?: boolean;
  readonly etcdFlags?: readonly string[];
}

export const quotaBytes: number = 512 * 2 ** 20;
/** Offsets from a node's first port. The second port is etcd's peer port, or Quorate's etcd port. */
export const secondPort = 10;
const proxyPort = 20;
/** With TLS, etcd serves its metrics on a plain port. */
const metricsPort = 30;
// Use strace to delay syncs. A preloaded library would not work, because etcd makes system calls without libc.
function slowSync(kind: ServerKind): string[] {
  // Quorate uses pwrite64 only for its superblock, which is opened with O_DSYNC. Each such call is a sync.
  const calls = kind === "quorate" ? "fsync,fdatasync,pwrite64" : "fsync,fdatasync";
  return `strace -f --seccomp-bpf -o /dev/null -e trace=${calls} -e inject=${calls}:delay_exit=2000`.split(
    " ",
  );
}
const flags = (values: Record<string, unknown>): string[] =>
  Object.entries(values).flatMap(([name, value]) => [`--${name}`, String(value)]);

const etcdTlsFlags = ({ caFile, certFile, keyFile }: Certificate): string[] =>
  ["--", "--peer-"].flatMap((prefix) =>
    [`trusted-ca-file=${caFile}`, `cert-file=${certFile}`, `key-file=${keyFile}`, "client-cert-auth"].map(
      (flag) => prefix + flag,
    ),
  );

/** Debian keeps the programs of PostgreSQL outside the PATH. */
export function postgresPath(program: string): string {
  const home = "/usr/lib/postgresql";
  return existsSync(home) ? `${home}/${readdirSync(home).at(-1)}/bin/${program}` : program;
}

function postgresCommand(dir: string, port: number): string[] {
  const create = `${postgresPath("initdb")} -N -A trust -U postgres "$0"`;
  const command = ["sh", "-c", `${create} && exec ${postgresPath("postgres")} -D "$0" -k "" -p ${port}`, dir];
  // PostgreSQL refuses to run as root.
  return process.getuid?.() === 0 ? ["unshare", "--map-user=nobody", ...command] : command;
}

export class Servers {
  readonly nodes: Child[] = [];
  readonly indexes: readonly number[];
  leader = 0;
  /** Quorate's Raft term when `findLeader` was last called. */
  term = 0;
  keys = 0;
  emptyBytes = 0;
  /** The load generator of "hosts", which other processes cannot reach. */
  client: Child | undefined;
  readonly #kind: ServerKind;
  readonly #checkout: string;
  readonly #setup: Setup;
  readonly #directory = mkdtempSync(join(scratch, "data-"));
  readonly #join: Partial<JoinOptions>;
  readonly #variant: Variant | undefined;
  readonly #hosts = new Hosts();
  #base = 0;
  #proxy: Child | undefined;

  constructor(
    kind: ServerKind,
    checkout: string,
    setup: Setup,
    options: Partial<JoinOptions> = {},
    variant?: Variant,
  ) {
    this.#join = options;
    this.#variant = variant;
    this.#kind = kind;
    this.#checkout = checkout;
    this.#setup = setup;
    this.indexes = Array.from(
      { length: kind === "postgresql" ? 1 : (setup.nodes ?? 3) },
      (_, index) => index,
    );
  }

  get pids(): number[] {
    return this.nodes.map((node) => node.process.pid as number);
  }

  certificate(index: number): Certificate | undefined {
    return this.#variant === "tls" ? certificateOf(index) : undefined;
  }

  /** Returns the mean resident memory of a node. */
  residentBytes(): number {
    return this.pids.reduce((sum, pid) => sum + memoryOf(pid).residentBytes, 0) / this.pids.length;
  }

  async #metrics(index: number): Promise<string> {
    const signal = AbortSignal.timeout(60_000);
    const endpoint = this.endpoint(index + (this.#variant === "tls" ? metricsPort : 0));
    return (await fetch(`http://${endpoint}/metrics`, { signal })).text();
  }

  /** Returns the mean number of synced log writes of a Quorate node since its start. */
  async logWrites(): Promise<number> {
    let sum = 0;
    for (const index of this.indexes) {
      const page = await this.#metrics(index);
      const [, count] = /^quorate_disk_write_duration_seconds_count\S* (\d+)/m.exec(page) ?? [];
      if (count === undefined) throw new Error(`The metrics of n${index} have no count of log writes.`);
      sum += Number(count);
    }
    return sum / this.indexes.length;
  }

  /** Returns the index of the node that is `places` after the leader. */
  afterLeader(places: number): number {
    return (this.leader + places) % this.indexes.length;
  }

  endpoint(offset: number): string {
    if (this.#kind === "hosts") return `${addressOf(offset)}:7101`;
    return `127.0.0.1:${this.#base + offset + (this.#setup.slow ? proxyPort : 0)}`;
  }

  async start(): Promise<void> {
    this.#base = await freePortBlock(2 * proxyPort);
    if (this.#setup.slow) {
      const ports = this.indexes.flatMap((index) => [this.#base + index, this.#base + index + secondPort]);
      this.#proxy = new Child(script("slowLinks", ...ports.map((port) => `${port + proxyPort}:${port}`)));
      await until("the proxy", () => isListening(Math.max(...ports) + proxyPort));
    }
    if (this.#kind === "hosts") {
      const host = await this.#hosts.renew(this.indexes.length);
      this.client = new Child([...host, ...script("load", "quorate", this.#checkout)]);
    }
    if (this.#kind === "bare") await this.launch([1, 2]);
    await this.launch(this.#kind === "bare" || this.#kind === "gateway" ? [0] : this.indexes);
    this.emptyBytes = this.residentBytes();
  }

  /** Starts the given nodes and waits for a leader. Node.js gets the same settings as under `quorate cluster`. */
  async launch(indexes: readonly number[]): Promise<void> {
    if (this.#kind === "embedded") {
      for (const index of indexes) await this.embed(index);
      return this.findLeader();
    }
    // A baseline checkout may be older than the node package.
    const home = existsSync(`${this.#checkout}/packages/node/package.json`) ? "node" : "kv";
    const tuning = await import(
      pathToFileURL(`${this.#checkout}/packages/${home}/dist/isolation/tuning.js`).href
    );
    for (const index of indexes) {
      const command = this.#command(index);
      const isNode = command[0] === nodePath(this.#variant) && this.#kind !== "application";
      if (isNode) command.splice(1, 0, ...tuning.nodeExecArgv(process.env.NODE_OPTIONS, this.#setup.isWide));
      if (this.#setup.slow) command.unshift(...slowSync(this.#kind));
      if (this.#kind === "hosts") command.unshift(...(await this.#hosts.renew(index)));
      this.nodes[index] = new Child(command, isNode ? tuning.nodeEnvironment(process.env) : process.env);
    }
    for (const index of indexes) {
      const node = this.nodes[index] as Child;
      await until(this.#kind, async () => {
        if (node.process.exitCode !== null) throw new Error(`${this.#kind} exited: ${node.errors}`);
        // The client of "hosts" retries until the nodes listen.
        const isSecureEtcd = this.#kind === "etcd" && this.#variant === "tls";
        return this.#kind === "hosts" || isListening(this.#base + index + (isSecureEtcd ? metricsPort : 0));
      });
    }
    await this.findLeader(true);
  }

  /** Starts a replica, by default in a new network namespace, and waits until its `join()` has resolved. */
  async embed(index: number): Promise<void> {
    await this.nodes[index]?.kill();
    const { isWide } = this.#setup;
    const address = (other: number) => (isWide ? this.endpoint(other) : `${addressOf(other)}:7101`);
    const replica = new Child([...(isWide ? [] : await this.#hosts.renew(index)), ...this.#command(index)]);
    this.nodes[index] = replica;
    const options: JoinOptions = {
      id: `n${index}`,
      peers: Object.fromEntries(this.indexes.map((other) => [`n${other}`, `ws://${address(other)}`])),
      dataDir: join(this.#directory, `n${index}`),
      secret: "the secret of the benchmark",
      ...this.#join,
    };
    await replica.ask("join()", { op: "join", options });
  }

  async findLeader(setsLimits = false): Promise<void> {
    if (["redis", "postgresql", "bare"].includes(this.#kind)) return;
    const endpoints = this.indexes.map((index) => this.endpoint(index));
    await until("a leader", async () => {
      if (this.#kind === "etcd") {
        const pages = this.indexes.map((index) => this.#metrics(index));
        this.leader = (await Promise.all(pages)).findIndex((page) => page.includes("server_is_leader 1"));
      } else if (this.#kind === "embedded") {
        const roles = this.nodes.map((node) => node.ask("A replica", { op: "role" }));
        this.leader = (await Promise.all(roles)).indexOf("leader");
      } else {
        const limits = setsLimits ? (this.#setup.limits ?? { quotaBytes }) : undefined;
        const found = await (this.client?.ask<Awaited<ReturnType<typeof leaderOf>>>(
          "The search for a leader",
          { op: "leader", endpoints, limits },
        ) ?? leaderOf(this.#checkout, endpoints, limits, this.certificate(0)));
        [this.leader, this.term] = [found.leader, found.term];
      }
      return this.leader >= 0;
    });
  }

  async stop(): Promise<void> {
    await Promise.all([...this.nodes, this.#proxy, this.client].map((child) => child?.kill()));
    await this.#hosts.stop();
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 10 });
  }

  #command(index: number): string[] {
    const port = this.#base + index;
    const id = `n${index}`;
    const dir = join(this.#directory, id);
    mkdirSync(dir, { recursive: true, mode: 0o700 });
    const tls = this.certificate(index);
    const cli = [nodePath(this.#variant), `${this.#checkout}/node_modules/quorate/bin/quorate.js`];
    const [ws, http] = tls ? ["wss", "https"] : ["ws", "http"];
    switch (this.#kind) {
      case "quorate":
      case "hosts": {
        const isRemote = this.#kind === "hosts";
        const listen = `${ws}://${isRemote ? this.endpoint(index) : `127.0.0.1:${port}`}`;
        const config = `${dir}.json`;
        const files = tls && { ca: tls.caFile, cert: tls.certFile, key: tls.keyFile };
        const etcd = this.#setup.isWide
          ? { listen: `${http}://${this.endpoint(index + secondPort)}` }
          : undefined;
        writeFileSync(
          config,
          JSON.stringify({ ...this.#join, ...(isRemote && { insecure: true }), tls: files, etcd }),
        );
        return [...cli, "node", ...flags({ id, listen, peers: this.#peers(ws, 0), "data-dir": dir, config })];
      }
      case "application": {
        const members = Object.fromEntries(this.#peers("ws", 0).map((peer) => peer.split("=")));
        const options = { id, peers: members, dataDir: dir, ...this.#join };
        return script("application", this.#checkout, JSON.stringify(options));
      }
      case "gateway":
        return [
          ...cli,
          "cluster",
          ...flags({ "base-port": port, "etcd-base-port": port + secondPort, "data-dir": dir }),
        ];
      case "embedded":
        return script("load", "quorate", this.#checkout);
      case "redis":
        return [
          "redis-server",
          ...flags({ bind: "127.0.0.1", port, dir, save: "", appendonly: "yes", appendfsync: "always" }),
        ];
      case "postgresql":
        return postgresCommand(dir, port);
      case "bare":
        return script(
          "barePipeline",
          dir,
          String(port),
          ...(index === 0 ? [this.endpoint(1), this.endpoint(2)] : []),
        );
      case "etcd":
        return this.#etcdCommand(index, dir, http);
      default:
        throw new Error(`Unknown system: ${JSON.stringify(this.#kind satisfies never)}`);
    }
  }

  #peers(scheme: string, offset: number): string[] {
    return this.indexes.map((other) => `n${other}=${scheme}://${this.endpoint(other + offset)}`);
  }

  #etcdCommand(index: number, dir: string, http: string): string[] {
    const port = this.#base + index;
    const tls = this.certificate(index);
    return [
      "etcd",
      ...(this.#setup.etcdFlags ?? []),
      ...(tls
        ? [...etcdTlsFlags(tls), `--listen-metrics-urls=http://${this.endpoint(index + metricsPort)}`]
        : []),
      ...flags({
        name: `n${index}`,
        "data-dir": dir,
        "listen-client-urls": `${http}://127.0.0.1:${port}`,
        "advertise-client-urls": `${http}://${this.endpoint(index)}`,
        "listen-peer-urls": `${http}://127.0.0.1:${port + secondPort}`,
        "initial-advertise-peer-urls": `${http}://${this.endpoint(index + secondPort)}`,
        "initial-cluster": this.#peers(http, secondPort),
        "quota-backend-bytes": 8 * 2 ** 30,
        logger: "zap",
        "log-level": "error",
      }),
    ];
  }
}
