/**
 * Connects the core to the ports. In each turn, the driver passes all queued events to the core and then performs the
 * combined effects. It sends one frame per peer and starts at most one write.
 *
 *   inbox ──▶ turn: step, step, step … ──▶ effects ──▶ transport, log store, applier, waiters, snapshots
 *               ▲                                          │
 *               └────── persisted, loaded, applied ◀───────┘
 *
 * The driver contains no Raft logic.
 */

import { type Clock, Histogram, QuorateError, type Scheduler, Timer } from "@quorate/base";
import {
  asIndex,
  type CoreOptions,
  cachedEntries,
  createState,
  type Effects,
  type Envelope,
  type Event,
  type Index,
  type Load,
  type MemberId,
  type MembershipView,
  type Message,
  type Persist,
  type RaftState,
  type RestoredState,
  type RoleChange,
  stalledMs,
  step,
  takeEffects,
  tickNeedsInput,
} from "../../core/index.ts";
import { continuesFromLog, isSnapshotting, type LogStore, type MachinePort } from "../../ports/index.ts";
import type { DiskMonitor } from "../diskSpace.ts";
import type { ResolvedRaftOptions } from "../options.ts";
import type { ReadPoint, SnapshotEvent, SnapshotStatus } from "../raftNode.ts";
import { cannotRestore, SnapshotCoordinator } from "../snapshot/coordinator.ts";
import { Applier } from "./applier.ts";
import type { MembershipWaiters, Waiters } from "./waiters.ts";

/** Observes each step, for simulators and traces. The observer's methods must not modify their arguments. */
export interface CoreObserver {
  started?(state: RaftState): void;
  stepped?(state: RaftState, event: Event, nowMs: number): void;
  effectsTaken?(state: RaftState, effects: Effects): void;
}

export interface DriverPorts<Result> {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly log: LogStore;
  readonly machine: MachinePort<Result>;
  readonly waiters: Waiters<Result>;
  readonly memberships: MembershipWaiters;
  readonly observer: CoreObserver;
  readonly options: ResolvedRaftOptions;
  readonly disk?: DiskMonitor | undefined;
  snapshotEvent(event: SnapshotEvent): void;
  send(to: MemberId, messages: readonly Message[]): void;
  roleChanged(change: RoleChange): void;
  membershipChanged(view: MembershipView): void;
  turnEnded?(nowMs: number): void;
  /** Called if the log store or the state machine fails, or if an invariant is violated. The node must stop. */
  failed(error: unknown): void;
}

/** The time from a write until its checkpoint begins, so that the checkpoint normally ends within a second. */
const checkpointDelayMs = 900;
/**
 * A follower refuses a read after this time, or after an election timeout if that is longer. Another node can then
 * serve the read within a client's default timeout.
 */
const minReadLimitMs = 2_000;

export class CoreDriver<Result> {
  readonly state: RaftState;
  readonly logWrites: Histogram = new Histogram();
  /** When a leader last responded to a forwarded read, in time or not. */
  readResponseMs: number = -Infinity;
  readonly #ports: DriverPorts<Result>;
  readonly #applier: Applier<Result>;
  /** Undefined if the state machine does not support snapshots. */
  readonly #snapshots: SnapshotCoordinator | undefined;
  #inbox: Event[] = [];
  /** The shared read that is queued for the next turn. */
  #nextRead: Promise<ReadPoint> | undefined;
  #readGate: { readonly term: number; readonly isHeld: () => boolean } | undefined;
  #turnDue = false;
  #stopped = false;
  /** The last write of the log store, and the turn that first saw it. */
  #stored = { sequence: 0, atMs: -Infinity };
  readonly #checkpointTimer: Timer;
  readonly #timer: Timer;
  /** When the core needs its next tick. */
  #deadlineMs = Infinity;
  #resumedMs = -Infinity;
  #reportedAppliedIndex: Index;
  readonly #runTurn = (): void => {
    this.#turnDue = false;
    this.#turn();
  };

  /** The state machine must already be restored from `restored.snapshot`, unless it continues from the log. */
  constructor(options: CoreOptions, restored: RestoredState, ports: DriverPorts<Result>) {
    this.#ports = ports;
    this.#checkpointTimer = new Timer(ports.clock);
    this.#timer = new Timer(ports.clock);
    const { storedIndex } = ports.machine;
    const startIndex = continuesFromLog(storedIndex, restored.lastIncluded) ? storedIndex : undefined;
    const commitIndex = (startIndex ?? 0) <= restored.lastIndex ? startIndex : undefined;
    this.state = createState(options, { ...restored, commitIndex }, ports.clock.nowMs());
    this.#reportedAppliedIndex = this.state.appliedIndex;
    this.#snapshots = this.#createSnapshotCoordinator();
    this.#applier = new Applier<Result>(startIndex ?? this.state.appliedIndex, {
      cached: (from, to, maxBytes) => cachedEntries(this.state, from, to, maxBytes),
      read: (from, to, maxBytes) => ports.log.read(from, this.#lastOnDisk(to), maxBytes),
      prepare: (entry) => ports.machine.prepare?.(entry),
      apply: (entry) => ports.machine.apply(entry),
      // Under load, every turn may end while an entry is pending.
      awaited: () => this.#snapshots?.progressed(this.#snapshotIndex),
      finished: (entry, result) => {
        ports.waiters.entryApplied(entry.index, entry.term, result);
        this.#snapshots?.applied(entry.data.length, ports.machine.commandCount?.(result));
      },
      applied: (upTo) => ports.waiters.appliedUpTo(upTo),
      queue: ports.scheduler.queue("node", (error) => this.#fail(error)),
      failed: (error) => this.#fail(error),
    });
    ports.observer.started?.(this.state);
    this.#scheduleTurn();
  }

  #createSnapshotCoordinator(): SnapshotCoordinator | undefined {
    const { machine, waiters, ...ports } = this.#ports;
    if (!isSnapshotting(machine)) return undefined;
    return new SnapshotCoordinator({
      clock: ports.clock,
      log: ports.log,
      options: ports.options,
      disk: ports.disk,
      machine,
      state: this.state,
      push: (event) => this.push(event),
      hold: () => this.#applier.hold(),
      resume: ({ lastIncluded: { index } }) => {
        waiters.rejectCoveredBySnapshot(index);
        this.#reportedAppliedIndex = index;
        this.#applier.resumeAt(index);
      },
      emit: (event) => ports.snapshotEvent(event),
      failed: (error) => this.#fail(error),
    });
  }

  get appliedIndex(): Index {
    return this.#applier.appliedIndex;
  }

  /** See `Applier.steppingIndex`. */
  get steppingIndex(): Index | undefined {
    return this.#applier.steppingIndex;
  }

  /** The applied index, unless the machine is ahead of a log that lost entries and is receiving them again. */
  get #knownAppliedIndex(): Index {
    return asIndex(Math.min(this.#applier.appliedIndex, this.state.commitIndex));
  }

  /** The entry at which a snapshot could be taken now, if there is one. */
  get #snapshotIndex(): Index | undefined {
    const { appliedIndex, isWaiting } = this.#applier;
    return isWaiting || appliedIndex > this.state.commitIndex ? undefined : appliedIndex;
  }

  /** Number of events queued for the next turn, and of requests that wait for an asynchronous state machine. */
  get backlog(): number {
    return this.#inbox.length + (this.#applier.isWaiting ? this.#ports.waiters.size : 0);
  }

  /** See `StateMachine.caughtUp`. */
  machineCaughtUp(): Promise<unknown> | undefined {
    return this.#ports.machine.caughtUp?.();
  }

  /** See `RaftRequests.snapshot`. */
  async snapshot(signal: AbortSignal | undefined): Promise<SnapshotStatus> {
    if (this.#snapshots === undefined) {
      throw new QuorateError("INVALID_STATE", "The state machine has no snapshot() and restore().");
    }
    this.#scheduleTurn();
    return this.#snapshots.request(this.appliedIndex, signal);
  }

  push(event: Event): void {
    if (this.#stopped) return;
    this.#inbox.push(event);
    this.#scheduleTurn();
  }

  /**
   * Requests a read index. All calls without a signal share one request until the next turn starts. Calls made after
   * that point need a new request, because the shared read index may not cover entries that were committed in the
   * meantime. Unless the read `needsMachine`, a leader does not wait until the index is applied.
   */
  readIndex(signal: AbortSignal | undefined, needsMachine: boolean = true): Promise<ReadPoint> {
    const isShared = signal === undefined && needsMachine;
    if (isShared && this.#nextRead !== undefined) return this.#nextRead;
    const { clock, options, waiters } = this.#ports;
    const deadlineMs = clock.nowMs() + Math.max(minReadLimitMs, options.electionTimeoutMaxMs);
    const read = waiters.read(signal, this.#requestRead, deadlineMs, needsMachine);
    if (isShared) this.#nextRead = read;
    return read;
  }

  /** Like `readIndex`, but the read is not refused for being slow. */
  probeRead(signal?: AbortSignal): Promise<ReadPoint> {
    return this.#ports.waiters.read(signal, this.#requestRead);
  }

  /**
   * A write that waits behind a checkpoint or a compaction counts from the end of that, which the disk has stored.
   * After a pause of the process, it counts from the end of the pause.
   */
  isDiskStalled(nowMs: number): boolean {
    const { disk, options } = this.state;
    const runningMs = this.#wasPaused(nowMs) ? 0 : nowMs - this.#resumedMs;
    if (Math.min(stalledMs(disk, nowMs), runningMs) < options.diskStallMs) return false;
    return disk.readingSinceMs !== undefined || nowMs - this.#stored.atMs >= options.diskStallMs;
  }

  #wasPaused(nowMs: number): boolean {
    return nowMs - this.#deadlineMs >= this.state.options.diskStallMs / 2;
  }

  /** See `RaftNode.holdReadsWhile`. */
  holdReadsWhile(term: number, isHeld: () => boolean): () => void {
    this.#readGate = { term, isHeld };
    return () => this.#scheduleTurn();
  }

  #checkReadGate(nowMs: number): void {
    const gate = this.#readGate;
    const { leaderState, currentTerm } = this.state;
    if (leaderState === undefined || gate?.term !== currentTerm) return;
    const isHeld = gate.isHeld();
    if (isHeld !== leaderState.holdsReads) this.#step({ kind: "readsHeld", term: gate.term, isHeld }, nowMs);
  }

  readonly #requestRead = (id: number): void => this.push({ kind: "readRequested", id });

  stop(): void {
    this.#stopped = true;
    this.#inbox = [];
    this.#timer.stop();
    this.#checkpointTimer.stop();
    this.#applier.stop();
    this.#snapshots?.stop();
  }

  #scheduleTurn(): void {
    if (this.#turnDue) return;
    this.#turnDue = true;
    this.#ports.clock.defer(this.#runTurn);
  }

  #turn(): void {
    if (this.#stopped) return;
    const events = this.#inbox;
    this.#inbox = [];
    this.#nextRead = undefined;
    // Read the clock after taking the inbox, so that no message appears to arrive before it was sent.
    const nowMs = this.#ports.clock.nowMs();
    if (this.#wasPaused(nowMs)) this.#resumedMs = nowMs;
    try {
      this.#checkReadGate(nowMs);
      for (const event of events) this.#step(event, nowMs);
      if (this.#knownAppliedIndex > this.#reportedAppliedIndex) {
        this.#reportedAppliedIndex = this.#knownAppliedIndex;
        this.#step({ kind: "applied", upTo: this.#reportedAppliedIndex }, nowMs);
      }
      // Handle the tick after all other events, so that messages that have already arrived can prevent a timeout.
      if (nowMs >= this.#deadlineMs) this.#step({ kind: "tick" }, nowMs);
      this.#perform(takeEffects(this.state), nowMs);
    } catch (error) {
      this.#fail(error);
    }
  }

  #step(event: Event, nowMs: number): void {
    if (event.kind === "received" && event.message.kind === "readIndexResponse") this.readResponseMs = nowMs;
    step(this.state, event, nowMs);
    this.#ports.observer.stepped?.(this.state, event, nowMs);
  }

  #perform(effects: Effects, nowMs: number): void {
    const { observer, waiters, memberships } = this.#ports;
    observer.effectsTaken?.(this.state, effects);
    // Start network and disk I/O before notifying listeners, because a role change can trigger a lot of work.
    if (effects.send.length > 0) this.#sendInOrder(effects.send);
    if (effects.persist !== undefined) this.#persist(effects.persist);
    // Handle transfers before proposals. After a completed transfer, `waiters` delays rejections until the new leader
    // is known.
    for (const outcome of effects.transfers) waiters.onTransferOutcome(outcome, this.state.role === "leader");
    for (const outcome of effects.proposals) waiters.onProposalOutcome(outcome);
    for (const outcome of effects.memberships) memberships.onOutcome(outcome);
    // Report progress before the role change. A leader steps down in the turn that commits its own removal. If the role
    // change were handled first, the request for that removal would be rejected.
    memberships.progressed(this.state.log, effects.commitIndex);
    if (effects.membership !== undefined) this.#ports.membershipChanged(effects.membership);
    if (effects.roleChange !== undefined) {
      if (effects.roleChange.role !== "leader") {
        waiters.leadershipLost(effects.commitIndex);
        memberships.leadershipLost();
      }
      this.#ports.roleChanged(effects.roleChange);
    }
    for (const load of effects.loads) this.#load(load);
    this.#snapshots?.perform(effects);
    if (effects.chunks.length > 0) {
      if (this.#snapshots === undefined) throw cannotRestore();
      waiters.rejectConfirmedReads();
    }
    const isOnDisk = this.#ports.machine.storedIndex !== undefined;
    this.#applier.advance(isOnDisk ? this.#lastOnDisk(effects.commitIndex) : effects.commitIndex);
    for (const outcome of effects.reads) waiters.onReadOutcome(outcome, this.#applier.appliedIndex);
    // Every read needs the leader, so no other node could serve the leader's reads sooner.
    if (this.state.role !== "leader") waiters.expireReads(nowMs);
    this.#snapshots?.progressed(this.#snapshotIndex);
    const { sequence } = this.#ports.log;
    if (sequence !== this.#stored.sequence) this.#stored = { sequence, atMs: nowMs };
    this.#ports.turnEnded?.(nowMs);
    this.#armTimer(effects.nextDeadlineMs, nowMs);
  }

  /** If a turn only announces a new commit index, defers the messages so that client responses go out first. */
  #sendInOrder(envelopes: readonly Envelope[]): void {
    if (!envelopes.every(({ message }) => isCommitUpdate(message))) this.#send(envelopes);
    else this.#ports.clock.defer(() => this.#sendCommitUpdates(envelopes));
  }

  #sendCommitUpdates(envelopes: readonly Envelope[]): void {
    if (this.#stopped) return;
    try {
      this.#send(envelopes);
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Sends one frame per peer. A linear search is enough, because most turns address only one or two peers. */
  #send(envelopes: readonly Envelope[]): void {
    const frames: { readonly to: MemberId; readonly messages: Message[] }[] = [];
    for (const { to, message } of envelopes) {
      const frame = frames.find((other) => other.to === to);
      if (frame === undefined) frames.push({ to, messages: [message] });
      else frame.messages.push(message);
    }
    for (const { to, messages } of frames) this.#ports.send(to, messages);
  }

  #persist(persist: Persist): void {
    const startMs = this.#ports.clock.nowMs();
    this.#checkpointTimer.setOnce(checkpointDelayMs, () => this.#checkpoint());
    this.#ports.log.write(persist).then(
      () => {
        this.logWrites.record(this.#ports.clock.nowMs() - startMs);
        this.#ports.disk?.wrote(persist.entries.reduce((sum, { data }) => sum + data.length, 0));
        this.push({ kind: "persisted", sequence: persist.sequence });
      },
      (error: unknown) => this.#fail(error),
    );
  }

  #checkpoint(): void {
    this.#checkpointTimer.clear();
    this.#ports.log.checkpoint().catch((error: unknown) => this.#fail(error));
  }

  #load(load: Load): void {
    const read = this.#ports.log.read(load.from, asIndex(load.to), load.maxBytes);
    (this.#snapshots?.reading(read) ?? read).then(
      (entries) => this.push({ kind: "loaded", load, entries }),
      (error: unknown) => this.#fail(error),
    );
  }

  /**
   * Returns the last index, up to `to`, that may be loaded from the log store. A follower can learn that an entry is
   * committed while its disk still has an older leader's entry at that index.
   */
  #lastOnDisk(to: Index): Index {
    return asIndex(Math.min(to, this.state.disk.durableIndex));
  }

  /**
   * Keeps the current timer if it fires no later than the new deadline. A timer that fires early restarts itself. This
   * is cheaper than replacing the timer each time that a heartbeat postpones the deadline.
   */
  #armTimer(deadlineMs: number, nowMs: number): void {
    this.#deadlineMs = deadlineMs;
    this.#timer.setBy(deadlineMs, Math.max(0, Math.ceil(deadlineMs - nowMs)), () => this.#timerDue());
  }

  /**
   * The event loop reads its sockets between a timer and a deferred turn. A heartbeat does not wait for that, because
   * a pause before the timer and a pause after it could add up to an election timeout.
   */
  #timerDue(): void {
    const nowMs = this.#ports.clock.nowMs();
    if (nowMs < this.#deadlineMs) this.#armTimer(this.#deadlineMs, nowMs);
    else if (tickNeedsInput(this.state, nowMs)) this.#scheduleTurn();
    else this.#turn();
  }

  #fail(error: unknown): void {
    if (this.#stopped) return;
    this.stop();
    this.#ports.failed(error);
  }
}

/** Returns true for an append that carries only the commit index. */
function isCommitUpdate(message: Message): boolean {
  return message.kind === "appendRequest" && message.entries.length === 0;
}
