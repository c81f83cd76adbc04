/**
 * Observes the nodes and checks each invariant at the event that could violate it.
 *
 *   core steps ─────▶ roles, commits          log store ──▶ durability, recovery
 *   transport ──────▶ persisted before sent   machine ────▶ state machine safety
 *
 * Checks take amortized constant time per event, and must not modify the state that they observe.
 */

import { isThenable } from "@quorate/base";
import {
  type Entry,
  type Event,
  isSnapshotting,
  type Lifecycle,
  type LogStore,
  type MachinePort,
  type MemberId,
  newestConfiguration,
  type PeerMessage,
  type StateMachine,
  type Transport,
} from "@quorate/raft";
import type { CoreObserver } from "@quorate/raft/internal";
import { Application, checkCommit } from "./commits.ts";
import {
  initialized,
  installDurable,
  installStarted,
  reopened,
  resetToSnapshot,
  writeDurable,
  writeStarted,
} from "./disk.ts";
import { checkRole } from "./elections.ts";
import type { Damage, History, MemberHistory } from "./history.ts";
import { checkConfigurations, recordInitialConfiguration } from "./membership.ts";
import { checkSending } from "./messages.ts";
import { probeStep, probeUpload } from "./probes.ts";
import { SnapshotChecks } from "./snapshots.ts";
import { CoreStep } from "./traceFormat.ts";

const endOfTurn: Event = { kind: "tick" };

export class Checks {
  readonly history: History;
  readonly application: Application;
  readonly snapshots: SnapshotChecks;
  /** Called when `founder` has durably bootstrapped a cluster that is not the first. */
  onLaterCluster: ((founder: MemberHistory) => void) | undefined;

  constructor(history: History) {
    this.history = history;
    this.application = new Application(history);
    this.snapshots = new SnapshotChecks(history);
  }

  /** Called when a member's process has opened its log. */
  opened(lifecycle: Lifecycle, member: MemberId, damage: Damage): MemberHistory {
    const known = this.history.of(member);
    if (lifecycle.kind === "initialized") this.#joined(known, lifecycle.bootstrap.clusterId);
    if (!this.history.isInLaterCluster(known)) reopened(this.history, known, lifecycle, damage);
    known.state = undefined;
    known.seenTerm = known.term;
    known.seenRole = "follower";
    known.isInitialized = lifecycle.kind === "initialized";
    known.matches.clear();
    resetToSnapshot(known, lifecycle.kind === "initialized" ? lifecycle.restored.snapshot : undefined);
    known.leadsTerm = -1;
    known.effective = undefined;
    return known;
  }

  #joined(member: MemberHistory, clusterId: string): void {
    const { clusterIds } = this.history;
    member.clusterId = clusterId;
    if (!clusterIds.includes(clusterId) && clusterIds.push(clusterId) > 1) this.onLaterCluster?.(member);
  }

  /** Called when a member's process has ended. */
  ended(member: MemberHistory): void {
    member.state = undefined;
    member.leadsTerm = -1;
  }

  observer(name: string, member: MemberHistory): CoreObserver {
    const { history } = this;
    return {
      started: (state) => {
        if (history.isInLaterCluster(member)) return;
        member.state = state;
        // A machine on disk tells its node which entries were committed before the restart.
        member.seenCommit = Math.max(member.seenCommit, Math.min(state.commitIndex, member.storedIndex ?? 0));
        recordInitialConfiguration(history, member, state);
        history.trace.observer?.stepped(name, state);
      },
      stepped: (state, event) => {
        history.trace.note(name, new CoreStep(event, state));
        if (history.isInLaterCluster(member)) return;
        probeStep(history, member, state, event);
        checkRole(history, member, state);
        checkCommit(history, member, state, event);
        checkConfigurations(history, member, state);
        history.trace.observer?.stepped(name, state, event);
      },
      // Check again at the end of a turn, because that is when a leader advances any pending membership change.
      // Advancing the change can commit and append entries.
      effectsTaken: (state, { snapshots, compactTo }) => {
        if (history.isInLaterCluster(member)) return;
        for (const { kind } of snapshots) probeUpload(history, member, kind);
        if (compactTo !== undefined) history.probe("log compacted");
        if (newestConfiguration(state.log) === member.effective && state.role === member.seenRole) return;
        probeStep(history, member, state, endOfTurn);
        checkRole(history, member, state);
        checkCommit(history, member, state, endOfTurn);
        checkConfigurations(history, member, state);
      },
    };
  }

  log(inner: LogStore, member: MemberHistory): LogStore {
    const { history } = this;
    return {
      identity: inner.identity,
      bootCount: inner.bootCount,
      get sequence() {
        return inner.sequence;
      },
      get lifecycle() {
        return inner.lifecycle;
      },
      get peerWatermarks() {
        return inner.peerWatermarks;
      },
      promise: (coordinator) => inner.promise(coordinator),
      ruleOutBootstrap: () => inner.ruleOutBootstrap(),
      initialize: async (bootstrap) => {
        const restored = await inner.initialize(bootstrap);
        this.#joined(member, bootstrap.clusterId);
        initialized(history, member, restored);
        return restored;
      },
      async write(persist) {
        if (history.isInLaterCluster(member)) return inner.write(persist);
        writeStarted(history, member, persist);
        await inner.write(persist);
        writeDurable(history, member);
      },
      read: (from, to, maxBytes) => inner.read(from, to, maxBytes),
      snapshots: this.snapshots.store(inner.snapshots, member),
      compact: (upTo) => inner.compact(upTo),
      async install(header) {
        if (history.isInLaterCluster(member)) return inner.install(header);
        installStarted(history, member, header);
        history.onSnapshot?.("installing", member.member);
        const restored = await inner.install(header);
        installDurable(history, member);
        member.restoring = header;
        return restored;
      },
      markDuplicate: (address) => inner.markDuplicate(address),
      duplicateMessage: (address) => inner.duplicateMessage(address),
      recordPeer: (peer, seen, mustPersist) => inner.recordPeer(peer, seen, mustPersist),
      get rollbackReport() {
        return inner.rollbackReport;
      },
      get isRestoring() {
        return inner.isRestoring;
      },
      setRestoring: (isRestoring) => inner.setRestoring(isRestoring),
      setRollbackReport: (report) => inner.setRollbackReport(report),
      checkpoint: () => inner.checkpoint(),
      close: () => inner.close(),
    };
  }

  transport(inner: Transport, member: MemberHistory): Transport {
    return {
      start: (handlers) => inner.start(handlers),
      setPeers: (peers) => inner.setPeers(peers),
      greet: (target) => inner.greet(target),
      challenge: (address) => inner.challenge(address),
      brokenLinks: () => inner.brokenLinks(),
      send: (to, messages) => {
        for (const message of messages) this.#sending(member, to, message);
        inner.send(to, messages);
      },
      close: () => inner.close(),
    };
  }

  /** Called for every message sent, even if it is lost later. */
  #sending(member: MemberHistory, to: MemberId, message: PeerMessage): void {
    if (!this.history.isInLaterCluster(member)) checkSending(this.history, member, to, message);
    this.history.trace.observer?.sent(member.member, to, message);
  }

  /** Wraps the port of a custom machine, and updates `instance.appliedIndex`. `CheckedInstances` compares results. */
  adapter(
    inner: MachinePort<unknown>,
    member: MemberHistory,
    instance: { appliedIndex: number; readonly state: string },
  ): MachinePort<unknown> {
    member.storedIndex = inner.storedIndex;
    instance.appliedIndex = inner.storedIndex ?? 0;
    const apply = (entry: Entry): unknown => {
      const applied = (result: unknown): unknown => {
        member.appliedIndex = instance.appliedIndex;
        if (!this.history.isInLaterCluster(member)) this.application.applies(member, entry, undefined);
        instance.appliedIndex = entry.index;
        return result;
      };
      const result = inner.apply(entry);
      return isThenable(result) ? result.then(applied) : applied(result);
    };
    if (!isSnapshotting(inner)) return { ...inner, apply };
    return {
      ...inner,
      apply,
      view: (index, signal) => {
        member.appliedIndex = instance.appliedIndex;
        this.snapshots.viewed(member, instance.state);
        return inner.view(index, signal);
      },
      restore: (lastIncluded) => {
        const { add, finish } = inner.restore(lastIncluded);
        return {
          add,
          finish: async () => {
            await finish();
            instance.appliedIndex = lastIncluded.index;
            this.snapshots.restored(member, instance.state);
          },
        };
      },
    };
  }

  /** Wraps a state machine with checks. `state` is passed to `onFirst` listeners. */
  machine<Result>(
    inner: StateMachine<Result>,
    member: MemberHistory,
    digest: () => string,
    state?: unknown,
  ): StateMachine<Result> {
    const apply = (entry: Entry): Result => {
      const result = inner.apply(entry);
      if (!this.history.isInLaterCluster(member)) this.application.applies(member, entry, result, state);
      return result;
    };
    const commandCount = (result: Result): number => inner.commandCount?.(result) ?? 1;
    const wrapper = {
      apply,
      prepare: (entry: Entry) => inner.prepare?.(entry),
      commandCount,
      caughtUp: () => inner.caughtUp?.(),
      versions: inner.versions,
      validate: (data: Uint8Array) => inner.validate?.(data),
    };
    return isSnapshotting(inner) ? { ...wrapper, ...this.snapshots.machine(inner, member, digest) } : wrapper;
  }
}
