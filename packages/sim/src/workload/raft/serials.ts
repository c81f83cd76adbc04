/**
 * Clients of the `raft` layer. They send writes and linearizable reads to random nodes. Each write carries a unique
 * number, called its serial. `SerialOracle` checks the writes.
 */

import { QuorateError } from "@quorate/base";
import type { SimulatedCluster } from "../../cluster/cluster.ts";
import type { SimulatedHost } from "../../cluster/host.ts";
import { encodeSerial, type Listed } from "../../cluster/listMachine.ts";
import type { History } from "../../invariants/history.ts";
import type { DeterministicRandom } from "../../world/random.ts";
import type { ClientOperation } from "../operation.ts";
import { emptyStats, outcomeOf, type Workload, type WorkloadStats } from "../workload.ts";
import { abortAfter, readAt } from "./reads.ts";

export class SerialWorkload implements Workload {
  readonly stats: WorkloadStats = emptyStats();
  readonly oracle: SerialOracle;
  private readonly cluster: SimulatedCluster;
  private readonly random: DeterministicRandom;
  private readonly readShare: number;

  constructor(cluster: SimulatedCluster, readShare: number) {
    this.cluster = cluster;
    this.oracle = new SerialOracle(cluster.checks.history);
    this.random = cluster.world.random("workload");
    this.readShare = readShare;
  }

  /** Generates a read on any node, or a write that usually goes to a leader. */
  generate(): ClientOperation | undefined {
    const { cluster, random, readShare } = this;
    const hosts = cluster.hosts.filter((host) => host.isUp && host.running !== undefined && !host.isPaused);
    if (hosts.length === 0) return undefined;
    const any = random.pick(hosts);
    const isRead = random.happens(readShare);
    const leaders = hosts.filter((host) => host.member?.state?.role === "leader");
    const timeoutMs = random.between(50, 2_000);
    if (isRead) return { kind: "read", node: any.name, timeoutMs };
    const writer = leaders.length > 0 && random.happens(0.9) ? random.pick(leaders) : any;
    return { kind: "write", node: writer.name, timeoutMs };
  }

  perform(operation: ClientOperation): void {
    if (operation.kind !== "read" && operation.kind !== "write") return;
    const host = this.cluster.hosts.find(({ name }) => name === operation.node);
    if (host?.running === undefined || host.isPaused) return;
    void this[operation.kind](host, operation.timeoutMs);
  }

  operate(): void {
    const operation = this.generate();
    if (operation !== undefined) this.perform(operation);
  }

  takesWrites(host: SimulatedHost): boolean {
    return host === this.cluster.leader();
  }

  /** Resolves with true on success. Never settles if the node dies first. */
  async write(host: SimulatedHost, timeoutMs: number): Promise<boolean> {
    const list = host.running?.list;
    if (list === undefined) return false;
    const serial = this.oracle.begins();
    const ended = this.cluster.world.trace.observer?.operated(`at ${host.name}`, "write", `${serial}`);
    const abort = abortAfter(this.cluster, host, timeoutMs);
    try {
      const applied = await list.raft.propose(encodeSerial(serial), { signal: abort.signal });
      ended?.("ok");
      this.stats.acknowledged += 1;
      this.oracle.wrote(host, serial, applied.index, applied.result);
      return true;
    } catch (error) {
      ended?.(outcomeOf(error));
      this.writeFailed(host, serial, error);
      return false;
    } finally {
      abort.cancel();
    }
  }

  read(host: SimulatedHost, timeoutMs: number): Promise<boolean> {
    return readAt(this.cluster, host, timeoutMs, this.oracle.acknowledgedIndex, this.stats);
  }

  checkFinalState(host: SimulatedHost): void {
    this.oracle.checkFinalState(host.running?.list?.machine.serials ?? []);
  }

  private writeFailed(host: SimulatedHost, serial: number, error: unknown): void {
    if (!(error instanceof QuorateError)) throw error;
    this.cluster.world.trace.note(
      host.name,
      `write ${serial} failed: ${error.code}, outcome ${error.outcome}`,
    );
    if (error.outcome === "none") {
      this.stats.failed += 1;
      this.oracle.writeFailed(serial);
    } else this.stats.unknown += 1;
  }
}

/**
 * Verifies the writes to the state machine that stores a list of serials. An acknowledged write must be in the log
 * exactly once. A failed write must not be in the log. A write with an unknown outcome may be there at most once.
 */
export class SerialOracle {
  /** The index of each acknowledged write, by serial. */
  readonly acknowledged: Map<number, number> = new Map();
  /** Writes that definitely failed. */
  readonly failed: Set<number> = new Set();
  /** The highest index of an acknowledged write. */
  acknowledgedIndex = 0;
  private lastSerial = 0;
  private readonly history: History;

  constructor(history: History) {
    this.history = history;
  }

  /** Returns the serial for a new write. */
  begins(): number {
    this.lastSerial += 1;
    return this.lastSerial;
  }

  wrote(host: SimulatedHost, serial: number, index: number, result: Listed): void {
    this.acknowledged.set(serial, index);
    this.acknowledgedIndex = Math.max(this.acknowledgedIndex, index);
    this.history.require(
      result.serial === serial && this.history.commitIndex >= index,
      "durability",
      () =>
        `${host.name} acknowledges write ${serial} at index ${index} ` +
        `with the result of write ${result.serial}`,
    );
  }

  writeFailed(serial: number): void {
    this.failed.add(serial);
  }

  /** Checks the log at the end of a run, after the nodes have converged. */
  checkFinalState(serials: readonly number[]): void {
    const counts = new Map<number, number>();
    for (const serial of serials) counts.set(serial, (counts.get(serial) ?? 0) + 1);
    for (const [serial, count] of counts) {
      this.history.require(count === 1, "exactly once", () => `write ${serial} is in the log ${count} times`);
      this.history.require(
        serial <= this.lastSerial && !this.failed.has(serial),
        "exactly once",
        () =>
          `write ${serial} is in the log, but ` +
          (this.failed.has(serial) ? "its client received a definite failure" : "no client sent it"),
      );
    }
    for (const serial of this.acknowledged.keys()) {
      this.history.require(counts.has(serial), "durability", () => `acknowledged write ${serial} was lost`);
    }
  }
}
