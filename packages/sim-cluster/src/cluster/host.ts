import type { AnyMachineDefinition } from "@quorate/client";
import type { ResolvedClientOptions } from "@quorate/client/internal";
import type { AssembledNode, AutopilotOptions } from "@quorate/node/internal";
import type { LogStore, MemberId, NodeId, RaftNode, RaftOptions, TransportHandlers } from "@quorate/raft";
import { SimulatedDirectory } from "../environment/disk/directory.ts";
import { MachineStorage } from "../environment/disk/machineStorage.ts";
import { type DiskPorts, type DiskProfile, healthyDisk } from "../environment/disk/stores.ts";
import { addressOf } from "../environment/network/network.ts";
import type { SimulatedProcess } from "../environment/process.ts";
import type { DeterministicRandom } from "../environment/random.ts";
import type { Damage, MemberHistory } from "../invariants/history.ts";
import type { Listed, ListMachine } from "./listMachine.ts";

export interface RunningNode {
  readonly closed: Promise<void>;
  readonly raft: RaftNode<unknown>;
  /** Returns a digest of the state machine. */
  digest(): string;
  close(options?: { readonly leave: boolean }): Promise<void>;
  /** The Raft node and its list machine. Only `raftNodeFactory` sets this field. */
  readonly list?: { readonly raft: RaftNode<Listed>; readonly machine: ListMachine };
  /** The instance of the custom state machine. Only the node factory of `checkSafety` sets this field. */
  readonly instance?: { readonly appliedIndex: number };
  /** The key-value node. Only `storeNodeFactory` sets this field. */
  readonly store?: AssembledNode;
}

/** How an uninitialized node joins the cluster. */
export interface JoinPlan {
  readonly votes: boolean;
  /** The id of the node that the joining node replaces, if any. */
  readonly replaces: string | undefined;
}

interface PastFrame {
  readonly to: MemberId;
  readonly frame: Parameters<TransportHandlers["received"]>;
}

/** Returns the names of the first `count` nodes: n1, n2, … */
export function nodeNames(count: number): readonly NodeId[] {
  return Array.from({ length: count }, (_, at) => `n${at + 1}` as NodeId);
}

export class SimulatedHost {
  readonly name: NodeId;
  readonly address: string;
  /** The directory in use. It is the host's own directory, except during a `foreignDisk` fault. */
  directory: SimulatedDirectory;
  readonly machineStorage: MachineStorage = new MachineStorage();
  readonly diskProfile: DiskProfile = healthyDisk(0.5);
  /** The clock rate of the host's processes, relative to true time. */
  clockRate = 1;
  /** The rate to which the clock returns after a fault. */
  normalClockRate = 1;
  /** Overrides the timeouts of the simulation's profile. A change takes effect when the node next starts. */
  timeouts: RaftOptions = {};
  /** A crash to inject into the next process. */
  crashOnNextStart: { readonly calls: number; readonly inject: () => void } | undefined;
  /** The current or most recent process. */
  process: SimulatedProcess | undefined;
  /** The running node, or undefined until it has started. */
  running: RunningNode | undefined;
  /** The history of the member on this host. Set when its log is first opened. */
  member: MemberHistory | undefined;
  starts = 0;
  damage: Damage = "none";
  /** The reason for the last exit that the node initiated. */
  stopReason: string | undefined;
  isCopyStarted = false;
  /** True for a host that stays down, with an empty directory, until a membership change adds it. */
  isSpare: boolean;
  /**
   * How the node joins if its directory is uninitialized. If `joins` is undefined, the node bootstraps a cluster with
   * its peers.
   */
  joins: JoinPlan | undefined;
  /** Set while the node stops. `restarts` is true if the node must start again after it has stopped. */
  stopping: { restarts: boolean } | undefined;
  /** If set, the host's key-value node runs autopilot with these peers. Takes effect when the node next starts. */
  autopilot:
    | { readonly peers: Readonly<Record<string, string>>; readonly options: AutopilotOptions }
    | undefined;
  /** The `bootstrap` option of the host's key-value node. Takes effect when the node next starts. */
  mayBootstrap = true;
  /** The application-defined machines of the host's key-value node. Takes effect when the node next starts. */
  machines: readonly AnyMachineDefinition[] = [];
  /** The options of the embedded client. Takes effect when the node next starts. */
  clientOptions: Omit<ResolvedClientOptions, "endpoints"> = {
    requestTimeoutMs: 2_000,
    sessionTtlMs: 5_000,
    session: true,
  };
  /** The application that embeds the node. If it closes the node, the process exits when it is idle. */
  application:
    | { start(process: SimulatedProcess): void; idle(process: SimulatedProcess): Promise<void> }
    | undefined;
  /** Overrides the newest cluster version that the node supports. Takes effect when the node next starts. */
  supportedVersion: number | undefined;
  /** Opens storage that the node uses instead of `directory`. Disk faults do not affect it. */
  mount: (() => DiskPorts) | undefined;
  /** The number of times that the node has archived its data in order to rejoin. */
  archives = 0;
  /** The log of the current process. Set once the log is open. */
  log: LogStore | undefined;
  /** Frames that earlier processes received. See `withLateFrames`. */
  readonly pastFrames: PastFrame[] = [];
  readonly #ownDirectory: SimulatedDirectory;

  constructor(name: NodeId, random: DeterministicRandom, isSpare: boolean) {
    this.name = name;
    this.isSpare = isSpare;
    this.address = addressOf(name);
    this.#ownDirectory = new SimulatedDirectory(random);
    this.directory = this.#ownDirectory;
  }

  /** True if the host has a copy of another node's directory. */
  get isForeign(): boolean {
    return this.directory !== this.#ownDirectory;
  }

  setClockRate(rate: number): void {
    this.clockRate = rate;
    if (this.isUp) this.process?.clock.setRate(rate);
  }

  restoreOwnDirectory(): void {
    this.directory = this.#ownDirectory;
  }

  /** True if the process is running or paused. */
  get isUp(): boolean {
    return this.process?.isAlive === true;
  }

  /** True if the process is running and waiting to become a member. */
  get isJoining(): boolean {
    if (!this.isUp || this.member?.clusterId !== undefined) return false;
    return this.autopilot === undefined ? this.joins !== undefined : !this.isPlainClient;
  }

  /** True if the node runs as a plain client, because autopilot does not need it as a member. */
  get isPlainClient(): boolean {
    return this.member?.isInitialized === false && this.running?.raft.status().standing === "client";
  }

  /** The bootstrap coordinator that this node has promised to follow. Set only until the node is initialized. */
  get promisedTo(): MemberId | undefined {
    return this.log?.lifecycle.kind === "uninitialized" ? this.log.lifecycle.promisedTo : undefined;
  }

  /**
   * True if the node runs only one step of client work per turn of its event loop. This simulates overload, which
   * cannot occur by itself because simulated work takes no time.
   */
  get isOverloaded(): boolean {
    return this.starts % 2 === 0;
  }

  get isPaused(): boolean {
    return this.process?.isPaused === true;
  }
}
