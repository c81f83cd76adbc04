/**
 * Runs a node from its start to its shutdown. If the node was removed from the cluster but may join again, its
 * `Replica` (the Raft node, state machine and server) is replaced with an empty `Replica`. The listeners and the local
 * client, with its sessions and leases, are not affected.
 */

import { deferred, errorText, QuorateError } from "@quorate/base";
import type { ClientServer, MachineHost } from "@quorate/kv";
import type { CommandResult } from "@quorate/protocol";
import { type NodeStatus, nodeIdOf, type RaftNode } from "@quorate/raft";
import { depart, Joiner, type JoinerOptions, type MembershipPorts } from "./autopilot/joiner.ts";
import type { AlarmScan } from "./jobs/jobAlarms.ts";
import { commitIndexIn, type RemoteMembership, RemovalDetector } from "./removalDetector.ts";

/** The parts of a node that belong to one incarnation. */
export interface Replica {
  readonly raft: RaftNode<CommandResult>;
  readonly host: MachineHost;
  readonly server: ClientServer;
  readonly alarms: AlarmScan;
}

interface LifecyclePorts extends Omit<MembershipPorts, "node"> {
  /** Archives the data of the closed replica and starts an empty replica. Undefined if autopilot is off. */
  readonly renew: ((old: NodeStatus) => Promise<Replica>) | undefined;
  stopClient(reason: string, hasFailed: boolean): Promise<void>;
  closeListeners(): Promise<unknown>;
}

/**
 * How often the node checks whether it has been removed from the cluster, in election timeouts. The interval is shorter
 * with autopilot, because removals are then common.
 */
const removalCheckTimeouts = { manual: 10, autopilot: 4 };

export class NodeLifecycle {
  /** See `NodeControl.closed`. */
  readonly closed: Promise<void>;
  replica: Replica;
  readonly #ports: LifecyclePorts;
  readonly #options: JoinerOptions;
  #stopTasks: () => void = () => {};
  #renewing: Promise<void> | undefined;
  #closing: Promise<void> | undefined;
  #failure: unknown;
  readonly #closed = deferred();

  constructor(ports: LifecyclePorts, options: JoinerOptions, replica: Replica) {
    this.#ports = ports;
    this.#options = options;
    this.replica = replica;
    this.closed = this.#closed.promise;
    // Awaiting `closed` is optional, so a rejection of `closed` must not be reported as unhandled.
    this.closed.catch(() => {});
    this.#startTasks();
  }

  close(reason: string, leave: boolean = false): Promise<void> {
    if (this.#closing !== undefined) return this.#closing;
    this.#closing = this.#end(reason, leave);
    this.#closed.resolve(
      this.#closing.then(async () => {
        await this.replica.raft.closed;
        if (this.#failure !== undefined) throw this.#failure;
      }),
    );
    return this.#closing;
  }

  #startTasks(): void {
    const { clock, logger, renew } = this.#ports;
    const { electionTimeoutMaxMs } = this.#options;
    const { raft: node, server } = this.replica;
    const stopped = new AbortController();
    const removal = new RemovalDetector({
      node,
      clock,
      logger,
      checkIntervalMs: removalCheckTimeouts[renew ? "autopilot" : "manual"] * electionTimeoutMaxMs,
      graceMs: electionTimeoutMaxMs,
      queryMembers: (endpoints, signal) => this.#fetchMembership(endpoints, signal),
      removed: (error) => this.#fail(error),
      rejoin:
        renew &&
        (() => {
          this.#renewing = this.#rejoin(renew).catch((error: unknown) => this.#taskFailed(error));
        }),
    });
    this.#stopTasks = () => {
      removal.stop();
      stopped.abort();
    };
    if (renew !== undefined) {
      new Joiner({ ...this.#ports, node }, this.#options, stopped.signal)
        .run()
        .catch((error: unknown) => this.#taskFailed(error));
    }
    node.closed.then(
      () => void (stopped.signal.aborted || this.close("The node was closed.")),
      (error: unknown) => {
        server.close("this node stopped after an error");
        this.#fail(error);
      },
    );
  }

  async #rejoin(renew: (old: NodeStatus) => Promise<Replica>): Promise<void> {
    const { raft, server } = this.replica;
    const reason = "This node is no longer a member. It is joining again as a new member.";
    const old = raft.status();
    const members = old.peers.map(({ member, address }) => ({ nodeId: nodeIdOf(member), address }));
    this.#ports.logger.warn({ member: raft.member }, reason);
    this.#stopTasks();
    server.close("this node is joining again");
    await raft.close();
    await raft.closed;
    this.replica = await renew(old);
    this.replica.raft.joining({ reason, members: [...members, ...old.discovered] });
    if (this.#closing === undefined) this.#startTasks();
  }

  async #fetchMembership(endpoints: readonly string[], signal: AbortSignal): Promise<RemoteMembership> {
    const client = this.#ports.connect(endpoints, this.replica.raft.status().clusterId);
    try {
      const { nodes } = await client.status({ signal });
      const list = await client.members.list({ signal });
      return { list, commitIndex: commitIndexIn(list, nodes) };
    } finally {
      await client.close();
    }
  }

  #taskFailed(error: unknown): void {
    const code = error instanceof QuorateError ? error.code : undefined;
    this.#ports.logger.error({ code }, `Stopping the node: ${errorText(error)}`);
    this.#fail(error);
  }

  #fail(error: unknown): void {
    this.#failure ??= error;
    void this.close(stoppedMessage(errorText(error)));
  }

  /**
   * The order matters. Leadership and the vote are handed over first, while the node can still redirect its clients.
   * The local client stops next, while the node still serves it. Then the server closes, so that remote clients
   * fail over immediately.
   */
  async #end(reason: string, leave: boolean): Promise<void> {
    this.#stopTasks();
    if (this.#renewing !== undefined) await this.#renewing;
    const { raft, server } = this.replica;
    await raft.retire();
    if (leave || this.#ports.renew !== undefined)
      await depart({ ...this.#ports, node: raft }, this.#options, leave ? "leave" : "handOver");
    await server.drain();
    await this.#ports.stopClient(reason, this.#failure !== undefined);
    server.close("this node is closing");
    // Close the listeners and the data directory at the same time. A replacement process binds the same TCP port as
    // soon as it has locked the directory, so the port must be free by then.
    await Promise.all([raft.close(), this.#ports.closeListeners()]);
  }
}

export function stoppedMessage(reason: string): string {
  return `The embedded node stopped: ${reason}`;
}
