/**
 * Watches the free space on the node's disk.
 *
 * Only a snapshot lets a node delete log entries, so a node must always keep room for its next snapshot. It also keeps
 * a reserve for the log, which grows until that snapshot is complete.
 *
 *   level       free space is below           consequence
 *   tight       1.5 × (snapshot + reserve)    The node keeps one snapshot instead of two, and takes snapshots earlier.
 *   low         snapshot + reserve            The node tells its peers, so that the application can refuse growth.
 *   full        snapshot + reserve / 2        The same, but more urgent.
 *   exhausted   reserve / 4                   The same. Not even an empty snapshot fits, so the log can only grow.
 *
 * A snapshot is never written into the last quarter of the reserve, because a failed log write stops the node.
 *
 * The levels are not replicated, and the core does not know them. A report from a peer expires, so a node that has
 * stopped does not restrict the cluster.
 */

import { type Clock, type Logger, QuorateError, Timer } from "@quorate/base";
import { configurationOf, isVoter, type MemberId, membersOf, type RaftState } from "../core/index.ts";
import type {
  DiskLevel,
  DiskReport,
  DiskSpace,
  LogStore,
  SnapshottingPort,
  Transport,
} from "../ports/index.ts";
import type { DiskStatus, LowDisk } from "./raftNode.ts";

export interface DiskPorts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly self: MemberId;
  readonly log: Pick<LogStore, "snapshots">;
  readonly machine: Partial<SnapshottingPort>;
  readonly transport: Pick<Transport, "send">;
  /** Undefined until the core runs. */
  state(): RaftState | undefined;
}

const MiB = 1_048_576;
/** The reserve is a quarter of the disk, up to this size. LevelDB needs about 30 MiB to merge its files. */
const maxReserveBytes = 64 * MiB;
const intervalMs = 1_000;
const reportLifetimeMs = 5 * intervalMs;
const stateIntervalMs = 5 * intervalMs;

export class DiskMonitor {
  readonly #ports: DiskPorts;
  readonly #reports = new Map<MemberId, { readonly level: DiskLevel; readonly untilMs: number }>();
  #status: DiskStatus | undefined;
  #reserveBytes = maxReserveBytes;
  /** How much larger the last snapshot was than `SnapshottingPort.sizeBytes`. */
  #unknownBytes = 0;
  /** Bytes written since the last measurement began. */
  #writtenBytes = 0;
  #isMeasuring = false;
  #isStale = false;
  #hasFailed = false;
  #isStopped = false;
  #reportedAtMs = -Infinity;
  #stateMeasuredAtMs = -Infinity;
  readonly #timer: Timer;

  constructor(ports: DiskPorts) {
    this.#ports = ports;
    this.#timer = new Timer(ports.clock);
  }

  /** Undefined if the free space is unknown. */
  get status(): DiskStatus | undefined {
    return this.#status;
  }

  get isTight(): boolean {
    return this.#status !== undefined && this.#status.level !== "ok";
  }

  /** How much of the log before the snapshot a node that is short of space keeps for slow followers. */
  get maxTailBytes(): number {
    return this.#reserveBytes / 4;
  }

  /** The expected size of a snapshot of the current state. */
  get snapshotBytes(): number {
    return (this.#ports.machine.sizeBytes?.() ?? 0) + this.#unknownBytes;
  }

  /** Records the real size of a snapshot, and the value of `SnapshottingPort.sizeBytes` for the same state. */
  calibrate(snapshotBytes: number, stateBytes: number): void {
    this.#unknownBytes = Math.max(0, snapshotBytes - stateBytes);
  }

  /** Returns true if space is tight, and a snapshot that frees `reclaimableBytes` is worth taking now. */
  wantsSnapshot(reclaimableBytes: number): boolean {
    if (this.#status === undefined || !this.isTight) return false;
    const { freeBytes, neededBytes } = this.#status;
    return reclaimableBytes >= Math.max(this.#reserveBytes / 4, freeBytes - neededBytes);
  }

  /** Returns true if `bytes` more of a snapshot leave enough room for the log. */
  hasRoom(bytes: number): boolean {
    if (this.#status === undefined) return true;
    return this.#status.freeBytes - this.#writtenBytes - bytes >= this.#reserveBytes / 4;
  }

  /** Throws `STORAGE_FAILED` unless `hasRoom(bytes)`. */
  assertRoom(bytes: number): void {
    if (this.hasRoom(bytes)) return;
    throw new QuorateError(
      "STORAGE_FAILED",
      `The snapshot does not fit on the disk, which has ${this.#status?.freeBytes} free bytes. ` +
        "The log is not affected. Free space or enlarge the volume.",
    );
  }

  /** Called for each write. A busy node can use up the reserve long before the next periodic measurement. */
  wrote(bytes: number): void {
    this.#writtenBytes += bytes;
    if (this.#writtenBytes >= this.#reserveBytes / 64) this.refresh();
  }

  /** Measures the free space now, and then periodically. */
  refresh(): void {
    const measure = this.#ports.log.snapshots.space;
    if (measure === undefined || this.#isStopped) return;
    this.#isStale = this.#isMeasuring;
    if (!this.#isMeasuring) void this.#measure(measure);
  }

  received(from: MemberId, { level }: DiskReport): void {
    const nowMs = this.#ports.clock.nowMs();
    for (const [peer, { untilMs }] of this.#reports) if (untilMs <= nowMs) this.#reports.delete(peer);
    if (isLow(level)) this.#reports.set(from, { level, untilMs: nowMs + reportLifetimeMs });
    else this.#reports.delete(from);
  }

  hasReportedLow(peer: MemberId): boolean {
    const report = this.#reports.get(peer);
    return report !== undefined && report.untilMs > this.#ports.clock.nowMs();
  }

  /** See `RaftNode.lowDisks`. */
  lowVoters(): readonly LowDisk[] {
    const { clock, self, state } = this.#ports;
    const low: LowDisk[] = [];
    const own = this.#status?.level;
    if (isLow(own)) low.push({ member: self, level: own });
    for (const [member, { level, untilMs }] of this.#reports) {
      if (isLow(level) && untilMs > clock.nowMs()) low.push({ member, level });
    }
    const log = state()?.log;
    return log === undefined ? [] : low.filter(({ member }) => isVoter(configurationOf(log), member));
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer.stop();
  }

  async #measure(measure: () => Promise<DiskSpace>): Promise<void> {
    const { logger } = this.#ports;
    this.#timer.clear();
    this.#isMeasuring = true;
    this.#writtenBytes = 0;
    try {
      const space = await measure();
      // Some network file systems report a size of 0.
      if (!this.#isStopped && space.sizeBytes > 0) this.#measured(space);
      this.#hasFailed = false;
    } catch (error) {
      this.#status = undefined;
      if (!this.#hasFailed && !this.#isStopped) {
        logger.warn({ err: error }, "Cannot measure the free disk space. A full disk will stop the node.");
      }
      this.#hasFailed = true;
    }
    this.#isMeasuring = false;
    if (this.#isStale) this.refresh();
    else this.#timer.set(intervalMs, () => this.refresh());
  }

  #measured({ freeBytes, sizeBytes, partialBytes, fallbackBytes }: DiskSpace): void {
    const { clock, machine, state } = this.#ports;
    const incomingBytes = state()?.snapshots.incoming?.header.bytes ?? 0;
    const before = this.#status?.level ?? "ok";
    // The state may have shrunk without the estimate showing it.
    if (isLow(before) && clock.nowMs() - this.#stateMeasuredAtMs >= stateIntervalMs) {
      machine.measure?.();
      this.#stateMeasuredAtMs = clock.nowMs();
    }
    const reserveBytes = Math.min(maxReserveBytes, Math.floor(sizeBytes / 4));
    const wholeBytes =
      Math.max(this.snapshotBytes, incomingBytes) + (machine.burstBytes?.() ?? 0) + reserveBytes;
    const neededBytes = Math.max(reserveBytes, wholeBytes - partialBytes);
    // The older snapshot counts as free, because the node is about to delete it.
    const spareBytes = freeBytes + fallbackBytes - neededBytes;
    let level: DiskLevel = freeBytes - neededBytes < wholeBytes / 2 ? "tight" : "ok";
    // Require some extra space to leave the level `low`, so that the level does not change with every write.
    if (spareBytes < (isLow(before) ? reserveBytes / 16 : 0)) {
      level = spareBytes < -reserveBytes / 2 ? "full" : "low";
    }
    if (freeBytes + fallbackBytes + partialBytes < reserveBytes / 4) level = "exhausted";
    this.#reserveBytes = reserveBytes;
    this.#status = { freeBytes, sizeBytes, neededBytes, level };
    if (isLow(level) || isLow(before)) this.#report(level, level !== before);
  }

  #report(level: DiskLevel, hasChanged: boolean): void {
    const { clock, self, transport } = this.#ports;
    const log = this.#ports.state()?.log;
    if (log === undefined || (!hasChanged && clock.nowMs() - this.#reportedAtMs < intervalMs / 2)) return;
    this.#reportedAtMs = clock.nowMs();
    for (const { id } of membersOf(configurationOf(log))) {
      if (id !== self) transport.send(id, [{ kind: "diskReport", level }]);
    }
  }
}

export function isLow(level: DiskLevel | undefined): level is LowDisk["level"] {
  return level === "low" || level === "full" || level === "exhausted";
}
