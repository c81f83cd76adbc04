/** The nodes under test: one process, data directory and TCP proxy each. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { freePortBlock } from "quorate/internal/freePorts";
import type { Database, NodeAddress, NodeStatus } from "../database.ts";
import { LinkProxy } from "./linkProxy.ts";
import type { RunOptions } from "./options.ts";
import { poll, type Recorder, retry } from "./recorder.ts";
import type { Child, Environment, Sandbox } from "./sandbox.ts";

/**
 * Node.js accepts one connection per event loop turn. If the runner is short of CPU, a long accept queue fills with
 * connection attempts that have already timed out, and the node behind the proxy stays unreachable.
 */
const proxyBacklog = 8;

/** What all parts of the runner share. */
export interface RunContext {
  readonly options: RunOptions;
  readonly database: Database;
  readonly recorder: Recorder;
  readonly sandbox: Sandbox;
  /** The directory that contains the build under test. */
  readonly root: string;
}

export class TestNode {
  readonly id: string;
  readonly address: NodeAddress;
  readonly proxy: LinkProxy;
  /** Environment variables for every start. */
  readonly environment: Record<string, string> = {};
  readonly #run: RunContext;
  readonly #embedded: boolean;
  #command: readonly string[] = [];
  #child: Child | undefined;

  constructor(run: RunContext, address: NodeAddress, all: readonly NodeAddress[]) {
    const { embedded } = run.options;
    this.id = address.id;
    this.address = address;
    this.proxy = new LinkProxy(
      (head) => (head.startsWith("POST /v3/") ? address.clientPort : address.port),
      (head) => run.database.caller(head, all),
    );
    this.#run = run;
    this.#embedded = embedded === "all" || (embedded === "some" && all.indexOf(address) % 2 === 1);
  }

  /** The most recently started process. */
  get child(): Child {
    if (this.#child === undefined) throw new Error(`Node ${this.id} was never started.`);
    return this.#child;
  }

  /** Sets the command line for all following starts. */
  configure(mode: "bootstrap" | "join", members: readonly TestNode[]): void {
    const { database, root, options } = this.#run;
    const addresses = members.map((member) => member.address);
    this.#command = database.command(this.address, addresses, {
      root,
      embedded: this.#embedded,
      joins: mode === "join",
      electionTimeoutMs: options.electionTimeout,
    });
  }

  start(environment: Environment = {}): void {
    if (this.#child?.running) throw new Error(`Node ${this.id} is already running.`);
    this.#child = this.#run.sandbox.start(this.id, this.#command, { ...this.environment, ...environment });
  }

  /** Returns undefined if the node does not respond in time. */
  status(timeoutMs = 2_000): Promise<NodeStatus | undefined> {
    return this.#run.database.status(this.address, AbortSignal.timeout(timeoutMs)).catch(() => undefined);
  }
}

export class TestCluster {
  /** The members and two spare nodes for membership changes. */
  readonly nodes: readonly TestNode[];
  members: readonly TestNode[];
  /** The most recently observed leader, and its term. */
  leader: TestNode;
  term = 0;
  readonly #run: RunContext;
  #closed = false;

  static async create(run: RunContext): Promise<TestCluster> {
    const length = run.options.nodes + 2;
    const firstPort = await freePortBlock(3 * length);
    const addresses = Array.from({ length }, (_, index): NodeAddress => {
      const id = `n${index + 1}`;
      const port = firstPort + 3 * index;
      return {
        id,
        port,
        proxyPort: port + 1,
        clientPort: port + 2,
        dataDir: join(run.sandbox.directory, id),
      };
    });
    return new TestCluster(run, addresses);
  }

  private constructor(run: RunContext, addresses: readonly NodeAddress[]) {
    this.#run = run;
    this.nodes = addresses.map((address) => new TestNode(run, address, addresses));
    this.members = this.nodes.slice(0, run.options.nodes);
    this.leader = this.nodes[0] as TestNode;
  }

  get addresses(): readonly NodeAddress[] {
    return this.members.map((node) => node.address);
  }

  async start(): Promise<void> {
    for (const node of this.nodes) await node.proxy.listen(node.address.proxyPort, proxyBacklog);
    for (const node of this.members) {
      node.configure("bootstrap", this.members);
      node.start();
    }
    await this.healthy();
    void this.#observeLeaders();
  }

  /** Waits until every member is ready and in the leader's term. Rejects after the recovery bound. */
  healthy(): Promise<void> {
    return retry("all nodes to be ready", this.#run.options.recoveryBound * 1_000, async () => {
      const { leader, statuses } = await this.#survey(2_000);
      if (leader === null) throw new Error("there is no leader.");
      const behind = statuses.filter(({ ready, term }) => !ready || term !== this.term);
      if (behind.length > 0) throw new Error(`not ready: ${behind.map(({ node }) => node.id).join(", ")}.`);
    });
  }

  /** Records the hash of every member, as soon as all agree. Timers change messages within a revision. */
  async recordReplicas(): Promise<void> {
    const { database, recorder, options } = this.#run;
    const unknown = { revision: null, hash: null };
    let replicas: { node: string; revision: number | null; hash: string | null }[] = [];
    await poll(options.recoveryBound * 1_000, async () => {
      replicas = await Promise.all(
        this.addresses.map(async (node) => ({
          node: node.id,
          ...(await database.hash(node, options.workload).catch(() => unknown)),
        })),
      );
      const [first] = replicas;
      return replicas.every(
        ({ revision, hash }) => hash !== null && hash === first?.hash && revision === first.revision,
      );
    });
    for (const replica of replicas) recorder.record({ kind: "replica", ...replica });
  }

  async close(): Promise<void> {
    this.#closed = true;
    await Promise.all(this.nodes.map((node) => node.proxy.close()));
  }

  async #survey(timeoutMs: number) {
    const statuses = await Promise.all(
      this.members.map(async (node) => ({ node, term: 0, ...(await node.status(timeoutMs)) })),
    );
    const [newest] = statuses.filter(({ isLeader }) => isLeader).sort((a, b) => b.term - a.term);
    this.leader = newest?.node ?? this.leader;
    this.term = newest?.term ?? this.term;
    return { leader: newest?.node.id ?? null, statuses };
  }

  async #observeLeaders(): Promise<void> {
    let previous = "";
    while (!this.#closed) {
      const { leader } = await this.#survey(400);
      const current = `${leader} ${this.term}`;
      if (current !== previous && !this.#closed) {
        this.#run.recorder.record({ kind: "leader", leader, term: this.term });
      }
      previous = current;
      await sleep(200);
    }
  }
}
