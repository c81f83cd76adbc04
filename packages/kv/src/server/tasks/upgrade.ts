/**
 * Raises the state machine version during a rolling upgrade. Runs only on the leader.
 *
 * When a peer connects or the membership changes, the leader checks the version that each member reported in its hello.
 * If all members support a later version, the leader stops accepting older peers and proposes `raiseVersion`. Commands
 * of that version are accepted once the entry is applied.
 *
 * A member with an unknown version blocks the upgrade. `raiseVersion` contains the Raft term in which the leader
 * proposed the command. The command has no effect if it is appended in a later term.
 */

import { type Cancel, type Clock, type Logger, QuorateError } from "@quorate/base";
import { type CommandResult, encodeProposal } from "@quorate/protocol";
import { membersOf, type NodeEvent, nodeIdOf, type RaftNode } from "@quorate/raft";
import type { MachineHost } from "../stateMachine.ts";

export interface UpgradePorts {
  readonly node: Pick<RaftNode<CommandResult>, "member" | "propose" | "status" | "observe">;
  readonly host: Pick<MachineHost, "store" | "machine" | "requireVersion">;
  readonly clock: Clock;
  readonly logger: Logger;
}

const retryMs = 200;

interface MemberVersion {
  readonly name: string;
  readonly version: number | undefined;
}

export class MachineUpgrade {
  readonly #ports: UpgradePorts;
  readonly #stopObserving: () => void;
  /** The Raft term in which this node is the leader, or undefined if it is not the leader. */
  #leaderTerm: number | undefined;
  #isProposing = false;
  #cancelRetry: Cancel | undefined;

  constructor(ports: UpgradePorts) {
    this.#ports = ports;
    this.#stopObserving = ports.node.observe((event) => this.#observed(event));
  }

  leadershipGained(leaderTerm: number): void {
    this.#leaderTerm = leaderTerm;
    this.#check();
  }

  leadershipLost(): void {
    this.#leaderTerm = undefined;
    this.#cancelRetry?.();
    this.#cancelRetry = undefined;
    // Accept older peers again. If a pending `raiseVersion` still commits, this node rejects older peers once it has
    // applied that entry.
    this.#ports.host.requireVersion(1);
  }

  stop(): void {
    this.#stopObserving();
    this.leadershipLost();
  }

  /** A status warning on the leader while some members run an older release. */
  get warning(): string | undefined {
    const { store, machine } = this.#ports.host;
    const { known } = machine.versions;
    if (this.#leaderTerm === undefined || store.version >= known) return undefined;
    const older = this.#memberVersions().filter(({ version }) => version !== undefined && version < known);
    if (older.length === 0) return undefined;
    const names = older.map(({ name, version }) => `${name} (${version})`).join(", ");
    return (
      `Some members support only an older state machine version: ${names}. Commands of version ` +
      `${known} are rejected until these members are upgraded or removed.`
    );
  }

  /** Returns the error for a command whose version the cluster has not reached yet. */
  pending(version: number): QuorateError {
    const { store, machine } = this.#ports.host;
    const outdated = this.#memberVersions().filter((one) => (one.version ?? 0) < version);
    const details = outdated.map(({ name, version: known }) =>
      known === undefined ? `${name} has not reported its version` : `${name} supports version ${known}`,
    );
    const reason =
      version > machine.versions.known
        ? `but this node supports only version ${machine.versions.known}`
        : `which every member must support${details.length === 0 ? "" : `. However, ${details.join(", and ")}`}`;
    return new QuorateError(
      "UPGRADE_PENDING",
      `The command requires ${version === Number.POSITIVE_INFINITY ? "a later version" : `version ${version}`} of the ` +
        `state machine, ${reason}. The cluster is at version ${store.version}. Upgrade or remove the older members ` +
        "and try again.",
      { retryable: true },
    );
  }

  #observed({ kind }: NodeEvent): void {
    if (kind === "peerConnected" || kind === "membershipChanged") this.#check();
  }

  /** Returns the current members and the version that each member reported most recently. */
  #memberVersions(): readonly MemberVersion[] {
    const { node, host } = this.#ports;
    const { configuration, peers } = node.status();
    if (configuration === undefined) return [];
    return membersOf(configuration).map(({ id }) => ({
      name: nodeIdOf(id),
      version:
        id === node.member ? host.machine.versions.known : peers.find(({ member }) => member === id)?.machine,
    }));
  }

  #check(): void {
    const { host } = this.#ports;
    const leaderTerm = this.#leaderTerm;
    const { known } = host.machine.versions;
    if (leaderTerm === undefined || this.#isProposing || host.store.version >= known) return;
    const members = this.#memberVersions();
    const version = Math.min(known, ...members.map((one) => one.version ?? 0));
    if (members.length === 0 || version <= host.store.version) return;
    host.requireVersion(version);
    this.#isProposing = true;
    void this.#propose(leaderTerm, version);
  }

  async #propose(leaderTerm: number, version: number): Promise<void> {
    const { node, host, logger, clock } = this.#ports;
    const command = { kind: "raiseVersion", leaderTerm, version } as const;
    try {
      await node.propose(encodeProposal({ origin: { kind: "anonymous" }, command }));
      logger.info({ version: host.store.version }, "The version of the state machine was raised.");
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      logger.debug(
        { version, code: error.code },
        "The version of the state machine could not be raised yet.",
      );
    }
    this.#isProposing = false;
    if (this.#leaderTerm === undefined || host.store.version >= version) return;
    this.#cancelRetry?.();
    this.#cancelRetry = clock.after(retryMs, () => {
      this.#cancelRetry = undefined;
      this.#check();
    });
  }
}
