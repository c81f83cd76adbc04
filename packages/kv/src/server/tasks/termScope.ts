/** What the tasks of a leader share. Each task is created for one Raft term, and ends with that term's scope. */

import { AbortScope, type Cancel, type Clock, type Logger, QuorateError } from "@quorate/base";
import { type Command, type CommandResult, encodeProposal } from "@quorate/protocol";
import type { RaftNode, ReadPoint } from "@quorate/raft";
import type { ProposalOutcome } from "./sessionTracker.ts";

/** Ends when this node no longer leads in the Raft term `leaderTerm`. */
export class TermScope extends AbortScope {
  readonly leaderTerm: number;
  readonly #clock: Pick<Clock, "after">;

  constructor(leaderTerm: number, clock: Pick<Clock, "after">) {
    super();
    this.leaderTerm = leaderTerm;
    this.#clock = clock;
  }

  /** Like `Clock.after`, but the timer is cancelled when the term ends. */
  after(delayMs: number, fn: () => void): Cancel {
    const cancel = this.#clock.after(delayMs, () => {
      unlink();
      fn();
    });
    const unlink = this.onEnd(cancel);
    return () => {
      unlink();
      cancel();
    };
  }
}

interface Ports<Method extends keyof RaftNode<CommandResult>> {
  readonly node: Pick<RaftNode<CommandResult>, Method>;
  readonly logger: Logger;
}

/** Proposes a command of the leader itself. For `timeMs`, see `Proposal.timeMs`. */
export async function proposeOwn(
  { node, logger }: Ports<"propose">,
  command: Command,
  timeMs?: number,
): Promise<ProposalOutcome> {
  const time = timeMs === undefined ? {} : { timeMs };
  try {
    await node.propose(encodeProposal({ origin: { kind: "anonymous" }, command, ...time }));
    return "applied";
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    logger.debug({ kind: command.kind, err: error }, "A command of the leader failed.");
    return error.outcome;
  }
}

/** Resolves to undefined if the quorum check failed. */
export async function tryReadIndex({ node, logger }: Ports<"readIndex">): Promise<ReadPoint | undefined> {
  try {
    return await node.readIndex();
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    logger.debug({ err: error }, "Could not confirm leadership.");
    return undefined;
  }
}
