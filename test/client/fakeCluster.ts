/**
 * Scriptable nodes that serve the client protocol over an in-memory network. They share one real state
 * machine and do not run Raft.
 */

import {
  type Cancel,
  type Channel,
  type HandshakeResult,
  type Hello,
  type Listener,
  type Logger,
  silentLogger,
} from "@quorate/base";
import { type ClientCluster, createCluster, resolveClientOptions } from "@quorate/client/internal";
import {
  applyEntry,
  createStore,
  getLease,
  getPair,
  grantHistoryOf,
  isAlive,
  leaseSetOf,
  listCandidates,
  listLeases,
  listPairs,
  listSessions,
  revision,
  type StoreState,
} from "@quorate/kv/machine";
import {
  type Announcement,
  decodeBatch,
  decodeProposal,
  type Request,
  type RequestBody,
  type ResponseBody,
} from "@quorate/protocol";
import { memoryNetwork, readRequests, responseFrames, serverHello } from "@quorate/transport/links";
import { type VirtualClock, virtualClock } from "../harness/virtualClock.ts";
import { seededRandom } from "../transport/harness.ts";

/** A node can respond to a request, ignore it, or close the connection. */
export type Reaction = ResponseBody | "silence" | "hang up";

/** Return a promise to delay the response. */
export type Handler = (request: Request, respond: () => ResponseBody) => Reaction | Promise<Reaction>;

export function proposalsOf(body: RequestBody): Uint8Array[] {
  return body.kind === "execute" ? (decodeBatch(body.proposal) ?? [body.proposal]) : [];
}

export class FakeNode {
  readonly id: string;
  readonly endpoint: string;
  clusterId = "0123456789abcdef0123456789abcdef";
  readonly received: RequestBody[] = [];
  /** The role that the node reports while it is not the leader. */
  role: "follower" | "candidate" | "preCandidate" = "follower";
  handler: Handler = (_request, respond) => respond();
  /** The total number of connection attempts. */
  dials = 0;
  seesOtherCluster = false;
  onHello: () => HandshakeResult | undefined = () => undefined;
  readonly #cluster: FakeCluster;
  readonly #channels = new Set<Channel>();
  #listener: Listener | undefined;

  constructor(cluster: FakeCluster, id: string, endpoint: string) {
    this.#cluster = cluster;
    this.id = id;
    this.endpoint = endpoint;
  }

  get connections(): number {
    return this.#channels.size;
  }

  async start(): Promise<void> {
    this.#listener = await this.#cluster.network.listen(this.endpoint, (hello) => this.#accept(hello));
  }

  /** Simulates a process crash. */
  async stop(): Promise<void> {
    await this.#listener?.close();
    this.#listener = undefined;
    for (const channel of [...this.#channels]) channel.close("UNUSED", "stopped");
  }

  /** Tells the connected clients of the current leader. */
  announce(): void {
    const body = this.#cluster.announcement;
    for (const channel of this.#channels) this.#react(channel, { id: 0 }, body);
  }

  /** Counts the received commands, optionally of one kind. */
  commands(kind?: string): number {
    return this.received.flatMap(proposalsOf).filter((proposal) => {
      const decoded = decodeProposal(proposal);
      return decoded.kind === "proposal" && (kind === undefined || decoded.proposal.command.kind === kind);
    }).length;
  }

  #accept(_hello: Hello): HandshakeResult {
    this.dials += 1;
    return (
      this.onHello() ?? {
        kind: "accept",
        hello: serverHello(this.id, this.clusterId, this.#cluster.announcement, this.seesOtherCluster),
        opened: (channel) => {
          this.#channels.add(channel);
          channel.open({
            frame: (bytes) => this.#frame(channel, bytes),
            closed: () => this.#channels.delete(channel),
          });
        },
      }
    );
  }

  #frame(channel: Channel, bytes: Uint8Array): void {
    for (const request of readRequests(bytes) ?? []) {
      this.received.push(request.body);
      if (this.#cluster.isUnchanged(request.body)) continue;
      const reaction = this.handler(request, () => this.#cluster.defaultResponse(this, request.body));
      if (reaction instanceof Promise) void reaction.then((later) => this.#react(channel, request, later));
      else this.#react(channel, request, reaction);
    }
  }

  #react(channel: Channel, { id }: Pick<Request, "id">, reaction: Reaction): void {
    if (reaction === "hang up") channel.close("UNUSED", "hung up");
    else if (reaction !== "silence") {
      for (const frame of responseFrames([{ id, body: reaction }])) channel.send(frame);
    }
  }
}

interface ConnectOptions {
  session?: boolean;
  requestTimeoutMs?: number;
  endpoints?: readonly string[];
  sessionTtlMs?: number;
  followUnrelatedCluster?: boolean;
  preferredEndpoint?: string;
  hold?: () => Cancel;
}

export class FakeCluster {
  readonly network = memoryNetwork();
  readonly clock: VirtualClock = virtualClock();
  readonly nodes: FakeNode[];
  readonly store: StoreState = createStore();
  /** The nodes that a status lists. */
  members: readonly FakeNode[];
  leader = "a";
  term = 1;
  #index = 0;

  constructor(count: number) {
    const ids = ["a", "b", "c", "d", "e"].slice(0, count);
    this.nodes = ids.map((id, at) => new FakeNode(this, id, `ws://10.0.0.${at + 1}:7101`));
    this.members = this.nodes;
  }

  static async start(count: number): Promise<FakeCluster> {
    const cluster = new FakeCluster(count);
    await Promise.all(cluster.nodes.map((node) => node.start()));
    return cluster;
  }

  node(id: string): FakeNode {
    const found = this.nodes.find((node) => node.id === id);
    if (found === undefined) throw new Error(`no node ${id}`);
    return found;
  }

  /** Handles membership requests on the leader. */
  onMembers: (body: RequestBody) => ResponseBody = () => failed("MEMBERSHIP_CHANGE_REJECTED");

  get announcement(): Announcement {
    return { kind: "announcement", term: this.term, leader: this.leader, configuration: this.members.length };
  }

  /** No node announces the new leader, unless the test calls `announce`. */
  elect(id: string): void {
    this.leader = id;
    this.term += 1;
  }

  apply(data: Uint8Array): ReturnType<typeof applyEntry> {
    this.#index += 1;
    return applyEntry(this.store, { index: this.#index, term: this.term, kind: "command", data });
  }

  /** True if the request is a long poll that must keep waiting. */
  isUnchanged(body: RequestBody): boolean {
    if (body.kind === "awaitLease") return getLease(this.store, body.name).changed <= body.changed;
    if (body.kind !== "awaitSession") return false;
    return leaseSetOf(this.store, body.session)?.version === body.version;
  }

  defaultResponse(node: FakeNode, body: RequestBody): ResponseBody {
    const leads = node.id === this.leader;
    switch (body.kind) {
      case "execute":
        return leads ? this.#execute(body.proposal) : this.notLeader();
      case "keepAlive":
        return leads ? { kind: "keptAlive", alive: isAlive(this.store, body.session) } : this.notLeader();
      case "get":
        return { kind: "got", pair: getPair(this.store, body.key), revision: revision(this.store) };
      case "list":
        return { kind: "listed", ...listPairs(this.store, body.range, body), revision: revision(this.store) };
      case "status":
        return this.#status(node);
      case "transfer":
        if (!leads) return this.notLeader();
        this.elect(body.target === "" ? "b" : body.target);
        return { kind: "transferred", leader: this.leader, term: this.term };
      case "listMembers":
      case "changeMembers":
      case "joinCluster":
        return leads ? this.onMembers(body) : this.notLeader();
      case "renewAll": {
        if (!leads) return this.notLeader();
        const versions = body.sessions.map((session) => leaseSetOf(this.store, session)?.version);
        const excluded = body.sessions.filter((_, at) => versions[at] !== body.versions[at]);
        return { kind: "renewedAll", excluded };
      }
      case "renew":
      case "awaitSession": {
        const set = leaseSetOf(this.store, body.session);
        return leads ? { kind: "sessionState", alive: set !== undefined, set } : this.notLeader();
      }
      case "getLease":
      case "awaitLease":
        return { kind: "lease", lease: getLease(this.store, body.name), revision: revision(this.store) };
      case "leaseHistory":
        return {
          kind: "leaseHistory",
          lease: getLease(this.store, body.name),
          past: grantHistoryOf(this.store, body.name),
          current: listCandidates(this.store, body.name, getLease(this.store, body.name).holders).candidates,
          revision: revision(this.store),
        };
      case "listCandidates":
        return {
          kind: "candidates",
          ...listCandidates(this.store, body.name, body.limit),
          revision: revision(this.store),
        };
      case "listSessions":
        return {
          kind: "sessions",
          ...listSessions(this.store, body.from, body.limit),
          revision: revision(this.store),
        };
      case "listLeases":
        return {
          kind: "leases",
          ...listLeases(this.store, body.range, body.limit),
          revision: revision(this.store),
        };
      default:
        return failed("PROTOCOL_MISMATCH");
    }
  }

  #execute(proposal: Uint8Array): ResponseBody {
    const executed = this.apply(proposal);
    if (executed.batched === undefined) return { kind: "executed", result: executed };
    return {
      kind: "executedAll",
      responses: executed.batched.map((result) => ({ kind: "executed", result })),
    };
  }

  notLeader(): ResponseBody {
    const leaderEndpoint = this.nodes.find((node) => node.id === this.leader)?.endpoint ?? "";
    return failed("NOT_LEADER", { retryable: true, leaderEndpoint });
  }

  connect({ logger = silentLogger, ...options }: ConnectOptions & { logger?: Logger } = {}): ClientCluster {
    const { endpoints = this.nodes.map((node) => node.endpoint), preferredEndpoint, hold, ...rest } = options;
    return createCluster(
      {
        network: this.network,
        clock: this.clock,
        random: seededRandom(7),
        logger,
        ...(hold === undefined ? {} : { hold }),
      },
      {
        ...resolveClientOptions({ endpoints, ...rest }),
        ...(preferredEndpoint === undefined ? {} : { preferredEndpoint }),
      },
    );
  }

  #status(node: FakeNode): ResponseBody {
    return {
      kind: "status",
      status: {
        id: node.id,
        pid: 42,
        standing: "voter",
        clusterId: node.clusterId,
        role: node.id === this.leader ? "leader" : node.role,
        term: this.term,
        leader: this.leader,
        commitIndex: this.#index,
        appliedIndex: this.#index,
        lastIndex: this.#index,
        revision: revision(this.store),
        recovering: false,
        notReadyReason: "",
        members: this.members.map(({ id, endpoint }) => ({ id, endpoint })),
        warnings: [],
        release: "1.2.3",
        supportedVersion: 2,
        version: 1,
      },
    };
  }
}

export function failed(
  code: string,
  options: { retryable?: boolean; outcome?: "none" | "unknown"; leaderEndpoint?: string } = {},
): Extract<ResponseBody, { kind: "failed" }> {
  const { retryable = false, outcome = "none", leaderEndpoint = "" } = options;
  return {
    kind: "failed",
    failure: { code, message: `Failed with ${code}.`, retryable, outcome, leaderEndpoint },
  };
}

/** Returns the rejection reason of a promise. Throws if the promise resolves. */
export async function errorFrom(promise: Promise<unknown>): Promise<Record<string, unknown> & Error> {
  try {
    await promise;
  } catch (error) {
    return error as Record<string, unknown> & Error;
  }
  throw new Error("expected a rejection, but the promise resolved");
}

/** Advances virtual time, then returns the result of the promise. */
export async function advance<T>(clock: VirtualClock, durationMs: number, promise: Promise<T>): Promise<T> {
  promise.catch(() => {});
  await clock.pass(durationMs);
  return promise;
}
