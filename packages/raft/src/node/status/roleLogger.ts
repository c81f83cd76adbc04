import type { Logger } from "@quorate/base";
import type { Role, RoleChange } from "../../core/contract.ts";

export class RoleLogger {
  readonly #logger: Logger;
  /** The term of the last role change. */
  #term: number | undefined;
  /**
   * The roles that have been logged since the node lost its leader. The set is also cleared when the term changes. An
   * isolated or removed node starts a pre-vote after every election timeout. A repeated role is therefore logged at
   * `debug` level, to avoid filling the disk.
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
