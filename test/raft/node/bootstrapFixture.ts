/** Runs the bootstrap protocol without a network or disk. */
import { QuorateError, silentLogger } from "@quorate/base";
import {
  type BootstrapMessage,
  type BootstrapRecord,
  type Lifecycle,
  type LogStore,
  type MemberId,
  memberId,
  type NodeId,
} from "@quorate/raft";
import { StandingDriver } from "../../../packages/raft/src/node/joinAndLeave/driver.ts";
import { Bootstrapper } from "../../../packages/raft/src/node/peers/bootstrap.ts";
import { virtualClock } from "../../harness/virtualClock.ts";
import { emptyRestored } from "./restored.ts";

export interface Node {
  readonly member: MemberId;
  readonly log: LogStore & { lifecycle: Lifecycle };
  readonly process: Bootstrapper;
  readonly standing: StandingDriver;
  readonly warnings: string[];
  readonly bootstrapRecords: BootstrapRecord[];
}

export interface QueuedMessage {
  readonly from: MemberId;
  readonly to: MemberId;
  readonly message: BootstrapMessage;
}

function unexpected(): never {
  throw new Error("bootstrap must not use snapshots");
}

export function fakeLog(nodeId: string, incarnation: string): LogStore & { lifecycle: Lifecycle } {
  const log = {
    identity: { nodeId: nodeId as NodeId, incarnation },
    bootCount: 1,
    sequence: 1,
    lifecycle: { kind: "uninitialized", promisedTo: undefined } as Lifecycle,
    peerWatermarks: new Map(),
    promise(coordinator: MemberId): Promise<void> {
      if (log.lifecycle.kind !== "uninitialized") {
        return Promise.reject(new QuorateError("CONFLICT", "Already initialized."));
      }
      log.lifecycle = { kind: "uninitialized", promisedTo: coordinator };
      return Promise.resolve();
    },
    initialize(bootstrap: BootstrapRecord) {
      const restored = emptyRestored(bootstrap.configuration);
      log.lifecycle = { kind: "initialized", bootstrap, restored };
      return Promise.resolve(restored);
    },
    ruleOutBootstrap: () => Promise.resolve(),
    write: () => Promise.resolve(),
    read: () => Promise.resolve([]),
    get snapshots() {
      return unexpected();
    },
    compact: unexpected,
    install: unexpected,
    recordPeer: () => Promise.resolve(),
    rollbackReport: undefined,
    isRestoring: false,
    markDuplicate: () => Promise.resolve(),
    duplicateMessage: () => "",
    setRestoring: () => Promise.resolve(),
    setRollbackReport: () => Promise.resolve(),
    checkpoint: () => Promise.resolve(),
    close: () => Promise.resolve(),
  };
  return log;
}

export class BootstrapFixture {
  readonly clock = virtualClock();
  /** Errors that stopped a node. */
  readonly failures: unknown[] = [];
  readonly nodes = new Map<MemberId, Node>();
  readonly queue: QueuedMessage[] = [];
  #draws = 0;

  /** `joins` is the cluster that the node was added to. `members` lists the members added after bootstrap. */
  add(
    name: string,
    list: readonly string[],
    incarnation = "0000000000000001",
    { joins, members = [] }: { joins?: string; members?: readonly MemberId[] } = {},
  ): Node {
    const member = memberId(name as NodeId, incarnation);
    const log = fakeLog(name, incarnation);
    const warnings: string[] = [];
    const bootstrapRecords: BootstrapRecord[] = [];
    const peers = [...list].sort().map((nodeId) => ({ nodeId: nodeId as NodeId, address: `ws://${nodeId}` }));
    const shared = {
      log,
      self: member,
      clock: this.clock,
      failed: (error: unknown) => void this.failures.push(error),
    };
    const standing = new StandingDriver({
      ...shared,
      joins,
      address: `ws://${name}`,
      configuredPeers: peers,
      electionTimeoutMaxMs: 300,
      logger: silentLogger,
      status: () => ({ member, peers: [], discovered: [] }) as never,
      changed() {},
      coordinateBootstrap: () => process.coordinate(),
      stopDialling() {},
      transferLeadership: () => Promise.resolve(),
    });
    const process: Bootstrapper = new Bootstrapper({
      ...shared,
      peers,
      random: { uint32: () => ++this.#draws },
      standing: () => standing.state,
      isMember: (id) => {
        const { lifecycle } = log;
        const isInitialVoter =
          lifecycle.kind === "initialized" &&
          lifecycle.bootstrap.configuration.voters.some((one) => one.id === id);
        return isInitialVoter || members.includes(id);
      },
      supportedVersionOf: () => 1,
      send: (to, message) => this.queue.push({ from: member, to, message }),
      initialized: (bootstrap) => {
        bootstrapRecords.push(bootstrap);
        standing.observe({ kind: "initialized" });
      },
      rejectedBy: (_, reason) => warnings.push(reason),
    });
    const node = { member, log, process, standing, warnings, bootstrapRecords };
    this.nodes.set(member, node);
    standing.start();
    return node;
  }

  link(from: Node, to: Node): void {
    const { lifecycle } = to.log;
    from.process.connected(
      to.member,
      lifecycle.kind === "initialized" ? lifecycle.bootstrap.clusterId : undefined,
    );
  }

  linkAll(): void {
    for (const a of this.nodes.values()) for (const b of this.nodes.values()) if (a !== b) this.link(a, b);
  }

  /** Advances the clock to the next retry. */
  async repeat(): Promise<void> {
    await this.clock.pass(200);
  }

  async deliver(keep: (queued: QueuedMessage) => boolean = () => true): Promise<void> {
    for (let queued = this.queue.shift(); queued !== undefined; queued = this.queue.shift()) {
      if (keep(queued)) this.nodes.get(queued.to)?.process.received(queued.from, queued.message);
      for (let hop = 0; hop < 5; hop++) await Promise.resolve();
    }
    if (this.failures.length > 0) throw this.failures[0];
  }
}

export function clusterIdOf(node: Node): string | undefined {
  return node.log.lifecycle.kind === "initialized" ? node.log.lifecycle.bootstrap.clusterId : undefined;
}
