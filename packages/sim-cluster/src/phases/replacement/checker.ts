/**
 * Checks what surviving clients observe while their cluster is replaced.
 *
 * The successive clusters are called generations. Every write has a unique key and every `acquire` call has a unique
 * holder name, so the applied entries show which generation executed each request. The checker does not rely on the
 * cluster ids that the clients keep.
 */
import type { Lease } from "@quorate/client";
import { getPair, type StoreState } from "@quorate/kv/machine";
import { decodeProposal } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import type { History } from "../../invariants/history.ts";

export const contendedLease = "survivors";
export const survivorTtlMs = 3_000;

/** One cluster in a series of replacements. */
export interface Generation {
  readonly number: number;
  /** True if the cluster waits for the leases of earlier clusters to expire before it grants a lease. */
  readonly hasGracePeriod: boolean;
  /**
   * True if the cluster's lease terms (fencing tokens) must exceed the lease terms of all earlier clusters. It is false
   * only for an empty cluster that starts without a minimum revision.
   */
  readonly keepsTermOrder: boolean;
  /** The virtual time at which the cluster's last node stopped. */
  destroyedMs: number;
}

interface Write {
  readonly generation: Generation;
  readonly revision: number;
}

export class ReplacementChecker {
  readonly #history: History;
  readonly #writes = new Map<string, Write>();
  readonly #failed = new Set<string>();
  /** Maps the key of each fenced write to the generation that granted the lease used as the fence. */
  readonly #fences = new Map<string, Generation | undefined>();
  /** The generation of each grant, by holder name and lease term. */
  readonly #grants = new Map<string, Generation>();
  readonly #held = new Map<Lease, Generation>();
  /** The highest lease term, by generation number. */
  readonly #terms: number[] = [];

  constructor(history: History) {
    this.#history = history;
  }

  /** Called after any node of `generation` has applied `entry`. */
  applied(generation: Generation, entry: Entry, store: StoreState): void {
    const grant = store.leases.get(contendedLease)?.grants[0];
    if (grant !== undefined) this.#granted(generation, grant.holder, grant.term);
    const decoded = entry.kind === "command" ? decodeProposal(entry.data) : undefined;
    if (decoded?.kind !== "proposal" || decoded.proposal.command.kind !== "put") return;
    const { key } = decoded.proposal.command;
    const revision = getPair(store, key)?.modRevision;
    if (revision === undefined) return;
    const first = this.#writes.get(key) ?? { generation, revision };
    this.#writes.set(key, first);
    if (first.generation !== generation || first.revision !== revision) {
      this.#history.fail("exactly once", `cluster ${generation.number} executed the write to ${key} again`);
    }
    if ((this.#fences.get(key) ?? generation) !== generation) {
      this.#history.fail(
        "fencing",
        `cluster ${generation.number} accepted a write to ${key} that was fenced by another cluster's lease`,
      );
    }
    if (this.#failed.has(key)) this.failed(key);
  }

  #granted(generation: Generation, holder: string, term: number): void {
    const { number, keepsTermOrder } = generation;
    this.#grants.set(`${holder} ${term}`, generation);
    this.#terms[number] = Math.max(term, this.#terms[number] ?? 0);
    if (keepsTermOrder && this.#terms.some((highest, at) => at < number && highest >= term)) {
      this.#history.fail(
        "lease terms rise",
        `cluster ${number} granted lease term ${term}, but an earlier cluster granted an equal or higher term`,
      );
    }
  }

  acknowledged(key: string, revision: number): void {
    if (this.#writes.get(key)?.revision === revision) return;
    this.#history.fail(
      "durability",
      `no cluster stored the acknowledged write to ${key} at revision ${revision}`,
    );
  }

  /** Records that a write failed with the outcome `none`. */
  failed(key: string): void {
    this.#failed.add(key);
    if (this.#writes.has(key)) this.#history.fail("exactly once", `the failed write to ${key} took effect`);
  }

  /** Records that the write to `key` is fenced by `lease`. */
  fenced(key: string, holder: string, lease: Lease): void {
    this.#fences.set(key, this.#grants.get(`${holder} ${lease.term}`));
  }

  /** Checks that two consecutive events of one watch come from one cluster. */
  watched(previousKey: string, key: string): void {
    if (this.#writes.get(previousKey)?.generation === this.#writes.get(key)?.generation) return;
    this.#history.fail(
      "complete watches",
      `a watch moved to another cluster between ${previousKey} and ${key}`,
    );
  }

  /** Returns the generation that executed the write to `key`. */
  generationOf(key: string): Generation | undefined {
    return this.#writes.get(key)?.generation;
  }

  /** Records that a client holds `lease`, and returns the generation that granted it. */
  acquired(holder: string, lease: Lease): Generation | undefined {
    const generation = this.#grants.get(`${holder} ${lease.term}`);
    if (generation !== undefined) this.#held.set(lease, generation);
    else this.#history.fail("lease exclusion", `no cluster granted lease term ${lease.term} to ${holder}`);
    return generation;
  }

  /** Called after each event. */
  checkLeases(): void {
    const { nowMs } = this.#history.scheduler;
    for (const lease of this.#held.keys()) if (lease.remainingMs() === 0) this.#held.delete(lease);
    for (const [lease, generation] of this.#held) {
      if (nowMs + lease.remainingMs() > generation.destroyedMs + survivorTtlMs) {
        this.#history.fail(
          "lease deadline",
          `the lease with term ${lease.term} was renewed after its cluster was destroyed`,
        );
      }
      for (const [other, { number }] of this.#held) {
        const isExcluded =
          number === generation.number || (number < generation.number && generation.hasGracePeriod);
        if (other !== lease && isExcluded) {
          this.#history.fail("lease exclusion", `lease terms ${other.term} and ${lease.term} are both valid`);
        }
      }
    }
  }
}
