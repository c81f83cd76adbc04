/**
 * The clients of the core layer, which simulates only the Raft core of each node. The clients send unique writes and
 * linearizable reads to random nodes, and `SerialOracle` checks the results. The workload uses callbacks. However,
 * `write` and `read` return promises, so that the recovery phase can await them.
 */
import type { Outcome } from "../viewer/browser/recording.ts";
import type { ClientOperation } from "../workload/operation.ts";
import { checkRead } from "../workload/raft/reads.ts";
import { generateSerialOperation, SerialOracle } from "../workload/raft/serials.ts";
import { emptyStats, type Workload, type WorkloadStats } from "../workload/workload.ts";
import type { DeterministicRandom } from "../world/random.ts";
import type { CoreCluster, CoreHost } from "./cluster.ts";
import type { ReadEnd, WriteEnd } from "./requests.ts";

type OnDone = (worked: boolean) => void;

export class CoreWorkload implements Workload {
  readonly stats: WorkloadStats = emptyStats();
  readonly oracle: SerialOracle;
  private readonly cluster: CoreCluster;
  private readonly random: DeterministicRandom;
  private readonly readShare: number;

  constructor(cluster: CoreCluster, readShare: number) {
    this.cluster = cluster;
    this.oracle = new SerialOracle(cluster.checks.history);
    this.random = cluster.world.random("workload");
    this.readShare = readShare;
  }

  generate(): ClientOperation | undefined {
    return generateSerialOperation(this.cluster, this.random, this.readShare);
  }

  perform(operation: ClientOperation): void {
    if (operation.kind !== "read" && operation.kind !== "write") return;
    const host = this.cluster.hosts.find(({ name }) => name === operation.node);
    if (host === undefined || host.isPaused) return;
    if (operation.kind === "write") this.beginWrite(host, operation.timeoutMs, () => {});
    else this.beginRead(host, operation.timeoutMs, () => {});
  }

  operate(): void {
    const operation = this.generate();
    if (operation !== undefined) this.perform(operation);
  }

  takesWrites(host: CoreHost): boolean {
    return host === this.cluster.leader();
  }

  /** Resolves with true on success. Never settles if the node dies first. */
  write(host: CoreHost, timeoutMs: number): Promise<boolean> {
    return this.promised((done) => this.beginWrite(host, timeoutMs, done));
  }

  read(host: CoreHost, timeoutMs: number): Promise<boolean> {
    return this.promised((done) => this.beginRead(host, timeoutMs, done));
  }

  checkFinalState(host: CoreHost): void {
    this.oracle.checkFinalState(host.running?.machine.serials ?? []);
  }

  private promised(begin: (done: OnDone) => void): Promise<boolean> {
    return new Promise((resolve) => {
      begin((worked) => {
        this.cluster.world.settlesPromises = true;
        resolve(worked);
      });
    });
  }

  private beginWrite(host: CoreHost, timeoutMs: number, done: OnDone): void {
    const { running } = host;
    if (running === undefined) {
      done(false);
      return;
    }
    const serial = this.oracle.begins();
    const ended = this.cluster.world.trace.observer?.operated(`at ${host.name}`, "write", `${serial}`);
    const end = this.once(host, timeoutMs, (outcome: WriteEnd | "timed out") => {
      const counted = this.countWrite(host, serial, outcome);
      ended?.(counted);
      done(counted === "ok");
    });
    running.write(serial, end);
  }

  private countWrite(host: CoreHost, serial: number, outcome: WriteEnd | "timed out"): Outcome {
    if (outcome !== "timed out" && outcome.kind === "applied") {
      this.stats.acknowledged += 1;
      this.oracle.wrote(host, serial, outcome.index, outcome.result);
      return "ok";
    }
    const isUnknown = outcome === "timed out" || outcome.kind === "unknown";
    const why = outcome === "timed out" ? outcome : outcome.reason;
    this.cluster.world.trace.note(
      host.name,
      `write ${serial} ${isUnknown ? "is unknown" : "failed"}: ${why}`,
    );
    if (isUnknown) {
      this.stats.unknown += 1;
      return "unknown";
    }
    this.stats.failed += 1;
    this.oracle.writeFailed(serial);
    return "failed";
  }

  private beginRead(host: CoreHost, timeoutMs: number, done: OnDone): void {
    const { running } = host;
    if (running === undefined) {
      done(false);
      return;
    }
    const { history } = this.cluster.checks;
    const floor = { committed: history.commitIndex, acknowledged: this.oracle.acknowledgedIndex };
    const ended = this.cluster.world.trace.observer?.operated(`at ${host.name}`, "read", "read index");
    const end = this.once(host, timeoutMs, (outcome: ReadEnd | "timed out") => {
      const worked = outcome !== "timed out" && outcome.kind === "confirmed";
      if (worked) {
        this.stats.reads += 1;
        checkRead(history, host, floor, { ...outcome, seen: running.machine.appliedIndex });
      } else this.stats.readsFailed += 1;
      ended?.(worked ? "ok" : "failed");
      done(worked);
    });
    running.read(end);
  }

  /**
   * Returns a function that passes the response to `callback`. If no response arrives within `timeoutMs`, `callback`
   * receives "timed out" instead. `callback` is called at most once.
   */
  private once<End>(
    host: CoreHost,
    timeoutMs: number,
    callback: (end: End | "timed out") => void,
  ): (end: End) => void {
    let isOver = false;
    const finish = (end: End | "timed out"): void => {
      if (isOver) return;
      isOver = true;
      cancel();
      callback(end);
    };
    const cancel = this.cluster.world.scheduler.schedule(timeoutMs, host.process, () => finish("timed out"));
    return finish;
  }
}
