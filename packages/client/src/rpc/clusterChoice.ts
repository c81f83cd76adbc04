/** Tracks which cluster a client uses, and decides which clusters may replace that cluster. */

import { isSameLineage, QuorateError } from "@quorate/base";

/**
 * Whether the client may switch to another cluster. An `outdated` cluster lacks writes that the client has seen, and
 * would grant lower fencing tokens.
 */
type Verdict = "eligible" | "outdated" | "unrelated";

const maxReplacedClusters = 16;

export class ClusterChoice {
  readonly #followsUnrelated: boolean;
  #id: string | undefined;
  /** The highest revision that the client has seen in the current cluster. */
  #revision = 0;
  /** For each cluster that the client used previously, the revision that its replacement had at the switch. */
  readonly #replacedAtRevision: Map<string, number> = new Map();

  constructor(id: string | undefined, followsUnrelated: boolean) {
    this.#id = id;
    this.#followsUnrelated = followsUnrelated;
  }

  /** Undefined until the client has a cluster. */
  get id(): string | undefined {
    return this.#id;
  }

  /** Records a revision of a cluster. If the client has no cluster yet, it uses this one from now on. */
  record(clusterId: string, revision: number): void {
    this.#id ??= clusterId;
    if (revision > this.#revision && clusterId === this.#id) this.#revision = revision;
  }

  /**
   * A restore starts above the revisions of all earlier clusters. Within a lineage, the higher revision therefore
   * identifies the successor, even if both clusters were restored from the same backup.
   */
  judge(clusterId: string, revision: number): Verdict {
    if (isSameLineage(clusterId, this.#id ?? "")) return revision > this.#revision ? "eligible" : "outdated";
    if (!this.#followsUnrelated) return "unrelated";
    return revision < (this.#replacedAtRevision.get(clusterId) ?? 0) ? "outdated" : "eligible";
  }

  switchTo(clusterId: string, revision: number): void {
    if (this.#id !== undefined) this.#replacedAtRevision.set(this.#id, revision);
    for (const oldest of [...this.#replacedAtRevision.keys()].slice(0, -maxReplacedClusters)) {
      this.#replacedAtRevision.delete(oldest);
    }
    this.#id = clusterId;
    this.#revision = revision;
  }

  /** Describes a node of another cluster, for error messages. */
  describe(clusterId: string, revision: number): string {
    if (this.#id === undefined) return `belongs to cluster ${clusterId}, unlike the nodes at the endpoints`;
    const verdict = this.judge(clusterId, revision);
    return `belongs to ${verdict === "eligible" ? "" : `the ${verdict} `}cluster ${clusterId}, not to ${this.#id}`;
  }

  wrongCluster(clusterId: string): QuorateError {
    return new QuorateError(
      "WRONG_CLUSTER",
      `This client uses cluster ${this.#id}, but its endpoints now belong to the unrelated cluster ${clusterId}. ` +
        "Restart the original nodes with their data, or restore a backup. To use the other cluster instead, create a " +
        "new client or set followUnrelatedCluster.",
    );
  }
}
