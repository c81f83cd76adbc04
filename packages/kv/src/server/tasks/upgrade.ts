/**
 * Raises the cluster version. Earlier releases can then no longer read the data, so the leader does this only if an
 * operator asks for it, or if a client sends a command that needs it. For a new cluster, see `LeaderTerm`.
 *
 * Every member must be connected, and must have reported the version in its hello. A member that is down may be in the
 * middle of a rollback. The leader then stops accepting older peers and proposes `raiseVersion`, which has no effect if
 * it is appended in a later term. Commands of the version are accepted once that entry is applied.
 */

import { type Logger, QuorateError, release } from "@quorate/base";
import type { Command, CommandResult } from "@quorate/protocol";
import { membersOf, nodeIdOf, type RaftNode } from "@quorate/raft";
import type { MachineHost } from "../stateMachine.ts";
import { proposeOwn, type TermScope } from "./termScope.ts";

export interface UpgradePorts {
  readonly node: Pick<RaftNode<CommandResult>, "member" | "propose" | "status">;
  readonly host: Pick<MachineHost, "store" | "requireVersion">;
  readonly logger: Logger;
}

export function raiseTo(version: number, { leaderTerm }: TermScope): Command {
  return { kind: "raiseVersion", leaderTerm, version, release };
}

export class ClusterUpgrade {
  readonly #ports: UpgradePorts;
  readonly #scope: TermScope;
  #isProposing = false;

  constructor(ports: UpgradePorts, scope: TermScope) {
    this.#ports = ports;
    this.#scope = scope;
    // Accept older peers again. If a pending `raiseVersion` still commits, this node rejects older peers once it has
    // applied that entry.
    scope.onEnd(() => ports.host.requireVersion(1));
  }

  /** Like `enable`, for the newest version that a member supports. */
  enableNewest(): QuorateError | undefined {
    return this.enable(Math.max(...this.#members().map(({ supported }) => supported)));
  }

  /**
   * Returns undefined if the cluster has reached `version`. Otherwise starts to raise the version, and returns an error
   * that makes the client try again. Returns `UPGRADE_PENDING` if a member prevents that.
   */
  enable(version: number): QuorateError | undefined {
    const { store } = this.#ports.host;
    if (version <= store.version) return undefined;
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
    if (!this.#isProposing) void this.#propose(version);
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

  async #propose(version: number): Promise<void> {
    const { host, logger } = this.#ports;
    host.requireVersion(version);
    this.#isProposing = true;
    const outcome = await proposeOwn(this.#ports, raiseTo(version, this.#scope));
    // After the end of this term, the requirement may be that of a later term.
    if (outcome === "none" && !this.#scope.ended) host.requireVersion(1);
    if (outcome === "applied" && host.store.version >= version) {
      logger.warn(
        { version },
        "The cluster version was raised. Releases without it can no longer run a member.",
      );
    }
    this.#isProposing = false;
  }
}
