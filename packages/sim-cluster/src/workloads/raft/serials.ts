/**
 * Clients of the `raft` layer. They send writes and linearizable reads to random nodes. Each write carries a unique
 * number, called its serial. An acknowledged write must be in the log exactly once. A failed write must not be in the
 * log. A write with an unknown outcome may be there at most once.
 */

import type { SimulatedCluster } from "../../cluster/cluster.ts";
import type { SimulatedHost } from "../../cluster/host.ts";
import { encodeSerials, type Listed } from "../../cluster/listMachine.ts";
import type { DeterministicRandom } from "../../environment/random.ts";
import { acceptError } from "../../invariants/errors.ts";
import {
  type CounterInput,
  type CounterOutput,
  sessionCounterModel,
} from "../../linearizability/models/sessionCounter.ts";
import { type OpenOperation, OperationRecorder } from "../../linearizability/operation.ts";
import { checkRecorded } from "../clientHistory.ts";
import type { ClientOperation } from "../operation.ts";
import { emptyStats, outcomeOf, type Workload, type WorkloadStats } from "../workload.ts";
import { abortAfter, readAt } from "./reads.ts";

export class SerialWorkload implements Workload {
  readonly stats: WorkloadStats = emptyStats();
  readonly #acknowledged = new Set<number>();
  /** Writes that definitely failed. */
  readonly #failed = new Set<number>();
  /** The highest index of an acknowledged write. */
  #acknowledgedIndex = 0;
  #lastSerial = 0;
  /** Treats the length of the list as a counter. The results order concurrent writes, which keeps the search short. */
  readonly #recorder = new OperationRecorder<CounterInput, CounterOutput>();
  readonly #writes = new Map<number, OpenOperation<CounterOutput>>();
  readonly #cluster: SimulatedCluster;
  readonly #random: DeterministicRandom;
  readonly #readShare: number;

  constructor(cluster: SimulatedCluster, readShare: number) {
    this.#cluster = cluster;
    this.#random = cluster.world.random("workload");
    this.#readShare = readShare;
    cluster.checks.application.onFirst = (_, result) => {
      const { serial, position } = result as Listed;
      this.#writes.get(serial)?.tookEffect({ kind: "value", value: position + 1 });
    };
  }

  /** Generates a read on any node, or a write that usually goes to a leader. */
  generate(): ClientOperation | undefined {
    const cluster = this.#cluster;
    const random = this.#random;
    const readShare = this.#readShare;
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
    const host = this.#cluster.hosts.find(({ name }) => name === operation.node);
    if (host?.running === undefined || host.isPaused) return;
    void this[operation.kind](host, operation.timeoutMs);
  }

  takesWrites(host: SimulatedHost): boolean {
    return host === this.#cluster.leader();
  }

  /** Resolves with true on success. Never settles if the node dies first. */
  async write(host: SimulatedHost, timeoutMs: number): Promise<boolean> {
    const list = host.running?.list;
    if (list === undefined) return false;
    this.#lastSerial += 1;
    const serial = this.#lastSerial;
    const ended = this.#cluster.world.trace.observer?.operated(host.name, "write", `${serial}`);
    const call = this.#recorder.call(host.name, { kind: "increment" });
    this.#writes.set(serial, call);
    const abort = abortAfter(this.#cluster, host, timeoutMs);
    try {
      const applied = await list.raft.propose(encodeSerials([serial]), { signal: abort.signal });
      ended?.("ok");
      call.ok({ kind: "value", value: applied.result.position + 1 });
      this.#wrote(host, serial, applied.index, applied.result);
      return true;
    } catch (error) {
      ended?.(outcomeOf(error));
      this.#writeFailed(host, serial, error);
      return false;
    } finally {
      abort.cancel();
    }
  }

  async read(host: SimulatedHost, timeoutMs: number): Promise<boolean> {
    const machine = host.running?.list?.machine;
    const call = this.#recorder.call(host.name, { kind: "read" });
    const isServed = await readAt(this.#cluster, host, timeoutMs, this.#acknowledgedIndex, this.stats);
    if (isServed) call.ok({ kind: "value", value: machine?.serials.length ?? 0 });
    return isServed;
  }

  checkHistory(): number {
    return checkRecorded(this.#cluster.checks.history, sessionCounterModel(), this.#recorder);
  }

  /** Checks the log at the end of a run, after the nodes have converged. */
  checkFinalState(host: SimulatedHost): void {
    const { history } = this.#cluster.checks;
    const serials = host.running?.list?.machine.serials ?? [];
    const counts = new Map<number, number>();
    for (const serial of serials) counts.set(serial, (counts.get(serial) ?? 0) + 1);
    for (const [serial, count] of counts) {
      history.require(count === 1, "exactly once", () => `write ${serial} is in the log ${count} times`);
      history.require(
        serial <= this.#lastSerial && !this.#failed.has(serial),
        "exactly once",
        () =>
          `write ${serial} is in the log, but ` +
          (this.#failed.has(serial) ? "its client received a definite failure" : "no client sent it"),
      );
    }
    for (const serial of this.#acknowledged) {
      history.require(counts.has(serial), "durability", () => `acknowledged write ${serial} was lost`);
    }
  }

  #wrote(host: SimulatedHost, serial: number, index: number, result: Listed): void {
    const { history } = this.#cluster.checks;
    this.stats.acknowledged += 1;
    this.#acknowledged.add(serial);
    this.#acknowledgedIndex = Math.max(this.#acknowledgedIndex, index);
    history.require(
      result.serial === serial && history.commitIndex >= index,
      "durability",
      () =>
        `${host.name} acknowledges write ${serial} at index ${index} with the result of write ${result.serial}`,
    );
  }

  #writeFailed(host: SimulatedHost, serial: number, error: unknown): void {
    if (!acceptError(this.#cluster.checks.history, host.name, error, ["ABORTED"])) return;
    this.#cluster.world.trace.note(
      host.name,
      `write ${serial} failed: ${error.code}, outcome ${error.outcome}`,
    );
    if (error.outcome === "none") {
      this.stats.failed += 1;
      this.#failed.add(serial);
    } else this.stats.unknown += 1;
  }
}
