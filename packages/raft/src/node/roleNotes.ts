import type { Role, RoleChange } from "../core/contract.ts";
import type { Logger } from "../ports/index.ts";

export class RoleNotes {
  readonly #logger: Logger;
  /** The term of the last role change. */
  #term: number | undefined;
  /**
   * Roles logged in this term since the node lost its leader. An isolated or removed node starts a pre-vote
   * after every election timeout, so repeats are logged at `debug` level to avoid filling the disk.
   */
  readonly #told = new Set<Role>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  changed({ role, term, leader }: RoleChange): void {
    if (leader !== undefined || term !== this.#term) this.#told.clear();
    this.#term = term;
    const level = this.#told.has(role) ? "debug" : "info";
    if (leader === undefined) this.#told.add(role);
    this.#logger[level]({ role, term, leader }, "The role changed.");
  }
}
