/**
 * Checks writes to the list machine. An acknowledged write is in the log exactly once, a failed write never,
 * and an unknown write at most once.
 */
import type { Listed } from "../cluster/listMachine.ts";
import type { FaultyCluster, FaultyHost } from "../faults/faultyCluster.ts";
import type { History } from "../invariants/history.ts";
import type { DeterministicRandom } from "../world/chance.ts";
import type { ClientOperation } from "./operation.ts";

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

  wrote(host: FaultyHost, serial: number, index: number, result: Listed): void {
    this.acknowledged.set(serial, index);
    this.acknowledgedIndex = Math.max(this.acknowledgedIndex, index);
    this.history.require(
      result.serial === serial && this.history.commitIndex >= index,
      "durability",
      () => `${host.name} acknowledges write ${serial} at ${index} with the result of ${result.serial}`,
    );
  }

  writeFailed(serial: number): void {
    this.failed.add(serial);
  }

  /** Checks the converged log at the end of a run. */
  checkFinalState(serials: readonly number[]): void {
    const counts = new Map<number, number>();
    for (const serial of serials) counts.set(serial, (counts.get(serial) ?? 0) + 1);
    for (const [serial, count] of counts) {
      this.history.require(count === 1, "exactly once", () => `write ${serial} is in the log ${count} times`);
      this.history.require(
        serial <= this.lastSerial && !this.failed.has(serial),
        "exactly once",
        () => `write ${serial} is in the log, but its client received a definite failure`,
      );
    }
    for (const serial of this.acknowledged.keys()) {
      this.history.require(counts.has(serial), "durability", () => `acknowledged write ${serial} was lost`);
    }
  }
}

/** Generates a read on any node, or a write that usually goes to a leader. */
export function generateSerialOperation(
  cluster: FaultyCluster,
  random: DeterministicRandom,
  readShare: number,
): ClientOperation | undefined {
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
