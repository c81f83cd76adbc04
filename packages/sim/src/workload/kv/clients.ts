/**
 * Runs production clients against the store, in separate processes on one host. The clients write, read and watch
 * concurrently. Every write stores a unique number, called its serial. Occasionally a client closes or crashes and is
 * replaced. `StoreOracle` checks every response.
 */

import { QuorateError } from "@quorate/base";
import type { Cluster, CompactedError, ConflictError } from "@quorate/client";
import { createCluster } from "@quorate/client/internal";
import type { StoreState } from "@quorate/kv/machine";
import { type CommandResult, decodeBatch, type EntryResult } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import type { SimulatedCluster } from "../../cluster/cluster.ts";
import type { SimulatedHost } from "../../cluster/host.ts";
import { traceLogger } from "../../cluster/nodeFactory.ts";
import { clientsHost } from "../../network/network.ts";
import type { SimulatedProcess } from "../../world/process.ts";
import type { DeterministicRandom } from "../../world/random.ts";
import { depart } from "../departure.ts";
import { LeaseClients } from "../lease/clients.ts";
import { type ClientOperation, isLeaseOperation } from "../operation.ts";
import { emptyStats, outcomeOf, type Workload, type WorkloadStats } from "../workload.ts";
import type { ClientCall, ClientHistory } from "./clientHistory.ts";
import { StoreOracle } from "./oracle.ts";
import { WatchChecker } from "./watchChecker.ts";

const keys = ["k/a", "k/b", "k/c", "k/d"] as const;
const clientsAtOnce = 3;
const maxInFlight = 4;
/** Of every `historicalOneIn` reads, one asks for a past revision. */
const historicalOneIn = 8;
/**
 * On average, one write operation in `burstOneIn` is a burst. A burst sends several puts in the same event loop turn,
 * so that the leader proposes the puts as a batch.
 */
const burstOneIn = 16;
const burstPuts = 3;
const watchTimeoutMs = 60_000;

interface StoreClient {
  readonly name: string;
  readonly process: SimulatedProcess;
  readonly cluster: Cluster;
  readonly watchChecker: WatchChecker;
  inFlight: number;
}

interface RequestInfo {
  readonly key: string;
  readonly timeoutMs?: number | undefined;
  /** The client whose in-flight count includes this request. */
  readonly client?: StoreClient;
}

export class StoreWorkload implements Workload {
  readonly stats: WorkloadStats = emptyStats();
  readonly oracle: StoreOracle;
  private readonly cluster: SimulatedCluster;
  /**
   * Only `generate` uses this random stream. A replay can therefore skip `generate` without changing other random
   * choices.
   */
  private readonly generator: DeterministicRandom;
  /** The random stream for client settings and for the operations of the liveness checks. */
  private readonly random: DeterministicRandom;
  private readonly readShare: number;
  /** The random stream that chooses the keys to watch and the limits on the store's history. */
  private readonly watching: DeterministicRandom;
  private getsBegun = 0;
  private readonly clients: (StoreClient | undefined)[] = [];
  private clientsMade = 0;
  private lastSerial = 0;

  private readonly recorded: ClientHistory | undefined;
  readonly leases: LeaseClients;

  /** If set, `recorded` receives all operations for the linearizability checker. */
  constructor(
    cluster: SimulatedCluster,
    readShare: number,
    recorded?: ClientHistory,
    leaseClients: number = 0,
  ) {
    this.recorded = recorded;
    this.leases = new LeaseClients(cluster, leaseClients, (key) => this.beginWrite(key));
    this.cluster = cluster;
    this.generator = cluster.world.random("workload");
    this.random = cluster.world.random("clients");
    this.readShare = readShare;
    this.watching = cluster.world.random("watches");
    this.oracle = new StoreOracle(cluster.checks.history);
    cluster.checks.application.onFirst = (entry, result, state) => {
      const store = state as StoreState;
      const { batched } = result as EntryResult;
      if (batched === undefined) {
        if (!this.applied(entry, result as CommandResult, store)) this.oracle.revisionIs(store.revision);
        return;
      }
      cluster.checks.history.probe("writes batched");
      for (const [at, data] of (decodeBatch(entry.data) ?? []).entries())
        this.applied({ ...entry, data }, batched[at] as CommandResult, store);
    };
  }

  /**
   * Checks one command. Returns true if the command was passed to `StoreOracle`, and false if only `LeaseOracle`
   * checked it.
   */
  private applied(entry: Entry, result: CommandResult, store: StoreState): boolean {
    this.oracle.checkStart(entry);
    if (this.leases.hasClients && this.leases.oracle.applied(entry, result, store)) return false;
    const serial = this.oracle.applied(entry, result);
    if (serial !== undefined) this.recorded?.tookEffect(serial);
    return true;
  }

  generate(): ClientOperation | undefined {
    const { generator } = this;
    const client = generator.below(clientsAtOnce);
    const choice = generator.fraction();
    const key = generator.pick(keys);
    if (choice < 0.004) {
      return { kind: "leave", client, graceful: generator.happens(0.5), silent: generator.happens(0.5) };
    }
    if ((this.clients[client]?.inFlight ?? 0) >= maxInFlight) return undefined;
    if (choice < this.readShare) return { kind: "get", client, key };
    return { kind: "put", client, key, conditional: generator.happens(0.2) };
  }

  perform(operation: ClientOperation): void {
    if (isLeaseOperation(operation)) this.leases.perform(operation);
    if (operation.kind !== "get" && operation.kind !== "put" && operation.kind !== "leave") return;
    const place = operation.client;
    if (operation.kind === "leave") {
      const leaving = this.clients[place];
      if (leaving !== undefined) this.leave(leaving, operation.graceful, operation.silent);
      return;
    }
    this.clients[place] ??= this.connect();
    const client = this.clients[place];
    const { key } = operation;
    if (operation.kind === "get") void this.get(client.name, client.cluster, { key, client });
    else {
      const isBurst = (this.lastSerial + 1) % burstOneIn === 0;
      for (let left = isBurst ? burstPuts : 1; left > 0; left -= 1)
        void this.put(client.name, client.cluster, { key, client, conditional: operation.conditional });
    }
  }

  generateLeaseOperation(): ClientOperation | undefined {
    return this.leases.generate();
  }

  afterEvent(): void {
    this.leases.oracle.afterEvent();
  }

  operate(): void {
    const operation = this.generate();
    if (operation !== undefined) this.perform(operation);
  }

  write(host: SimulatedHost, timeoutMs: number): Promise<boolean> {
    const store = host.running?.store;
    if (store === undefined) return Promise.resolve(false);
    const key = this.random.pick(keys);
    return this.put(host.name, store, { key, timeoutMs, conditional: this.random.happens(0.2) });
  }

  read(host: SimulatedHost, timeoutMs: number): Promise<boolean> {
    const store = host.running?.store;
    if (store === undefined) return Promise.resolve(false);
    return this.get(host.name, store, { key: this.random.pick(keys), timeoutMs });
  }

  takesWrites(): boolean {
    return true;
  }

  checkFinalState(host: SimulatedHost): void {
    const pairs = host.running?.store?.host.store.pairs;
    const revisions = new Map<string, number>();
    for (const { key, modRevision } of pairs?.records() ?? []) revisions.set(key, modRevision);
    this.oracle.checkFinalState(pairs === undefined ? undefined : revisions);
  }

  checkHistory(): number {
    return this.recorded?.check(this.cluster.checks.history) ?? 0;
  }

  /** Closes all clients without waiting. */
  closeAll(): void {
    for (const client of this.clients.splice(0)) void client?.cluster.close();
  }

  connect(sessionTtlMs: number = 3_000): StoreClient {
    const { world } = this.cluster;
    this.clientsMade += 1;
    const name = `k${this.clientsMade}`;
    const process = world.process(name);
    const random = world.random(`client ${name}`);
    const cluster = createCluster(
      {
        network: world.network.portOf(process, clientsHost),
        clock: process.clock,
        random,
        logger: traceLogger(world, name),
      },
      {
        endpoints: this.random.shuffled(this.cluster.hosts).map((host) => host.address),
        requestTimeoutMs: this.random.pick([300, 1_000, 5_000]),
        sessionTtlMs,
        session: true,
      },
    );
    const key = this.watching.happens(0.5) ? undefined : this.watching.pick(keys);
    const watchChecker = new WatchChecker(this.cluster.checks.history, this.oracle, name, key);
    void this.watch(cluster, watchChecker);
    if (this.watching.happens(0.3)) void this.limitHistory(cluster, 1 + this.watching.below(40));
    return { name, process, cluster, watchChecker, inFlight: 0 };
  }

  leave(
    client: StoreClient,
    isGraceful: boolean = this.random.happens(0.5),
    isSilent: boolean = this.random.happens(0.5),
  ): void {
    const at = this.clients.indexOf(client);
    if (at >= 0) this.clients[at] = undefined;
    depart(this.cluster, client, "client", isGraceful, isSilent);
  }

  /** Describes the open watches that are missing events, or returns undefined if there are none. */
  incompleteWatches(): string | undefined {
    const lacking = this.clients.filter((client) => client !== undefined && !client.watchChecker.isComplete);
    return lacking.length === 0
      ? undefined
      : lacking.map((client) => client?.watchChecker.description).join(", ");
  }

  /** Runs a watch until the client closes. Starts a new watch if the current watch ends because of compaction. */
  private async watch(cluster: Cluster, watchChecker: WatchChecker): Promise<void> {
    for (;;) {
      const observedBefore = this.oracle.observedRevision;
      const watch = cluster.kv.watch(watchChecker.key ?? { prefix: "" }, { progress: true });
      try {
        const { revision } = await watch.started({ timeoutMs: watchTimeoutMs });
        watchChecker.began(revision, observedBefore);
        for await (const event of watch) {
          if (event.kind === "progress") watchChecker.progressed(event.revision);
          else
            watchChecker.delivered(
              event.key,
              event.revision,
              event.kind === "put" ? event.entry.value : undefined,
            );
        }
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        await watch.return();
        if (isCompacted(error)) watchChecker.compacted(error.oldestRevision);
        else if (error.code !== "TIMED_OUT") {
          this.cluster.world.trace.note(
            watchChecker.client,
            `its watch ended: ${error.code}: ${error.message}`,
          );
          return;
        }
      }
    }
  }

  /** Registers a write to `key` and returns its serial. */
  private beginWrite(key: string): number {
    this.lastSerial += 1;
    this.oracle.begins(key, this.lastSerial);
    return this.lastSerial;
  }

  private async put(
    name: string,
    cluster: Cluster,
    { key, conditional, timeoutMs, client }: RequestInfo & { readonly conditional: boolean },
  ): Promise<boolean> {
    const serial = this.beginWrite(key);
    const floor = this.oracle.floor(key);
    const observedBefore = this.oracle.observedRevision;
    const ended = this.cluster.world.trace.observer?.operated(name, "write", `${key} ← ${serial}`);
    const call = this.recordPut(name, key, serial, conditional ? floor.revision : undefined);
    if (client !== undefined) client.inFlight += 1;
    try {
      const { revision } = await cluster.kv.put(key, serial, {
        ...(conditional ? conditionOn(floor.revision) : {}),
        timeoutMs,
      });
      this.stats.acknowledged += 1;
      ended?.("ok");
      call?.ok({ kind: "done" });
      this.oracle.wrote(name, key, serial, revision, observedBefore);
      return true;
    } catch (error) {
      ended?.(outcomeOf(error));
      if (isConflict(error)) this.oracle.read(name, key, floor, error.currentRevision, undefined);
      endFailed(call, error);
      this.writeFailed(name, serial, error);
      return isConflict(error);
    } finally {
      if (client !== undefined) client.inFlight -= 1;
    }
  }

  /** `onRevision` is the required revision, 0 for an absent key, or undefined for an unconditional put. */
  private recordPut(
    name: string,
    key: string,
    serial: number,
    onRevision: number | undefined,
  ): ClientCall | undefined {
    if (onRevision === undefined) return this.recorded?.put(name, key, serial);
    return this.recorded?.replace(name, key, this.oracle.serialOf(onRevision), serial);
  }

  private writeFailed(name: string, serial: number, error: unknown): void {
    if (!(error instanceof QuorateError)) throw error;
    this.cluster.world.trace.note(name, `write ${serial} failed: ${error.code}, outcome ${error.outcome}`);
    if (error.outcome === "none") {
      this.stats.failed += 1;
      this.oracle.writeFailed(serial);
    } else this.stats.unknown += 1;
  }

  private async get(
    name: string,
    cluster: Cluster,
    { key, timeoutMs, client }: RequestInfo,
  ): Promise<boolean> {
    this.getsBegun += 1;
    if (this.getsBegun % historicalOneIn === 0 && this.oracle.observedRevision > 0) {
      return this.getHistorical(name, cluster, { key, timeoutMs });
    }
    const floor = this.oracle.floor(key);
    const ended = this.cluster.world.trace.observer?.operated(name, "read", key);
    const call = this.recorded?.get(name, key);
    if (client !== undefined) client.inFlight += 1;
    try {
      const pair = await cluster.kv.get(key, { timeoutMs });
      this.stats.reads += 1;
      ended?.("ok");
      const serial = pair === undefined ? undefined : (pair.value as number);
      call?.ok({ kind: "value", value: serial });
      this.oracle.read(name, key, floor, pair?.modRevision ?? 0, serial);
      return true;
    } catch (error) {
      ended?.(outcomeOf(error));
      if (!(error instanceof QuorateError)) throw error;
      call?.failed();
      this.stats.readsFailed += 1;
      return false;
    } finally {
      if (client !== undefined) client.inFlight -= 1;
    }
  }

  /** Sets a low history limit, so that some watches and historical reads need revisions that are already compacted. */
  private async limitHistory(cluster: Cluster, historyRevisions: number): Promise<void> {
    try {
      await cluster.kv.limit({ historyRevisions });
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
    }
  }

  /**
   * Reads the key at a past revision. That revision is at most the highest one that a client has observed. Every node
   * must return the same value or report compaction.
   */
  private async getHistorical(
    name: string,
    cluster: Cluster,
    { key, timeoutMs }: RequestInfo,
  ): Promise<boolean> {
    const { firstRevision, observedRevision } = this.oracle;
    const revision = firstRevision + 1 + ((this.getsBegun * 7_919) % (observedRevision - firstRevision));
    try {
      const pair = await cluster.kv.get(key, { revision, timeoutMs });
      this.stats.reads += 1;
      this.oracle.checkHistoricalRead(name, key, revision, pair?.value);
      return true;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      if (isCompacted(error)) {
        const { history } = this.cluster.checks;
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
      return false;
    }
  }
}

function isCompacted(error: QuorateError): error is CompactedError {
  return error.code === "COMPACTED";
}

function conditionOn(revision: number): { readonly ifRevision: number } | { readonly ifAbsent: true } {
  return revision === 0 ? { ifAbsent: true } : { ifRevision: revision };
}

/**
 * Records the end of a call that threw. A conflict is recorded as a normal response. Other errors are classified by
 * their `outcome`.
 */
function endFailed(call: ClientCall | undefined, error: unknown): void {
  if (isConflict(error)) call?.ok({ kind: "refused" });
  else if (error instanceof QuorateError && error.outcome === "none") call?.failed();
  else call?.unknown();
}

/**
 * Checks `error.code` instead of using `instanceof`, because importing `ConflictError` would load the socket modules.
 */
function isConflict(error: unknown): error is ConflictError {
  return error instanceof QuorateError && error.code === "CONFLICT";
}
