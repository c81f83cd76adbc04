/**
 * Detects from the local log that this node was removed: one committed configuration includes the node, and a later
 * committed configuration does not. Absence from a configuration does not prove a removal, because the entry that adds
 * the node may not have arrived yet.
 *
 * The result is only a hint, and callers must confirm it with other members. A node that was offline may never receive
 * the entry that removes it. A node that was removed and then added again may not yet have the entry that adds it.
 */
import { isMember } from "../../core/quorum.ts";
import type { RaftState } from "../../core/state.ts";
import type { ConfigurationAt, Index, MemberId } from "../../core/types.ts";
import type { LogStore } from "../../ports/index.ts";

export class LocalMembership {
  readonly #self: MemberId;
  readonly #log: Pick<LogStore, "lifecycle">;
  #wasMember = false;
  #removedAt: Index | undefined;

  constructor(self: MemberId, log: Pick<LogStore, "lifecycle">) {
    this.#self = self;
    this.#log = log;
  }

  /** False until the log has a committed configuration that includes this node. */
  get wasMember(): boolean {
    return this.#wasMember;
  }

  /** Index of the committed configuration that no longer includes this node. */
  get removedAt(): Index | undefined {
    return this.#removedAt;
  }

  /** Call whenever a configuration is appended, truncated or committed. */
  follow({ log, commitIndex }: Pick<RaftState, "log" | "commitIndex">): void {
    const committed = log.configurations.filter(({ index }) => index <= commitIndex);
    const { lifecycle } = this.#log;
    this.#wasMember ||=
      lifecycle.kind === "initialized" && isMember(lifecycle.bootstrap.configuration, this.#self);
    this.#wasMember ||= committed.some((one) => this.#isMemberOf(one));
    const newest = committed.at(-1);
    if (newest === undefined || !this.#wasMember) return;
    this.#removedAt = this.#isMemberOf(newest) ? undefined : newest.index;
  }

  #isMemberOf({ configuration }: ConfigurationAt): boolean {
    return isMember(configuration, this.#self);
  }
}
