/**
 * Detects from the local log that this node was removed: one committed configuration includes it and a later
 * committed one does not. Absence alone is not enough, because the entry that adds the node may not have
 * arrived yet.
 *
 * The result is only a hint, and callers must confirm it with other members. A node that was offline misses
 * its removal, and a node that was added again may not have that entry yet.
 */
import { isMember } from "../core/quorum.ts";
import type { RaftState } from "../core/state.ts";
import type { ConfigurationAt, Index, MemberId } from "../core/types.ts";
import type { LogStore } from "../ports/index.ts";

export class OwnMembership {
  readonly #self: MemberId;
  readonly #log: Pick<LogStore, "standing">;
  readonly #removed: (index: Index) => void;
  #wasNamed = false;
  #removedAt: Index | undefined;

  /** `removed` is called once for each removal. */
  constructor(self: MemberId, log: Pick<LogStore, "standing">, removed: (index: Index) => void) {
    this.#self = self;
    this.#log = log;
    this.#removed = removed;
  }

  /** Index of the committed configuration that no longer includes this node. */
  get removedAt(): Index | undefined {
    return this.#removedAt;
  }

  /** Call whenever a configuration is appended, truncated or committed. */
  follow({ log, commitIndex }: Pick<RaftState, "log" | "commitIndex">): void {
    const committed = log.configurations.filter(({ index }) => index <= commitIndex);
    const { standing } = this.#log;
    this.#wasNamed ||= standing.kind === "born" && isMember(standing.birth.configuration, this.#self);
    this.#wasNamed ||= committed.some((one) => this.#isNamedBy(one));
    const newest = committed.at(-1);
    if (newest === undefined || !this.#wasNamed) return;
    const isNews = this.#removedAt === undefined;
    this.#removedAt = this.#isNamedBy(newest) ? undefined : newest.index;
    if (isNews && this.#removedAt !== undefined) this.#removed(this.#removedAt);
  }

  #isNamedBy({ configuration }: ConfigurationAt): boolean {
    return isMember(configuration, this.#self);
  }
}

/** Returns the error message for a removed node. `evidence` describes how the removal was detected. */
export function removalSentence(member: MemberId, clusterId: string, of: string): string {
  return (
    `${member} was removed from cluster ${clusterId}: ${of}. It cannot rejoin with this data directory. ` + "To add it again, empty the directory and start it with the address of a member in the seeds option."
  );
}
