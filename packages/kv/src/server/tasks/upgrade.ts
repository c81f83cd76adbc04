/**
 * Raises the cluster version. Earlier releases can then no longer read the data, so the leader does this only if an
 * operator asks for it, or if a client sends a command that needs it.
 *
 * Every member must be connected, and must have reported the version in its hello. A member that is down may be in the
 * middle of a rollback. The leader then stops accepting older peers and proposes `raiseVersion`, which has no effect if
 * it is appended in a later term. Commands of the version are accepted once that entry is applied.
 */

import { type Logger, QuorateError, release } from "@quorate/base";
import { type CommandResult, encodeProposal } from "@quorate/protocol";
import { membersOf, nodeIdOf, type RaftNode } from "@quorate/raft";
import { notLeader } from "../errors.ts";
import type { MachineHost } from "../stateMachine.ts";

export interface UpgradePorts {
  readonly node: Pick<RaftNode<CommandResult>, "member" | "propose" | "status">;
  readonly host: Pick<MachineHost, "store" | "requireVersion">;
  readonly logger: Logger;
}

export class ClusterUpgrade {
  readonly #ports: UpgradePorts;
  /** The Raft term in which this node leads and has applied all earlier entries. */
  #leaderTerm: number | undefined;
  #isProposing = false;

  constructor(ports: UpgradePorts) {
    this.#ports = ports;
  }

  leadershipGained(leaderTerm: number): void {
    this.#leaderTerm = leaderTerm;
  }

  leadershipLost(): void {
    this.#leaderTerm = undefined;
    // Accept older peers again. If a pending `raiseVersion` still commits, this node rejects older peers once it has
    // applied that entry.
    this.#ports.host.requireVersion(1);
  }

  /** Like `enable`, for the newest version that a member supports. */
  enableNewest(): QuorateError | undefined {
    if (this.#leaderTerm === undefined) return notLeader();
    return this.enable(Math.max(...this.#members().map(({ supported }) => supported)));
  }

  /**
   * Returns undefined if the cluster has reached `version`. Otherwise starts to raise the version, and returns an error
   * that makes the client try again. Returns `UPGRADE_PENDING` if a member prevents that.
   */
  enable(version: number): QuorateError | undefined {
    const { store } = this.#ports.host;
    if (version <= store.version) return undefined;
    if (this.#leaderTerm === undefined) return notLeader();
    const obstacles = this.#members().flatMap(({ name, supported, isConnected }) => {
      if (!isConnected) return `${name} is not connected`;
      return supported < version ? `${name} supports only version ${supported}` : [];
    });
    if (obstacles.length > 0) {
      const message =
        `Cannot raise the cluster version from ${store.version} to ${version}, because ${obstacles.join(", and ")}. ` +
        "Upgrade, start or remove these members, and try again.";
      return new QuorateError("UPGRADE_PENDING", message, { retryable: true });
    }
    if (!this.#isProposing) void this.#propose(this.#leaderTerm, version);
    return new QuorateError("OVERLOADED", `The cluster version is being raised to ${version}.`, {
      retryable: true,
    });
  }

  #members() {
    const { node, host } = this.#ports;
    const { configuration, peers } = node.status();
    const own = { supportedVersion: host.store.supportedVersion, connected: true };
    return (configuration === undefined ? [] : membersOf(configuration)).map(({ id }) => {
      const peer = id === node.member ? own : peers.find(({ member }) => member === id);
      return {
        name: nodeIdOf(id),
        supported: peer?.supportedVersion ?? 1,
        isConnected: peer?.connected === true,
      };
    });
  }

  async #propose(leaderTerm: number, version: number): Promise<void> {
    const { node, host, logger } = this.#ports;
    const command = { kind: "raiseVersion", leaderTerm, version, release } as const;
    host.requireVersion(version);
    this.#isProposing = true;
    try {
      await node.propose(encodeProposal({ origin: { kind: "anonymous" }, command }));
      if (host.store.version >= version)
        logger.warn(
          { version },
          "The cluster version was raised. Releases without it can no longer run a member.",
        );
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      logger.debug({ version, code: error.code }, "The cluster version could not be raised yet.");
      if (error.outcome === "none") host.requireVersion(1);
    }
    this.#isProposing = false;
  }
}
