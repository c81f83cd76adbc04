/**
 * Lets the leader report that the cluster cannot lose another voter. The status shows that at once, so that an operator
 * does not stop the next node.
 */

import type { Notice } from "@quorate/base";
import { targetVoters } from "@quorate/kv";
import { warningOf } from "@quorate/protocol";
import { hasQuorum, type LocalStatus, type MemberId, nodeIdOf } from "@quorate/raft";

export interface RiskPorts {
  readonly status: () => LocalStatus;
  /** True if the `peers` or `seeds` option names another node. */
  readonly hasPeers: boolean;
  /** Returns true if the voter does its share for the quorum, as far as the leader can tell. */
  readonly isReady: (status: LocalStatus, voter: MemberId) => boolean;
}

export class QuorumRisk {
  readonly #ports: RiskPorts;

  constructor(ports: RiskPorts) {
    this.#ports = ports;
  }

  get warning(): Notice | undefined {
    const status = this.#ports.status();
    const { configuration } = status;
    if (configuration === undefined) return undefined;
    const voters = configuration.voters.map(({ id }) => id);
    const isReady = (id: MemberId): boolean => this.#ports.isReady(status, id);
    const missing = voters.filter((id) => !isReady(id));
    const target = !this.#ports.hasPeers && isSingleNode(status) ? 1 : targetVoters(status);
    // An operator who chose a target of one or two knows that no voter may fail.
    if (missing.length === 0 && voters.length >= target) return undefined;
    if (voters.every((lost) => hasQuorum(configuration, (id) => id !== lost && isReady(id)))) {
      return undefined;
    }
    return warningOf({
      code: "QUORUM_AT_RISK",
      voters: voters.length,
      target,
      missing: missing.map(nodeIdOf),
      isLeaderCurrent: !status.warnings.some(({ code }) => code === "NOT_CURRENT"),
    });
  }
}

/** The default target is three, but a node that has always been alone is not meant to reach it. */
function isSingleNode({ initialVoters, configuration }: LocalStatus): boolean {
  return initialVoters === 1 && configuration?.voters.length === 1 && !configuration.directives?.targetVoters;
}
