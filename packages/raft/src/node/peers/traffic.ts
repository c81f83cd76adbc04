/**
 * The side of a node that faces its peers. It decides whom to dial and to admit, and passes each message to the core,
 * the bootstrap protocol or the disk monitor.
 */

import { type CloseCause, callGuarded, type Refusal, randomHex, type WarningCondition } from "@quorate/base";
import {
  configurationOf,
  type MemberId,
  type MembershipView,
  type NodeId,
  nodeIdOf,
  reachedByQuorum,
} from "../../core/index.ts";
import type {
  BootstrapRecord,
  PeerHello,
  PeerMessage,
  PeerTarget,
  TransportHandlers,
} from "../../ports/index.ts";
import { isBootstrapMessage } from "../../ports/transport.ts";
import type { DiskMonitor } from "../diskSpace.ts";
import type { CoreDriver } from "../driver/coreDriver.ts";
import { formatFeatures } from "../features.ts";
import type { StandingDriver } from "../joinAndLeave/driver.ts";
import type { LeadershipTransfer } from "../leadership.ts";
import { isHeartbeatTooSlow } from "../options.ts";
import type { NodeEvent, QuorumTime } from "../raftNode.ts";
import type { RecentWarnings } from "../recentWarnings.ts";
import type { RunningOptions } from "../startOptions.ts";
import { Bootstrapper } from "./bootstrap.ts";
import { DuplicateGuard } from "./duplicateGuard.ts";
import { Greeter } from "./greeter.ts";
import { PeerRegistry } from "./registry.ts";
import { RollbackGuard } from "./rollbackGuard.ts";

/** The rest of the node. */
interface TrafficPorts {
  readonly standing: Pick<StandingDriver, "state" | "observe">;
  readonly leadership: Pick<LeadershipTransfer, "peersChanged">;
  readonly disk: Pick<DiskMonitor, "received">;
  readonly warnings: RecentWarnings;
  /** Returns undefined until the core runs. */
  driver(): Pick<CoreDriver<unknown>, "state" | "push"> | undefined;
  /** Called once, when the bootstrap record is durable. */
  initialized(bootstrap: BootstrapRecord): void;
  emit(event: NodeEvent): void;
  failed(error: unknown): void;
}

/** The change that admits a node that cannot ask to join, by the code of the refusal. */
const manualJoins: Readonly<Record<string, "add" | "replace">> = {
  NOT_MEMBER: "add",
  OTHER_INCARNATION: "replace",
};

export class PeerTraffic<Result> {
  readonly registry: PeerRegistry;
  readonly rollback: RollbackGuard;
  readonly duplicates: DuplicateGuard;
  readonly bootstrapper: Bootstrapper;
  readonly #options: RunningOptions<Result>;
  readonly #ports: TrafficPorts;
  readonly #greeter: Greeter;
  /** By how much the wall clock of a peer was ahead of `clock.bootMs()` when its hello arrived. */
  readonly #clockOffsetsMs = new WeakMap<PeerHello, number>();
  #isStopped = false;

  constructor(options: RunningOptions<Result>, ports: TrafficPorts) {
    this.#options = options;
    this.#ports = ports;
    this.registry = new PeerRegistry(
      options.log,
      options.self,
      options.configuredPeers,
      () => options.machine.versions?.required ?? 1,
      options.membership?.autopilot !== undefined,
    );
    this.rollback = new RollbackGuard({
      log: options.log,
      runId: randomHex(options.random, 16),
      peers: this.registry,
      resumed: () => this.#resumed(),
      failed: ports.failed,
    });
    const listed = options.membership?.seeds ?? options.configuredPeers.map(({ address }) => address);
    this.duplicates = new DuplicateGuard({
      ...options,
      addresses: listed.filter((address) => address !== options.address),
      state: () => ports.driver()?.state,
      alarm: (peer) => ports.warnings.metOtherCluster(this.registry.otherCluster(peer)),
      failed: ports.failed,
    });
    this.bootstrapper = new Bootstrapper({
      log: options.log,
      random: options.random,
      self: options.self,
      peers: options.configuredPeers,
      isRuledOut: options.bootstrap === false,
      clock: options.clock,
      standing: () => ports.standing.state,
      isMember: (member) => this.registry.isMember(member),
      supportedVersionOf: (member) =>
        member === options.self ? this.#supportedVersion : (this.registry.supportedVersionOf(member) ?? 1),
      send: (to, message) => options.transport.send(to, [message]),
      initialized: ports.initialized,
      rejectedBy: (peer, reason) => ports.warnings.refusedBy({ code: "BOOTSTRAP_REJECTED", peer, reason }),
      failed: ports.failed,
    });
    const intervalMs = options.resolved.electionTimeoutMaxMs;
    this.#greeter = new Greeter({ ...options, intervalMs, targets: () => this.#greetingTargets() });
  }

  start(): void {
    const { log, transport } = this.#options;
    transport.start(this.#transportHandlers());
    this.#followFeatures();
    if (log.lifecycle.kind !== "initialized") transport.setPeers(this.registry.targets());
  }

  /** Call once the node has its first standing, which decides whom it greets. */
  startGreeting(): void {
    const { isBound, configuredPeers, membership } = this.#options;
    if (isBound && configuredPeers.length === 1) this.#ports.standing.observe({ kind: "reached" });
    if (membership?.autopilot !== undefined) this.#greeter.start();
  }

  stopDialling(): void {
    this.#options.transport.setPeers([]);
    for (const { nodeId } of this.#options.configuredPeers) this.#ports.warnings.forgetRefusal(nodeId);
  }

  stop(): void {
    this.#isStopped = true;
    this.bootstrapper.stop();
    this.duplicates.stop();
    this.#greeter.stop();
  }

  membershipChanged(view: MembershipView): void {
    this.registry.membershipChanged(view);
    this.duplicates.membershipChanged();
    this.#options.transport.setPeers(this.registry.targets());
  }

  send(to: MemberId, messages: readonly PeerMessage[]): void {
    if (this.rollback.suspension !== undefined) return;
    if (!this.registry.isOutdated(to)) this.#options.transport.send(to, messages);
  }

  /** See `RaftNode.quorumTime`. */
  quorumTime(): QuorumTime {
    const { clock, self } = this.#options;
    const log = this.#ports.driver()?.state.log;
    const ownMs = clock.wallMs();
    const bootMs = clock.bootMs();
    const timeOf = (id: MemberId): number | undefined => {
      if (id === self) return ownMs;
      const hello = this.registry.helloOf(id);
      const offsetMs = hello && this.#clockOffsetsMs.get(hello);
      return offsetMs === undefined ? undefined : Math.floor(bootMs + offsetMs);
    };
    const reached = (valueFor: (id: MemberId) => number): number =>
      log === undefined ? 0 : reachedByQuorum(configurationOf(log), valueFor);
    const earliestMs = reached((id) => timeOf(id) ?? 0);
    // The own clock counts in any case, because the clocks of the peers may have been set since their hellos.
    const latestMs = Math.max(ownMs, -reached((id) => -(timeOf(id) ?? Infinity)));
    return {
      earliestMs: Math.max(0, earliestMs),
      latestMs: Math.max(0, latestMs < Infinity ? latestMs : ownMs) + 1,
    };
  }

  /** The warnings about what the members have said in their hellos. */
  warnings(): readonly WarningCondition[] {
    const { electionTimeoutMinMs } = this.#options.resolved;
    const message = this.rollback.warning;
    const warnings: WarningCondition[] = message === undefined ? [] : [{ code: "ROLLED_BACK", message }];
    for (const hello of this.registry.memberHellos()) {
      const { member, heartbeatMs = 0 } = hello;
      const outdated = this.registry.outdatedWarning(hello);
      if (outdated !== undefined) warnings.push({ code: "PEER_OUTDATED", message: outdated });
      if (isHeartbeatTooSlow(heartbeatMs, electionTimeoutMinMs)) {
        const peer = nodeIdOf(member);
        warnings.push({ code: "ELECTION_TIMEOUT_SHORT", peer, heartbeatMs, electionTimeoutMinMs });
      }
    }
    return warnings;
  }

  /** Reconnects if the offered features change, because peers learn of them only from a hello. */
  #followFeatures(): void {
    const { clock, features, transport } = this.#options;
    let advertised = formatFeatures(features?.offered());
    const changed = (): void => {
      if (this.#isStopped) return;
      this.#ports.leadership.peersChanged();
      const offered = formatFeatures(features?.offered());
      if (offered === advertised) return;
      advertised = offered;
      transport.setPeers([]);
      this.#retarget();
    };
    features?.observe(() => clock.defer(() => this.#guard(changed)));
  }

  get #supportedVersion(): number {
    return this.#options.machine.versions?.known ?? 1;
  }

  #transportHandlers(): TransportHandlers {
    const { self: member, clock, log, address, resolved, isVolatile } = this.#options;
    const { priority, heartbeatMs } = resolved;
    const supportedVersion = this.#supportedVersion;
    return {
      hello: () => {
        const { lifecycle } = log;
        const clusterId = lifecycle.kind === "initialized" ? lifecycle.bootstrap.clusterId : undefined;
        const features = this.#options.features?.offered();
        const counters = this.rollback.counters();
        const fixed = { member, address, priority, heartbeatMs, supportedVersion, isVolatile };
        const { precedence } = this.duplicates;
        return { ...fixed, clusterId, ...counters, features, precedence, wallMs: clock.wallMs() };
      },
      sequence: () => this.#options.log.sequence,
      reached: (peer) => this.#guard(() => this.#reached(peer)),
      challenged: (peer) => this.#guard(() => this.duplicates.met(peer)),
      admit: (peer) => this.#admit(peer),
      connected: (peer, isKnownAddress) => this.#guard(() => this.#connected(peer, isKnownAddress)),
      received: (from, sequence, messages, hello) => this.#received(from, sequence, messages, hello),
      receiving: (from) => this.#accepts(from) && this.#ports.driver()?.push({ kind: "receiving", from }),
      disconnected: (peer) => this.#disconnected(peer),
      lost: (peer, cause) => this.#lost(peer, cause),
      refusedBy: (node, refusal) => this.#guard(() => this.#refusedBy(node, refusal)),
    };
  }

  get greetsItself(): boolean {
    const { state } = this.#ports.standing;
    return (
      state.kind === "bootstrapping" &&
      state.step === "unreached" &&
      this.#options.configuredPeers.length === 1
    );
  }

  #greetingTargets(): readonly PeerTarget[] {
    const state = this.#ports.driver()?.state;
    if (state !== undefined) {
      return state.role === "follower" && state.leader !== undefined ? [] : this.registry.targets();
    }
    return this.greetsItself
      ? [{ nodeId: nodeIdOf(this.#options.self), addresses: [this.#options.address] }]
      : [];
  }

  #reached(peer: PeerHello): void {
    this.duplicates.met(peer);
    if (peer.clusterId !== undefined) this.#contactedBy(peer);
    else this.#ports.standing.observe({ kind: "reached" });
  }

  #admit(peer: PeerHello): Refusal | undefined {
    this.registry.recordIncarnation(peer);
    const refusal = this.registry.validate(peer);
    if (refusal !== undefined && this.#precedesJoin(refusal)) return refusal;
    if (refusal !== undefined) {
      if (refusal.code === "OTHER_CLUSTER") this.#ports.warnings.metOtherCluster(refusal);
      this.#options.logger.warn(
        { peer: peer.member, code: refusal.code },
        `Refused a peer: ${refusal.reason}`,
      );
      if (refusal.code === "ROLLED_BACK") this.rollback.refused(peer.member);
      return refusal;
    }
    this.registry.recordHello(peer);
    if (peer.wallMs !== undefined) this.#clockOffsetsMs.set(peer, peer.wallMs - this.#options.clock.bootMs());
    if (this.#options.features !== undefined) this.#ports.leadership.peersChanged();
    if (peer.clusterId !== undefined) this.#contactedBy(peer);
    if (this.registry.isUnknownPeer(peer.member)) this.#retarget();
    return undefined;
  }

  /** Returns true for a refusal that needs no warning, because the refused node is about to join. */
  #precedesJoin({ code }: Refusal): boolean {
    const { membership } = this.#options;
    const joinsByItself = membership?.autopilot !== undefined || membership?.seeds !== undefined;
    return joinsByItself && (code === "NOT_MEMBER" || code === "OTHER_INCARNATION");
  }

  #contactedBy({ member, address }: PeerHello): void {
    this.#ports.standing.observe({ kind: "contacted", by: { nodeId: nodeIdOf(member), address } });
  }

  #retarget(): void {
    if (this.#ports.driver() !== undefined) this.#options.transport.setPeers(this.registry.targets());
  }

  /**
   * Called when all peers have stopped reporting that this data directory was rolled back to an older copy. Reconnects
   * to all peers, because the open connections still identify this node by its old boot count and write sequence.
   */
  #resumed(): void {
    const { logger, transport } = this.#options;
    logger.info(
      { member: this.#options.self },
      "Peers no longer report this data directory as an older copy.",
    );
    transport.setPeers([]);
    transport.setPeers(this.registry.targets());
  }

  #connected(peer: PeerHello, isKnownAddress: boolean): void {
    this.rollback.connected(peer, isKnownAddress);
    this.registry.connected(peer);
    this.#ports.warnings.forgetRefusal(nodeIdOf(peer.member));
    this.bootstrapper.connected(peer.member, peer.clusterId);
    this.#ports.leadership.peersChanged();
    this.#ports.emit({ kind: "peerConnected", peer: nodeIdOf(peer.member) });
  }

  #disconnected(peer: MemberId): void {
    this.registry.disconnected(peer);
    this.bootstrapper.disconnected(peer);
  }

  #lost(peer: MemberId, cause: CloseCause): void {
    if (this.registry.lost(peer)) this.#retarget();
    if (cause === "remote") this.#ports.driver()?.push({ kind: "peerLost", peer });
    this.#ports.emit({ kind: "peerLost", peer: nodeIdOf(peer), reason: cause });
  }

  #accepts(from: MemberId): boolean {
    const isRefused = this.registry.isOfOtherCluster(from) || this.registry.isOutdated(from);
    return !isRefused && !this.#isStopped && this.rollback.suspension === undefined;
  }

  #received(from: MemberId, sequence: number, messages: readonly PeerMessage[], hello: PeerHello): void {
    this.registry.restoreHello(hello);
    if (!this.#accepts(from)) return;
    this.rollback.received(from, hello.runId, sequence);
    this.#greeter.heardFrom(from);
    const driver = this.#ports.driver();
    for (const message of messages) {
      if (message.kind === "timeoutNow" && this.#options.machine.stallReason?.() !== undefined) continue;
      if (isBootstrapMessage(message)) this.bootstrapper.received(from, message);
      else if (message.kind === "diskReport") this.#ports.disk.received(from, message);
      else if (driver !== undefined) {
        this.bootstrapper.markInitialized(from);
        if (this.registry.recordMessage(from)) this.#retarget();
        driver.push({ kind: "received", from, message });
      }
    }
  }

  #refusedBy(node: NodeId, refusal: Refusal): void {
    if (refusal.code === "STARTING" || refusal.code === "CLOSING") return;
    const isNew = this.#options.log.lifecycle.kind === "uninitialized";
    // A member's address may lead to another node for a while, for example until a cached DNS record expires.
    if (isNew ? this.#precedesJoin(refusal) : refusal.code === "WRONG_NODE") return;
    if (refusal.code === "OTHER_CLUSTER") {
      this.#ports.warnings.metOtherCluster(refusal);
      return;
    }
    const change = this.#options.membership === undefined ? manualJoins[refusal.code] : undefined;
    this.#ports.warnings.refusedBy({ code: "REFUSED_BY_PEER", peer: node, reason: refusal.reason, change });
    if (refusal.code === "ROLLED_BACK") this.rollback.reportedBy(node, refusal.reason);
  }

  /** If `fn` throws, stops the node instead of the process. */
  #guard(fn: () => unknown): void {
    callGuarded(fn, this.#ports.failed);
  }
}
