import type { Role, RoleChange } from "../core/contract.ts";
import type { Logger } from "../ports/index.ts";

export class RoleLogger {
  readonly #logger: Logger;
  /** The term of the last role change. */
  #term: number | undefined;
  /**
   * Roles logged in this term since the node lost its leader. An isolated or removed node starts a pre-vote
   * after every election timeout, so repeats are logged at `debug` level to avoid filling the disk.
   */
  readonly #logged = new Set<Role>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  changed({ role, term, leader }: RoleChange): void {
    if (leader !== undefined || term !== this.#term) this.#logged.clear();
    this.#term = term;
    const level = this.#logged.has(role) ? "debug" : "info";
    if (leader === undefined) this.#logged.add(role);
    this.#logger[level]({ role, term, leader }, "The role changed.");
  }
}
