/**
 * Prevents a node from voting if its data directory was rolled back (replaced with an older copy). A false report of a
 * rollback cannot permanently disable a healthy node.
 *
 * Any holder of the peer secret can send a hello in another member's name. This node therefore records a peer's
 * watermark (its highest boot count and write sequence) only after it has dialled the peer itself. The run id in the
 * peer's messages must also match the run id on the dialled connection. A run lasts from one start of a node to the
 * next. Recording the watermark only after the dial does not miss any vote or acknowledgement. The reason is that a
 * request and its response need a connection in each direction, so this node has dialled the peer by the time such an
 * exchange completes.
 *
 * A node cannot verify a report that it was rolled back, and the reporter may be the only member that knows about the
 * rollback. The node therefore stores the report and suspends itself: it exchanges no messages until the reporter
 * accepts its hello. During the suspension, every hello from the node repeats the boot count and write sequence that
 * the reporter refused. Otherwise, restarts would raise these counters above the reporter's watermark, and the reporter
 * would accept the rolled-back node.
 */

import { QuorateError } from "@quorate/base";
import { type MemberId, maxVoters, type NodeId, nodeIdOf } from "../../core/index.ts";
import type { LogStore, PeerHello, PeerWatermark, RollbackReport } from "../../ports/index.ts";
import type { PeerRegistry } from "./registry.ts";

interface GuardPorts {
  readonly log: LogStore;
  readonly runId: string;
  readonly peers: Pick<PeerRegistry, "isMember" | "isListed">;
  /** Called when the last report has been withdrawn. */
  resumed(): void;
  failed(error: unknown): void;
}

export class RollbackGuard {
  readonly #ports: GuardPorts;
  readonly #atStart: PeerWatermark;
  /** The last hello of each peer that has accepted a connection from this node since this node started. */
  readonly #dialled = new Map<NodeId, PeerHello>();
  /** The peers that currently refuse this node's connections because of a rollback. */
  readonly #refusing = new Set<NodeId>();
  readonly #persistedSequences = new Map<MemberId, number>();
  /** The current rollback report. While it is being written, the log store still has the previous report. */
  #report: RollbackReport | undefined;

  constructor(ports: GuardPorts) {
    const { log, runId } = ports;
    this.#ports = ports;
    this.#atStart = { runId, bootCount: log.bootCount, sequence: log.sequence };
    this.#report = log.rollbackReport;
  }

  /** A suspension starts as soon as a report arrives, but ends only when the removal of the report is durable. */
  get suspension(): RollbackReport | undefined {
    return this.#report ?? this.#ports.log.rollbackReport;
  }

  get warning(): string | undefined {
    const reporters = this.suspension?.reporters.join(" and ");
    if (reporters === undefined) return undefined;
    return (
      `This node is suspended, because ${reporters} reported that this node's data directory is an older ` +
      "copy. The node does not vote or replicate until the report is withdrawn."
    );
  }

  /** Returns the counters for this node's hello. */
  counters(): PeerWatermark {
    return this.suspension?.run ?? { ...this.#atStart, sequence: this.#ports.log.sequence };
  }

  /**
   * Handles a new outgoing connection. An address that is known only from a hello may be forged. For such an address,
   * the peer's counters are not stored until the peer sends a message.
   */
  connected(peer: PeerHello, isKnownAddress: boolean): void {
    const { log, peers } = this.#ports;
    const node = nodeIdOf(peer.member);
    this.#dialled.set(node, peer);
    this.#refusing.delete(node);
    if (isKnownAddress) this.#record(peer.member, peer);
    const report = this.#report;
    // If the reporter was wiped, its new incarnation cannot withdraw the report. The new incarnation has no watermarks,
    // so it would accept even a rolled-back node.
    const isReplacement = log.lifecycle.kind === "initialized" && !peers.isMember(peer.member);
    if (!report?.reporters.includes(node) || isReplacement) return;
    const reporters = report.reporters.filter((reporter) => reporter !== node);
    this.#store(reporters.length === 0 ? undefined : { ...report, reporters }, () => {
      if (this.suspension === undefined) this.#ports.resumed();
    });
  }

  received(from: MemberId, runId: string, sequence: number): void {
    const watermark = this.#ports.log.peerWatermarks.get(from);
    if (watermark?.runId === runId) {
      if (sequence > watermark.sequence) this.#record(from, { ...watermark, sequence });
      return;
    }
    const dialled = this.#dialled.get(nodeIdOf(from));
    if (dialled?.member === from && dialled.runId === runId) this.#record(from, { ...dialled, sequence });
  }

  /** Persists the watermark of a refused peer, so that this node still refuses the peer after a restart. */
  refused(peer: MemberId): void {
    const watermark = this.#ports.log.peerWatermarks.get(peer);
    if (watermark === undefined || this.#persistedSequences.get(peer) === watermark.sequence) return;
    this.#persistedSequences.set(peer, watermark.sequence);
    this.#record(peer, watermark, true);
  }

  /**
   * Handles a report that this node was rolled back. If two nodes report the rollback, this node stops in order to
   * alert the operator.
   */
  reportedBy(node: NodeId, reason: string): void {
    // Ignore the report if the reporter has already accepted this node in the current run. Such a report must be false,
    // because a directory cannot be rolled back while its node is running.
    if (this.#dialled.has(node) || this.#refusing.has(node) || !this.#ports.peers.isListed(node)) return;
    this.#refusing.add(node);
    const reporters = [...new Set([...(this.#report?.reporters ?? []), node])].slice(0, maxVoters);
    this.#store({ run: this.suspension?.run ?? this.#atStart, reporters }, () => {
      if (this.#refusing.size < 2) return;
      this.#ports.failed(
        new QuorateError("DATA_LOST", `${[...this.#refusing].join(" and ")} reported: ${reason}`),
      );
    });
  }

  #store(report: RollbackReport | undefined, stored: () => void): void {
    this.#report = report;
    this.#ports.log.setRollbackReport(report).then(stored).catch(this.#ports.failed);
  }

  #record(peer: MemberId, watermark: PeerWatermark, mustPersist = false): void {
    this.#ports.log.recordPeer(peer, watermark, mustPersist).catch(this.#ports.failed);
  }
}
