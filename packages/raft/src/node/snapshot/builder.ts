/**
 * Takes a snapshot in the background whenever the log has grown enough. The builder yields between chunks and uses at
 * most half of the node's time.
 *
 * The snapshot is written from a point-in-time view while the state machine keeps applying entries. A failed snapshot
 * is retried later. The failure does not stop the node, because it only delays compaction.
 */

import {
  type Backoff,
  backoffMs,
  type Clock,
  QuorateError,
  sleep,
  Timer,
  Wakeup,
  yieldTurn,
} from "@quorate/base";
import {
  configurationAt,
  configurationOf,
  type Index,
  type LastIncluded,
  type RaftState,
  type SnapshotHeader,
  termAt,
} from "../../core/index.ts";
import type { LogStore, SnapshottingPort, SnapshotWriter, ViewPort } from "../../ports/index.ts";
import type { DiskMonitor } from "../diskSpace.ts";
import type { ResolvedRaftOptions } from "../options.ts";

export interface BuilderPorts {
  readonly clock: Clock;
  readonly log: LogStore;
  readonly machine: SnapshottingPort;
  readonly options: ResolvedRaftOptions;
  readonly state: RaftState;
  readonly disk?: DiskMonitor | undefined;
  taken(header: SnapshotHeader, durationMs: number): void;
  failed(error: unknown): void;
}

const backoff: Backoff = { firstMs: 5_000, capMs: 300_000 };
/** The approximate disk space that a log entry uses in addition to its data. */
const entryOverheadBytes = 64;

export class SnapshotBuilder {
  readonly #ports: BuilderPorts;
  #takenIndex: number;
  /** Bytes applied since the newest snapshot. */
  #bytes = 0;
  /**
   * The number of commands since the newest snapshot, not counting the first command of each entry. An entry can hold
   * several commands, and the extra ones count towards `snapshotEntries`, because replaying a command takes as long as
   * replaying an entry.
   */
  #extraCommands = 0;
  #isWanted = false;
  #taking: Promise<void> | undefined;
  /** The entry that callers of `request` need a snapshot to cover. */
  #requestedIndex = 0;
  #cancellation = new AbortController();
  #isStopped = false;
  /** Wakes when a snapshot has ended or was installed, and when the node stops. */
  readonly #ended = new Wakeup();
  #lastFailure: { readonly error: unknown } | undefined;
  readonly #progress = new Wakeup();
  readonly #retryDelay: Timer;
  #failures = 0;

  constructor(ports: BuilderPorts) {
    this.#ports = ports;
    this.#retryDelay = new Timer(ports.clock);
    this.#takenIndex = ports.state.snapshots.newest?.lastIncluded.index ?? 0;
    ports.disk?.calibrate(ports.state.snapshots.newest?.bytes ?? 0, this.#stateBytes());
  }

  #stateBytes(): number {
    return this.#ports.machine.sizeBytes?.() ?? 0;
  }

  applied(bytes: number, commands = 1): void {
    this.#extraCommands += commands - 1;
    this.#bytes += bytes;
  }

  /** Requests a new snapshot, because the newest one cannot be sent to followers. */
  want(): void {
    this.#isWanted = true;
  }

  /** Resolves once a snapshot covers the entry at `index`, or the node has stopped. Rejects if a snapshot fails. */
  async request(index: Index, signal: AbortSignal | undefined): Promise<void> {
    const failureBefore = this.#lastFailure;
    while (this.#takenIndex < index && !this.#isStopped && !signal?.aborted) {
      this.#requestedIndex = Math.max(this.#requestedIndex, index);
      await this.#ended.wait(signal);
      if (this.#lastFailure !== failureBefore) throw this.#lastFailure?.error;
    }
    if (!signal?.aborted) return;
    throw new QuorateError("ABORTED", "The operation was aborted.", {
      outcome: "unknown",
      cause: signal.reason,
    });
  }

  /** Called after each turn. `appliedIndex` is undefined while the state is not that of one committed entry. */
  progressed(appliedIndex: Index | undefined): void {
    if (this.#taking !== undefined) this.#progress.wake();
    else if (appliedIndex !== undefined && this.#isDue(appliedIndex)) this.#begin(appliedIndex);
  }

  get #isCancelled(): boolean {
    return this.#cancellation.signal.aborted;
  }

  #isDue(appliedIndex: Index): boolean {
    const { options, state, disk } = this.#ports;
    if (appliedIndex <= this.#takenIndex || this.#isStopped) return false;
    if (this.#requestedIndex > this.#takenIndex) return true;
    if (this.#retryDelay.isSet) return false;
    const entries = appliedIndex - this.#takenIndex + this.#extraCommands;
    const lastBytes = state.snapshots.newest?.bytes ?? 0;
    if (disk?.isTight) {
      if (!disk.hasRoom(disk.snapshotBytes)) return false;
      const shrunkBytes = Math.max(0, lastBytes - disk.snapshotBytes);
      if (disk.wantsSnapshot(this.#bytes + entries * entryOverheadBytes + shrunkBytes)) return true;
    }
    if (this.#isWanted) return true;
    if (entries < options.snapshotEntries && this.#bytes < options.snapshotBytes) return false;
    return this.#bytes * 100 >= lastBytes * options.snapshotGrowthPercent * (1 + this.#stagger());
  }

  /**
   * Returns a different value in [0, 1) for each voter, so that each voter has a different threshold for taking a
   * snapshot. With equal thresholds, all voters would write a large snapshot at the same time, which slows down commits
   * and overloads a shared host.
   */
  #stagger(): number {
    const { state } = this.#ports;
    const { voters } = configurationOf(state.log);
    let before = 0;
    for (const { id } of voters) if (id < state.options.self) before += 1;
    return before / Math.max(1, voters.length);
  }

  #begin(index: Index): void {
    this.#cancellation = new AbortController();
    const extraBefore = this.#extraCommands;
    const bytesBefore = this.#bytes;
    this.#bytes = 0;
    this.#taking = this.#take(index).then(
      (header) => {
        this.#taking = undefined;
        if (header === undefined) return;
        this.#extraCommands = Math.max(0, this.#extraCommands - extraBefore);
        this.#failures = 0;
        this.#isWanted = false;
        this.#takenIndex = header.lastIncluded.index;
        this.#ended.wake();
      },
      (error: unknown) => {
        this.#taking = undefined;
        // A cancelled stream ends with an error.
        if (this.#isCancelled) return;
        this.#cancellation.abort();
        this.#bytes += bytesBefore;
        this.#requestedIndex = 0;
        this.#lastFailure = { error };
        this.#ended.wake();
        this.#retryLater();
        this.#ports.failed(error);
      },
    );
  }

  async #take(index: Index): Promise<SnapshotHeader | undefined> {
    const { clock, machine, state } = this.#ports;
    const beganMs = clock.nowMs();
    const term = termAt(state.log, index);
    if (term === undefined) return undefined;
    const view = machine.view(index, this.#cancellation.signal);
    try {
      const header = await this.#save(view, { index, term });
      if (header !== undefined && !this.#isCancelled) this.#ports.taken(header, clock.nowMs() - beganMs);
      return header;
    } finally {
      view.release?.();
    }
  }

  async #save(view: ViewPort, { index, term }: LastIncluded): Promise<SnapshotHeader | undefined> {
    const { log, state } = this.#ports;
    const configuration = configurationAt(state.log, index);
    const stateBytes = this.#stateBytes();
    await this.#untilDurable(index);
    if (this.#isCancelled) return undefined;
    const writer = await log.snapshots.write({ index, term }, configuration);
    try {
      const isComplete = await this.#writeAll(view, stateBytes, writer);
      if (!isComplete) {
        await writer.abort();
        return undefined;
      }
      const header = await writer.finish();
      this.#ports.disk?.calibrate(header.bytes, stateBytes);
      return header;
    } catch (error) {
      await writer.abort();
      throw error;
    }
  }

  async #writeAll(view: ViewPort, stateBytes: number, writer: SnapshotWriter): Promise<boolean> {
    const { clock, disk } = this.#ports;
    const throttle = new Throttle(clock);
    const expectedBytes = disk?.snapshotBytes ?? 0;
    let bytes = 0;
    for await (const chunk of view.chunks()) {
      bytes += chunk.length;
      // Correct a low estimate at once, because this snapshot may turn out not to fit.
      if (bytes > expectedBytes) disk?.calibrate(bytes, stateBytes);
      disk?.assertRoom(chunk.length);
      const written = writer.write(chunk); // Computing the checksum also counts as work.
      throttle.end();
      await written;
      disk?.wrote(chunk.length);
      await throttle.rest();
      if (this.#isCancelled) return false;
      throttle.begin();
    }
    return true;
  }

  /**
   * Waits until the log is durable up to `index`. A follower may apply entries before they are durable, but a snapshot
   * must never be ahead of the durable log.
   */
  async #untilDurable(index: Index): Promise<void> {
    const { disk } = this.#ports.state;
    while (disk.durableIndex < index && !this.#isCancelled) await this.#progress.wait();
  }

  #retryLater(): void {
    this.#retryDelay.set(backoffMs(undefined, backoff, this.#failures), () => {});
    this.#failures += 1;
  }

  /** Resets the counters after a snapshot from the leader was installed. */
  installed(header: SnapshotHeader): void {
    this.#ports.disk?.calibrate(header.bytes, this.#stateBytes());
    this.#takenIndex = header.lastIncluded.index;
    this.#bytes = 0;
    this.#extraCommands = 0;
    this.#isWanted = false;
    this.#ended.wake();
  }

  /** Cancels the snapshot that is being taken, and resolves when the work on it has stopped. */
  async cancel(): Promise<void> {
    this.#cancellation.abort();
    this.#progress.wake();
    await this.#taking;
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancellation.abort();
    this.#ended.wake();
    this.#retryDelay.stop();
    this.#progress.wake();
  }
}

// Throttling limits background work to half of the node's time. Work is measured as the elapsed time between
// `begin` and `end`, so a slow or busy host also gets longer pauses.

/**
 * The ratio of pause time to work time. A higher ratio would make a snapshot take longer, and its point-in-time view
 * would keep old state in memory for longer.
 */
const restPerWork = 1;
/**
 * Milliseconds of work between pauses. Until this much work has been done, `rest` yields to the event loop but does not
 * pause.
 */
const workMsAtOnce = 2;
/** The longest pause. A very long step means that the process was suspended, not that it did a lot of work. */
const longestRestMs = 10;

class Throttle {
  readonly #clock: Clock;
  #beganMs: number;
  #workedMs = 0;

  /** Starts timing the first step. */
  constructor(clock: Clock) {
    this.#clock = clock;
    this.#beganMs = clock.nowMs();
  }

  begin(): void {
    this.#beganMs = this.#clock.nowMs();
  }

  end(): void {
    this.#workedMs += this.#clock.nowMs() - this.#beganMs;
  }

  /** Resolves in a later turn, when the next step may start. */
  async rest(): Promise<void> {
    if (this.#workedMs < workMsAtOnce) {
      await yieldTurn(this.#clock);
      return;
    }
    const restMs = Math.min(longestRestMs, restPerWork * this.#workedMs);
    this.#workedMs = 0;
    await sleep(this.#clock, restMs);
  }
}
