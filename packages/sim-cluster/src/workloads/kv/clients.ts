/**
 * Runs production clients against the store, in separate processes on one host. The clients write, read and watch
 * concurrently. Every write stores a unique number, called its serial. Occasionally a client closes or crashes and is
 * replaced. `StoreOracle` checks every response.
 */

import { type ErrorCode, QuorateError } from "@quorate/base";
import type { Cluster, CompactedError, ConflictError, Lease } from "@quorate/client";
import type { CommandResult } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import type { SimulatedClient } from "../../cluster/client.ts";
import type { SimulatedCluster } from "../../cluster/cluster.ts";
import type { SimulatedHost } from "../../cluster/host.ts";
import { clientsHost } from "../../environment/network/network.ts";
import type { SimulatedProcess } from "../../environment/process.ts";
import type { DeterministicRandom } from "../../environment/random.ts";
import { acceptError, fenceErrors } from "../../invariants/errors.ts";
import { type ClientCall, ClientHistory } from "../clientHistory.ts";
import { depart } from "../departure.ts";
import type { ClientOperation } from "../operation.ts";
import { type BatchAttempts, observeChannels, probeBatches } from "../sentFrames.ts";
import { connectStoreClient } from "../storeClient.ts";
import { emptyStats, outcomeOf, type WorkloadStats } from "../workload.ts";
import { deletionOf, StoreOracle } from "./oracle.ts";
import { WatchChecker } from "./watchChecker.ts";

const keys = ["k/a", "k/b", "k/c", "k/d"] as const;
const clientsAtOnce = 3;
const maxInFlight = 4;
/** Of every `historicalOneIn` reads, one asks for a past revision. */
const historicalOneIn = 8;
/** The share of put operations that become a burst: several writes in one turn, which the client sends as a batch. */
const burstShare = 0.15;
const watchTimeoutMs = 60_000;
interface StoreClient {
  readonly name: string;
  readonly process: SimulatedProcess;
  readonly cluster: SimulatedClient;
  readonly watchChecker: WatchChecker;
  inFlight: number;
  bursts: number;
}

interface RequestInfo {
  readonly key: string;
  readonly timeoutMs?: number | undefined;
  /** The client whose in-flight count includes this request. */
  readonly client?: StoreClient;
}

interface WriteInfo extends RequestInfo {
  readonly kind: "put" | "conditional" | "transaction" | "delete";
  readonly signal?: AbortSignal | undefined;
  readonly fence?: Lease;
}

export class KeyClients {
  readonly stats: WorkloadStats = emptyStats();
  readonly oracle: StoreOracle;
  readonly #cluster: SimulatedCluster;
  /**
   * Only `generate` uses this random stream. A replay can therefore skip `generate` without changing other random
   * choices.
   */
  readonly #generator: DeterministicRandom;
  /** The random stream for client settings and for the operations of the liveness checks. */
  readonly #random: DeterministicRandom;
  readonly #readShare: number;
  /** The random stream that chooses the keys to watch and the limits on the store's history. */
  readonly #watching: DeterministicRandom;
  readonly #bursting: DeterministicRandom;
  /** The number of puts that `generate` skips, because bursts have replaced them. */
  #replacedPuts = 0;
  #getsBegun = 0;
  readonly #clients: (StoreClient | undefined)[] = [];
  readonly #embeddedWatches: WatchChecker[] = [];
  #clientsMade = 0;
  #lastSerial = 0;
  readonly #recorded = new ClientHistory();

  constructor(cluster: SimulatedCluster, readShare: number) {
    this.#cluster = cluster;
    this.#generator = cluster.world.random("workload");
    this.#random = cluster.world.random("clients");
    this.#readShare = readShare;
    this.#watching = cluster.world.random("watches");
    this.#bursting = cluster.world.random("bursts");
    this.oracle = new StoreOracle(cluster.checks.history);
  }

  applied(entry: Entry, result: CommandResult): void {
    const serial = this.oracle.applied(entry, result);
    if (serial !== undefined) this.#recorded.tookEffect(serial);
  }

  generate(): ClientOperation | undefined {
    const generator = this.#generator;
    const client = generator.below(clientsAtOnce);
    const choice = generator.fraction();
    const key = generator.pick(keys);
    if (choice < 0.004) {
      return { kind: "leave", client, graceful: generator.happens(0.5), silent: generator.happens(0.5) };
    }
    if ((this.#clients[client]?.inFlight ?? 0) >= maxInFlight) return undefined;
    if (choice < this.#readShare) return { kind: "get", client, key };
    if (this.#replacedPuts === 0) return { kind: "put", client, key, conditional: generator.happens(0.2) };
    this.#replacedPuts -= 1;
    return undefined;
  }

  perform(operation: ClientOperation): void {
    if (operation.kind === "read" || operation.kind === "write") this.#callAtNode(operation);
    if (operation.kind !== "get" && operation.kind !== "put" && operation.kind !== "leave") return;
    const place = operation.client;
    if (operation.kind === "leave") {
      const leaving = this.#clients[place];
      if (leaving !== undefined) this.leave(leaving, operation.graceful, operation.silent);
      return;
    }
    const client = this.clientAt(place);
    const { key } = operation;
    const kind = operation.kind === "put" && operation.conditional ? "conditional" : "put";
    if (operation.kind === "get") void this.#get(client.name, client.cluster, { key, client });
    else if (this.#bursting.happens(burstShare)) void this.#burst(client, key);
    else void this.send(client.name, client.cluster, { kind, key, client });
  }

  #callAtNode({ kind, node, timeoutMs }: Extract<ClientOperation, { node: string }>): void {
    const host = this.#cluster.hosts.find(({ name }) => name === node);
    const store = host?.isPaused ? undefined : host?.running?.store;
    if (store === undefined) return;
    const key = this.#random.pick(keys);
    if (kind === "read") void this.#get(node, store, { key, timeoutMs });
    else void this.send(node, store, { kind: "put", key, timeoutMs });
  }

  /** Sends writes of mixed kinds in one turn. Some time out early, or are aborted before or after they are sent. */
  async #burst(client: StoreClient, key: string): Promise<void> {
    const random = this.#bursting;
    const kinds = random.shuffled(["put", "conditional", "transaction"] as const).slice(random.below(2));
    const writes: WriteInfo[] = kinds.map((kind) => ({ kind, key }));
    const created = `d/${this.#lastSerial + writes.length + 1}`;
    if (random.happens(0.4)) writes.push({ kind: "put", key: created }, { kind: "delete", key: created });
    const aborter = new AbortController();
    const calls = writes.map((write) => {
      const signal = random.happens(0.25) ? aborter.signal : undefined;
      const timeoutMs = random.happens(0.1) ? random.pick([1, 10, 100]) : undefined;
      return this.send(client.name, client.cluster, { ...write, client, signal, timeoutMs });
    });
    if (random.happens(0.2)) aborter.abort("at once");
    else client.process.clock.after(random.pick([0, 5, 50, 200]), () => aborter.abort("later"));
    this.#replacedPuts += writes.length - 1;
    client.bursts += 1;
    await Promise.all(calls);
    client.bursts -= 1;
  }

  clientAt(place: number): StoreClient {
    this.#clients[place] ??= this.connect();
    return this.#clients[place];
  }

  write(host: SimulatedHost, timeoutMs: number): Promise<boolean> {
    const store = host.running?.store;
    if (store === undefined) return Promise.resolve(false);
    const key = this.#random.pick(keys);
    const kind = this.#random.happens(0.2) ? "conditional" : "put";
    return this.send(host.name, store, { kind, key, timeoutMs });
  }

  read(host: SimulatedHost, timeoutMs: number): Promise<boolean> {
    const store = host.running?.store;
    if (store === undefined) return Promise.resolve(false);
    return this.#get(host.name, store, { key: this.#random.pick(keys), timeoutMs });
  }

  checkFinalState(host: SimulatedHost): void {
    const pairs = host.running?.store?.host.store.pairs;
    const revisions = new Map<string, number>();
    for (const { key, modRevision } of pairs?.records() ?? []) revisions.set(key, modRevision);
    this.oracle.checkFinalState(pairs === undefined ? undefined : revisions);
  }

  checkHistory(): number {
    return this.#recorded.check(this.#cluster.checks.history);
  }

  connect(sessionTtlMs: number = 3_000): StoreClient {
    const { world } = this.#cluster;
    this.#clientsMade += 1;
    const name = `k${this.#clientsMade}`;
    const process = world.process(name);
    const attempts: BatchAttempts = new Map();
    const sent = (frame: Uint8Array): void => {
      if (client.bursts > 0) probeBatches(this.#cluster.checks.history, attempts, frame);
    };
    const cluster = connectStoreClient(world, process, {
      host: clientsHost,
      witnesses: this.#clientsMade % 2 === 0 ? ["n1"] : [],
      wrap: (network) => observeChannels(network, { send: sent }),
      endpoints: this.#random.shuffled(this.#cluster.hosts).map((host) => host.address),
      requestTimeoutMs: this.#random.pick([300, 1_000, 5_000]),
      sessionTtlMs,
      session: true,
    });
    const key = this.#watching.happens(0.5) ? undefined : this.#watching.pick(keys);
    const watchChecker = new WatchChecker(this.#cluster.checks.history, this.oracle, name, key);
    void this.#watch(cluster, watchChecker);
    if (this.#watching.happens(0.3)) void this.#limitHistory(name, cluster, 1 + this.#watching.below(40));
    const client: StoreClient = { name, process, cluster, watchChecker, inFlight: 0, bursts: 0 };
    return client;
  }

  leave(
    client: StoreClient,
    isGraceful: boolean = this.#random.happens(0.5),
    isSilent: boolean = this.#random.happens(0.5),
  ): void {
    const at = this.#clients.indexOf(client);
    if (at >= 0) this.#clients[at] = undefined;
    depart(this.#cluster, client, "client", isGraceful, isSilent);
  }

  watchThrough({ name, running }: SimulatedHost): void {
    if (running?.store === undefined) return;
    const watchChecker = new WatchChecker(this.#cluster.checks.history, this.oracle, name, undefined);
    this.#embeddedWatches.push(watchChecker);
    void this.#watch(running.store, watchChecker);
  }

  /** Describes the open watches that are missing events, or returns undefined if there are none. */
  incompleteWatches(): string | undefined {
    const watches = [
      ...this.#clients.flatMap((client) => client?.watchChecker ?? []),
      ...this.#embeddedWatches,
    ];
    const lacking = watches.filter(({ isComplete }) => !isComplete);
    return lacking.length === 0 ? undefined : lacking.map(({ description }) => description).join(", ");
  }

  /** Runs a watch until the client closes. Starts a new watch if the current watch ends because of compaction. */
  async #watch(cluster: Cluster, watchChecker: WatchChecker): Promise<void> {
    for (;;) {
      const observedBefore = this.oracle.observedRevision;
      const { key } = watchChecker;
      const watch = cluster.kv.watch(key === undefined ? { prefix: "" } : { key }, { progress: true });
      try {
        const { revision } = await watch.started({ timeoutMs: watchTimeoutMs });
        watchChecker.began(revision, observedBefore);
        for await (const event of watch) {
          if (event.kind === "progress") {
            watchChecker.progressed(event.revision);
          } else if (this.oracle.keys.has(event.key)) {
            watchChecker.delivered(
              event.key,
              event.revision,
              event.kind === "put" ? event.entry.value : deletionOf(event.key),
            );
          }
        }
        this.#cluster.world.trace.note(watchChecker.client, "its watch ended with the client");
        return;
      } catch (error) {
        if (!this.#accepts(watchChecker.client, error, ["COMPACTED", "OVERFLOW"])) return;
        await watch.return();
        if (isCompacted(error)) watchChecker.compacted(error.oldestRevision);
        else if (error.code !== "TIMED_OUT") {
          this.#cluster.world.trace.note(
            watchChecker.client,
            `its watch ended: ${error.code}: ${error.message}`,
          );
          return;
        }
      }
    }
  }

  async send(name: string, cluster: Cluster, write: WriteInfo): Promise<boolean> {
    const { kind, key, client } = write;
    const serial = kind === "delete" ? deletionOf(key) : ++this.#lastSerial;
    this.oracle.begins(key, serial);
    const floor = this.oracle.floor(key);
    const observedBefore = this.oracle.observedRevision;
    const ended = this.#cluster.world.trace.observer?.operated(name, "write", `${key} ← ${serial}`);
    const call = this.#recordPut(name, key, serial, kind === "conditional" ? floor.revision : undefined);
    if (client !== undefined) client.inFlight += 1;
    try {
      const result = await execute(cluster, write, serial, floor.revision);
      this.stats.acknowledged += 1;
      ended?.("ok");
      call.ok({ kind: "done" });
      // A delete does not return its revision, but the log must have it by now.
      if (result === false) {
        this.oracle.writeFailed(serial);
      } else {
        this.oracle.wrote(
          name,
          key,
          serial,
          result === true ? this.oracle.revisionOf(serial) : result.revision,
          observedBefore,
        );
      }
      return true;
    } catch (error) {
      ended?.(outcomeOf(error));
      if (isConflict(error)) this.oracle.read(name, key, floor, error.currentRevision, undefined);
      endFailed(call, error);
      if (this.#accepts(name, error, errorsOf(write))) this.#writeFailed(name, serial, error);
      return isConflict(error);
    } finally {
      if (client !== undefined) client.inFlight -= 1;
    }
  }

  /** `onRevision` is the required revision, 0 for an absent key, or undefined for an unconditional put. */
  #recordPut(name: string, key: string, serial: number, onRevision: number | undefined): ClientCall {
    if (onRevision === undefined) return this.#recorded.put(name, key, serial);
    return this.#recorded.replace(name, key, this.oracle.serialOf(onRevision), serial);
  }

  #accepts(name: string, error: unknown, own?: readonly ErrorCode[]): error is QuorateError {
    return acceptError(this.#cluster.checks.history, name, error, own);
  }

  #writeFailed(name: string, serial: number, error: QuorateError): void {
    this.#cluster.world.trace.note(name, `write ${serial} failed: ${error.code}, outcome ${error.outcome}`);
    if (error.outcome === "none") {
      this.stats.failed += 1;
      this.oracle.writeFailed(serial);
    } else this.stats.unknown += 1;
  }

  async #get(name: string, cluster: Cluster, { key, timeoutMs, client }: RequestInfo): Promise<boolean> {
    this.#getsBegun += 1;
    if (this.#getsBegun % historicalOneIn === 0 && this.oracle.observedRevision > 0) {
      return this.#getHistorical(name, cluster, { key, timeoutMs });
    }
    const floor = this.oracle.floor(key);
    const ended = this.#cluster.world.trace.observer?.operated(name, "read", key);
    const call = this.#recorded.get(name, key);
    if (client !== undefined) client.inFlight += 1;
    try {
      const pair = await cluster.kv.get(key, { timeoutMs });
      this.stats.reads += 1;
      ended?.("ok");
      const serial = pair === undefined ? undefined : (pair.value as number);
      call.ok({ kind: "value", value: serial });
      this.oracle.read(name, key, floor, pair?.modRevision ?? 0, serial);
      return true;
    } catch (error) {
      ended?.(outcomeOf(error));
      this.#accepts(name, error);
      call.failed();
      this.stats.readsFailed += 1;
      return false;
    } finally {
      if (client !== undefined) client.inFlight -= 1;
    }
  }

  /** Sets a low history limit, so that some watches and historical reads need revisions that are already compacted. */
  async #limitHistory(name: string, cluster: Cluster, historyRevisions: number): Promise<void> {
    await cluster.setLimits({ historyRevisions }).catch((error: unknown) => this.#accepts(name, error));
  }

  /**
   * Reads the key at a past revision. That revision is at most the highest one that a client has observed. Every node
   * must return the same value or report compaction.
   */
  async #getHistorical(name: string, cluster: Cluster, { key, timeoutMs }: RequestInfo): Promise<boolean> {
    const { firstRevision, observedRevision } = this.oracle;
    const revision = firstRevision + 1 + ((this.#getsBegun * 7_919) % (observedRevision - firstRevision));
    const ended = this.#cluster.world.trace.observer?.operated(
      name,
      "read",
      `${key} at revision ${revision}`,
    );
    try {
      const pair = await cluster.kv.get(key, { revision, timeoutMs });
      this.stats.reads += 1;
      ended?.("ok");
      this.oracle.checkHistoricalRead(name, key, revision, pair?.value);
      return true;
    } catch (error) {
      if (this.#accepts(name, error, ["COMPACTED"]) && isCompacted(error)) {
        // The cluster has served a read that it answers with COMPACTED.
        this.stats.reads += 1;
        ended?.("ok");
        const { history } = this.#cluster.checks;
        history.probe("historical read compacted");
        history.require(
          error.oldestRevision > revision && error.oldestRevision <= this.oracle.revision,
          "linearizable reads",
          () =>
            `${name} received COMPACTED for revision ${revision}, with oldest revision ${error.oldestRevision}`,
        );
        return true;
      }
      this.stats.readsFailed += 1;
      ended?.(outcomeOf(error));
      return false;
    }
  }
}

function isCompacted(error: QuorateError): error is CompactedError {
  return error.code === "COMPACTED";
}

function errorsOf({ kind, signal, fence }: WriteInfo): readonly ErrorCode[] {
  if (fence !== undefined) return fenceErrors;
  return [...(kind === "conditional" ? ["CONFLICT" as const] : []), ...(signal ? ["ABORTED" as const] : [])];
}

/** A conditional put requires the key to be at `revision`, which is 0 for an absent key. */
function execute(
  { kv }: Cluster,
  { kind, key, timeoutMs, signal, fence }: WriteInfo,
  serial: number,
  revision: number,
): Promise<{ readonly revision: number } | boolean> {
  const options = { timeoutMs, signal };
  if (kind === "delete") return kv.delete(key, options);
  if (kind === "transaction") return kv.txn({ then: [{ put: key, value: serial }] }, options);
  const condition = revision === 0 ? ({ ifAbsent: true } as const) : { ifRevision: revision };
  return kv.put(key, serial, { ...options, ...(kind === "conditional" ? condition : fence && { fence }) });
}

/**
 * Records the end of a call that threw. A conflict is recorded as a normal response. Other errors are classified by
 * their `outcome`.
 */
function endFailed(call: ClientCall, error: unknown): void {
  if (isConflict(error)) call.ok({ kind: "refused" });
  else if (error instanceof QuorateError && error.outcome === "none") call.failed();
  else call.unknown();
}

/**
 * Checks `error.code` instead of using `instanceof`, because importing `ConflictError` would load the socket modules.
 */
function isConflict(error: unknown): error is ConflictError {
  return error instanceof QuorateError && error.code === "CONFLICT";
}
