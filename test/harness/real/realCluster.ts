/** The launcher of every test's cluster of node processes. `dispose` removes all its processes and directories. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Cluster, connect } from "@quorate/client";
import { LinkProxy } from "@quorate/jepsen-lite/runner/linkProxy";
import { freePortBlock } from "quorate/internal/freePorts";
import { DirectClient, type NodeView } from "./directClient.ts";
import type { FoundPair } from "./history.ts";
import type { NamespaceNetwork } from "./namespaceNetwork.ts";
import { NodeProcess, type NodeSpec } from "./nodeProcess.ts";
import { until, within } from "./waiting.ts";

export interface RealClusterOptions {
  readonly size: 1 | 3 | 5;
  /** Routes all peer and client traffic through one proxy per node. */
  readonly proxies?: boolean;
  /** Runs each node on the host of its id. Clients must run there too, so use `prepare` and no proxies. */
  readonly network?: NamespaceNetwork;
  readonly moreArguments?: readonly string[];
}

const names = ["a", "b", "c", "d", "e"] as const;

export class RealCluster implements AsyncDisposable {
  readonly nodes: readonly NodeProcess[];
  readonly directory: string;
  readonly #proxies: ReadonlyMap<string, LinkProxy>;
  readonly #directClients: ReadonlyMap<string, DirectClient>;
  readonly #clients: Cluster[] = [];
  readonly #extraNodes: NodeProcess[] = [];

  private constructor(
    nodes: readonly NodeProcess[],
    directory: string,
    proxies: ReadonlyMap<string, LinkProxy>,
  ) {
    this.nodes = nodes;
    this.directory = directory;
    this.#proxies = proxies;
    this.#directClients = new Map(nodes.map((node) => [node.id, new DirectClient(node.spec.listen)]));
  }

  /** Starts the cluster and waits until all nodes follow one leader. */
  static async start(options: RealClusterOptions): Promise<RealCluster> {
    const cluster = await RealCluster.prepare(options);
    try {
      for (const node of cluster.nodes) node.start();
      await cluster.healthy();
      return cluster;
    } catch (error) {
      const logs = cluster.nodes.map((node) => `--- ${node.id}\n${node.log}`).join("\n");
      await cluster.dispose();
      throw new Error(`The cluster did not start: ${String(error)}\n${logs}`, { cause: error });
    }
  }

  /** Sets up the cluster and its proxies without starting the nodes. */
  static async prepare(options: RealClusterOptions): Promise<RealCluster> {
    const { size, proxies = false, network, moreArguments = [] } = options;
    const directory = await mkdtemp(join(tmpdir(), "quorate-test-"));
    const firstPort = await freePortBlock(proxies ? 2 * size : size);
    const ids = names.slice(0, size);
    const address = (id: string, port: number): string =>
      `ws://${network?.addressOf(id) ?? "127.0.0.1"}:${port}`;
    const peers = Object.fromEntries(
      ids.map((id, i) => [id, address(id, firstPort + i + (proxies ? size : 0))]),
    );
    const nodes = ids.map((id, i) => {
      const spec = {
        id,
        listen: address(id, firstPort + i),
        peers,
        dataDir: join(directory, id),
        moreArguments,
      };
      return new NodeProcess(network === undefined ? spec : { ...spec, wrap: network.on(id) });
    });
    const links = new Map<string, LinkProxy>();
    for (const [i, id] of proxies ? ids.entries() : []) {
      const proxy = new LinkProxy(firstPort + i);
      await proxy.listen(firstPort + i + size);
      links.set(id, proxy);
    }
    return new RealCluster(nodes, directory, links);
  }

  /**
   * Sets up another node without starting it. By default, it is its own only peer. It is killed with the cluster, but
   * is not one of `nodes`.
   */
  async extraNode(id: string, changes: Partial<NodeSpec> = {}): Promise<NodeProcess> {
    const listen = `ws://127.0.0.1:${await freePortBlock(1)}`;
    const dataDir = join(this.directory, id);
    const node = new NodeProcess({ id, listen, peers: { [id]: listen }, dataDir, ...changes });
    this.#extraNodes.push(node);
    return node;
  }

  node(id: string): NodeProcess {
    const found = this.nodes.find((node) => node.id === id);
    if (found === undefined) throw new Error(`There is no node ${id}`);
    return found;
  }

  /** Returns the proxy in front of a node. Its rules are keyed by the sender. */
  proxy(id: string): LinkProxy {
    const found = this.#proxies.get(id);
    if (found === undefined) throw new Error(`There is no proxy in front of ${id}`);
    return found;
  }

  /** The addresses for clients. */
  get endpoints(): readonly string[] {
    return Object.values((this.nodes[0] as NodeProcess).spec.peers);
  }

  /** Connects to the given nodes, by default all. The client is closed with the cluster. */
  async client(ids: readonly string[] = this.nodes.map((node) => node.id)): Promise<Cluster> {
    const endpoints = ids.map((id) => this.node(id).spec.peers[id] as string);
    const client = await connect({ endpoints });
    this.#clients.push(client);
    return client;
  }

  /** Returns a node's own status, or undefined if it does not respond. */
  async view(id: string): Promise<NodeView | undefined> {
    return this.directClient(id).view();
  }

  async views(): Promise<readonly NodeView[]> {
    const views = await Promise.all(this.nodes.map((node) => this.view(node.id)));
    return views.filter((view) => view !== undefined);
  }

  /** Waits for a leader and returns the one with the highest term. */
  async leader(withinMs?: number): Promise<NodeProcess> {
    const id = await until(
      "there is a leader",
      async () => {
        const leaders = (await this.views()).filter((view) => view.role === "leader");
        return leaders.sort((a, b) => b.term - a.term)[0]?.id;
      },
      withinMs === undefined ? {} : { withinMs },
    );
    return this.node(id);
  }

  /**
   * Waits until every running node can vote, follows the same leader and has applied all entries committed
   * before the call. Works under load.
   */
  async healthy(withinMs?: number): Promise<void> {
    const ids = this.nodes.filter((node) => node.isRunning).map((node) => node.id);
    const committed = Math.max(0, ...(await this.views()).map((view) => view.commitIndex));
    await this.#untilViews(ids, "are healthy", withinMs, (views) => {
      return followOneLeader(views) && views.every((view) => view.appliedIndex >= committed);
    });
  }

  /** Waits until the given nodes follow one leader and have applied all entries. Use only without load. */
  async agree(ids: readonly string[], withinMs?: number): Promise<readonly NodeView[]> {
    return this.#untilViews(ids, "agree", withinMs, (views) => {
      const last = Math.max(...views.map((view) => view.lastIndex));
      return followOneLeader(views) && views.every((view) => view.appliedIndex === last);
    });
  }

  async #untilViews(
    ids: readonly string[],
    what: string,
    withinMs: number = 30_000,
    test: (views: readonly NodeView[]) => boolean,
  ): Promise<readonly NodeView[]> {
    let seen: readonly (NodeView | undefined)[] = [];
    try {
      return await until(
        `${ids.join(", ")} ${what}`,
        async () => {
          seen = await Promise.all(ids.map((id) => this.view(id)));
          const views = seen.filter((view) => view !== undefined);
          return views.length === ids.length && test(views) ? views : undefined;
        },
        { withinMs },
      );
    } catch (error) {
      throw new Error(`${String(error)}\n${ids.map((id, i) => this.#describe(id, seen[i])).join("\n")}`, {
        cause: error,
      });
    }
  }

  #describe(id: string, view: NodeView | undefined): string {
    const node = this.node(id);
    if (view !== undefined) {
      const { members: _, ...info } = view;
      return `${id}: ${JSON.stringify(info)}`;
    }
    const state = node.isRunning ? "not responding" : "not running";
    return `${id}: ${state}; last log lines:\n${node.log.split("\n").slice(-8).join("\n")}`;
  }

  /** Reads all keys with `prefix` from one node's local state. */
  async readAll(id: string, prefix: string): Promise<ReadonlyMap<string, FoundPair>> {
    // Even with the whole log, a restarted node refuses local reads until its first linearizable read has ended.
    const probe = { kind: "get", key: "probe", consistency: "local" } as const;
    await until(
      `${id} serves local reads`,
      async () => (await this.directClient(id).request(probe)).kind !== "failed",
    );
    return this.directClient(id).readAll(prefix);
  }

  async dispose(): Promise<void> {
    for (const directClient of this.#directClients.values()) directClient.close();
    await Promise.allSettled(
      this.#clients.map((client) => within("a client to close", client.close(), 5_000)),
    );
    await Promise.allSettled([...this.nodes, ...this.#extraNodes].map((node) => node.kill()));
    await Promise.allSettled([...this.#proxies.values()].map((proxy) => proxy.close()));
    await rm(this.directory, { recursive: true, force: true });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.dispose();
  }

  /** Returns a direct client for one node, which bypasses its proxy. */
  directClient(id: string): DirectClient {
    const directClient = this.#directClients.get(id);
    if (directClient === undefined) throw new Error(`There is no node ${id}`);
    return directClient;
  }
}

function followOneLeader(views: readonly NodeView[]): boolean {
  const [first] = views;
  if (first === undefined || first.leader === "") return false;
  return views.every(
    (view) =>
      view.clusterId !== "" &&
      view.standing !== "closed" &&
      !view.recovering &&
      view.term === first.term &&
      view.leader === first.leader,
  );
}
