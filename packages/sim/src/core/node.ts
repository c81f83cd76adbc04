/**
 * Drives one Raft core for the life of a process. Like a real node, it performs the core's effects, applies entries and
 * tracks pending requests, but it does so synchronously. It contains no Raft logic.
 *
 *   message, timer, disk, client ──▶ step ──▶ turn: takeEffects ──▶ network, directory, machine, requests
 *
 * A turn performs the effects of all steps since the previous turn. To simulate a busy process, the node waits up to
 * `slackMs` before it runs a turn or applies entries. Several events can then share one turn.
 */
import {
  asIndex,
  type CoreOptions,
  cachedEntries,
  createState,
  type Effects,
  type Entry,
  type Event,
  type Index,
  type Load,
  type MemberId,
  type Message,
  type Persist,
  type RaftState,
  step,
  takeEffects,
} from "@quorate/raft";
import type { CoreObserver } from "@quorate/raft/internal";
import { encodeSerial, type ListMachine, listMachine } from "../cluster/listMachine.ts";
import { DiskError, type DiskProfile } from "../disk/stores.ts";
import type { Checks } from "../invariants/checks.ts";
import { writeDurable, writeStarted } from "../invariants/disk.ts";
import type { MemberHistory } from "../invariants/history.ts";
import type { OnlyFields } from "../invariants/traceFormat.ts";
import type { SimulatedProcess } from "../world/process.ts";
import type { DeterministicRandom } from "../world/random.ts";
import type { World } from "../world/world.ts";
import type { CoreDirectory } from "./directory.ts";
import type { CoreEndpoint, CoreNetwork } from "./network.ts";
import { CoreRequests, type ReadEnd, type WriteEnd } from "./requests.ts";
import { CoreSnapshotCoordinator, restoreFrom } from "./snapshotCoordinator.ts";

export interface CoreNodePorts {
  readonly world: World;
  readonly checks: Checks;
  readonly wire: CoreNetwork;
  readonly end: CoreEndpoint;
  readonly process: SimulatedProcess;
  readonly directory: CoreDirectory;
  readonly diskProfile: DiskProfile;
  readonly member: MemberHistory;
  /** Generates the disk and scheduling delays of this process. */
  readonly random: DeterministicRandom;
  /** The number of entries between snapshots. */
  readonly snapshotEntries: number;
  /** Ends the process after a disk error or a failed assertion in the core. */
  failed(error: unknown): void;
}

type Performed =
  | "persist"
  | "send"
  | "loads"
  | "commitIndex"
  | "proposals"
  | "reads"
  | "transfers"
  | "roleChange"
  | "nextDeadlineMs"
  // The two membership effects are ignored, because the core layer never changes membership.
  | "memberships"
  | "membership"
  | "chunkLoads"
  | "chunks"
  | "install"
  | "compactTo"
  | "snapshots"
  | "snapshotWanted";

/** The maximum number of entries applied in one batch. */
const applyBatchEntries = 64;
const applyBatchBytes = 65_536;

export class CoreNode {
  readonly state: RaftState;
  readonly machine: ListMachine = listMachine();
  private readonly ports: CoreNodePorts;
  private readonly requests = new CoreRequests();
  private readonly observer: CoreObserver;
  private readonly snapshots: CoreSnapshotCoordinator;
  private isHeld = false;
  private readonly slackMs: number;
  private appliedIndex: Index;
  private reportedAppliedIndex: Index;
  private lastTransfer = 0;
  private isTurnDue = false;
  private isApplyDue = false;
  private timerAtMs = Number.POSITIVE_INFINITY;
  private disarm: (() => void) | undefined;

  constructor(options: CoreOptions, restored: Parameters<typeof createState>[1], ports: CoreNodePorts) {
    this.ports = ports;
    this.slackMs = ports.random.pick([0, 0, 0.5, 4]);
    this.observer = ports.checks.observer(ports.end.name, ports.member);
    this.state = createState(options, restored, ports.process.clock.nowMs());
    this.appliedIndex = this.state.appliedIndex;
    this.reportedAppliedIndex = this.state.appliedIndex;
    this.snapshots = this.createSnapshotCoordinator();
  }

  private createSnapshotCoordinator(): CoreSnapshotCoordinator {
    const { directory, checks, member, snapshotEntries } = this.ports;
    return new CoreSnapshotCoordinator({
      state: this.state,
      machine: this.machine,
      directory,
      checks,
      member,
      everyEntries: snapshotEntries,
      whenDiskDone: (run) => this.later(this.diskDelayMs(), run),
      take: (event) => this.take(event),
      hold: () => {
        this.isHeld = true;
      },
      resume: ({ lastIncluded: { index } }) => {
        this.isHeld = false;
        this.appliedIndex = index;
        this.reportedAppliedIndex = index;
        this.requests.replacedBySnapshot(index);
        this.requests.appliedUpTo(index);
      },
    });
  }

  /** Restores the state machine from the newest snapshot, before the first turn. */
  private restore(): void {
    const { directory, checks, member } = this.ports;
    const { newest } = this.state.snapshots;
    if (newest === undefined) return;
    restoreFrom(this.machine, directory, newest);
    checks.snapshots.restored(member, newest, this.machine.digest());
  }

  /** Runs the first turn. */
  begin(): void {
    this.observer.started?.(this.state);
    this.guarded(() => {
      this.restore();
      this.turn();
    });
  }

  digest(): string {
    return this.machine.digest();
  }

  receive(from: MemberId, messages: readonly Message[]): void {
    try {
      for (const message of messages) this.step({ kind: "received", from, message });
      this.endTurn();
    } catch (error) {
      this.ports.failed(error);
    }
  }

  /** Requests a leadership transfer. A probe records the result. */
  transfer(target: MemberId | undefined): void {
    this.lastTransfer += 1;
    this.take({ kind: "transferRequested", id: this.lastTransfer, target });
  }

  /** Called when the peer's process has closed its connections. */
  peerLost(peer: MemberId): void {
    this.take({ kind: "peerLost", peer });
  }

  write(serial: number, callback: (end: WriteEnd) => void): void {
    const id = this.requests.write(callback);
    this.take({ kind: "proposed", id, entry: "command", data: encodeSerial(serial) });
  }

  read(callback: (end: ReadEnd) => void): void {
    this.take({ kind: "readRequested", id: this.requests.read(callback) });
  }

  // --- turns

  private take(event: Event): void {
    try {
      this.step(event);
      this.endTurn();
    } catch (error) {
      this.ports.failed(error);
    }
  }

  private step(event: Event): void {
    const nowMs = this.ports.process.clock.nowMs();
    step(this.state, event, nowMs);
    this.observer.stepped?.(this.state, event, nowMs);
  }

  private endTurn(): void {
    if (this.slackMs === 0) this.turn();
    else if (!this.isTurnDue) this.turnLater();
  }

  private turnLater(): void {
    this.isTurnDue = true;
    this.later(this.ports.random.fraction() * this.slackMs, () => {
      this.isTurnDue = false;
      this.turn();
    });
  }

  private turn(): void {
    if (this.appliedIndex > this.reportedAppliedIndex) {
      this.reportedAppliedIndex = this.appliedIndex;
      this.step({ kind: "applied", upTo: this.appliedIndex });
    }
    const effects = takeEffects(this.state);
    this.observer.effectsTaken?.(this.state, effects);
    this.perform(effects);
  }

  private perform(effects: OnlyFields<Effects, Performed>): void {
    const { persist, send, loads, commitIndex, proposals, reads, transfers } = effects;
    const { roleChange, nextDeadlineMs } = effects;
    for (const outcome of proposals) this.requests.onProposalOutcome(outcome);
    for (const { kind } of transfers) {
      const isOver = kind === "handedOver" && this.state.role !== "leader";
      this.ports.checks.history.probe(isOver ? "leadership transferred" : "transfer failed");
    }
    if (roleChange !== undefined && roleChange.role !== "leader") this.requests.leadershipLost();
    if (send.length > 0) this.send(send);
    if (persist !== undefined) this.persist(persist);
    for (const load of loads) this.load(load);
    this.snapshots.perform(effects);
    if (effects.chunks.length > 0) this.requests.readElsewhere();
    if (commitIndex > this.appliedIndex) this.arrangeApply();
    for (const outcome of reads) this.requests.onReadOutcome(outcome, this.appliedIndex);
    this.snapshots.turnEnded(this.appliedIndex);
    this.armTimer(nextDeadlineMs);
  }

  private send(envelopes: Effects["send"]): void {
    const { checks, member, wire, end } = this.ports;
    for (const { to, message } of envelopes) checks.sending(member, to, message);
    wire.send(end, envelopes);
  }

  // --- disk

  private persist(persist: Persist): void {
    const { world, checks, directory, diskProfile, member, failed } = this.ports;
    writeStarted(checks.history, member, persist);
    directory.begin(persist);
    this.later(this.diskDelayMs(), () => {
      if (diskProfile.failsNext) {
        diskProfile.failsNext = false;
        diskProfile.hasFailed = true;
        world.trace.note(this.ports.end.name, "disk: a write fails with EIO");
        failed(new DiskError("EIO", "write"));
        return;
      }
      directory.finish();
      writeDurable(checks.history, member);
      this.take({ kind: "persisted", sequence: persist.sequence });
    });
  }

  /** Reads entries from disk for the core. Drops the request if the entries are compacted before the read completes. */
  private load(load: Load): void {
    this.later(this.diskDelayMs(), () => {
      if (load.from <= this.ports.directory.lastIncludedIndex) return;
      const entries = this.ports.directory.read(load.from, load.to, load.maxBytes);
      this.take({ kind: "loaded", load, entries });
    });
  }

  private diskDelayMs(): number {
    const { world, diskProfile, random } = this.ports;
    const { nowMs } = world.scheduler;
    const latencyMs = 0.125 + random.exponential(diskProfile.meanLatencyMs);
    return Math.max(nowMs + latencyMs, diskProfile.hangsUntilMs) - nowMs;
  }

  // --- state machine

  private arrangeApply(): void {
    if (this.isHeld) return;
    if (this.slackMs === 0) {
      while (this.appliedIndex < this.state.commitIndex) this.applyBatch();
    } else if (!this.isApplyDue) this.applyLater();
  }

  private applyLater(): void {
    this.isApplyDue = true;
    this.later(this.ports.random.fraction() * this.slackMs, () => {
      this.isApplyDue = false;
      this.applyBatch();
      this.endTurn();
    });
  }

  private applyBatch(): void {
    const { checks, member } = this.ports;
    if (this.isHeld) return;
    for (const entry of this.committedEntries()) {
      const result = this.machine.apply(entry);
      checks.application.applies(member, entry, result);
      this.appliedIndex = entry.index;
      this.requests.entryApplied(entry, result);
    }
    this.requests.appliedUpTo(this.appliedIndex);
  }

  private committedEntries(): readonly Entry[] {
    const { state } = this;
    const from = asIndex(this.appliedIndex + 1);
    const to = asIndex(Math.min(state.commitIndex, this.appliedIndex + applyBatchEntries));
    const cached = cachedEntries(state, from, to, applyBatchBytes);
    // Entries that were evicted from the cache are durable, so they can be read from disk. Do not read past the durable
    // index, because later entries on disk may be stale entries from another leader.
    return (
      cached ??
      this.ports.directory.read(from, asIndex(Math.min(to, state.disk.durableIndex)), applyBatchBytes)
    );
  }

  // --- time

  private armTimer(deadlineMs: number): void {
    // Reset the timer only if the deadline moves earlier. The timer may then fire too early and cause an unnecessary
    // `tick`. That is cheaper than resetting the timer on every turn.
    if (deadlineMs < this.timerAtMs) this.resetTimer(deadlineMs);
  }

  private resetTimer(deadlineMs: number): void {
    this.disarm?.();
    this.timerAtMs = deadlineMs;
    const { clock } = this.ports.process;
    this.disarm = clock.after(Math.max(0, Math.ceil(deadlineMs - clock.nowMs())), () => {
      this.timerAtMs = Number.POSITIVE_INFINITY;
      this.take({ kind: "tick" });
    });
  }

  private later(delayMs: number, run: () => void): void {
    const { world, process } = this.ports;
    world.scheduler.place(delayMs, process, () => this.guarded(run));
  }

  private guarded(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.ports.failed(error);
    }
  }
}
