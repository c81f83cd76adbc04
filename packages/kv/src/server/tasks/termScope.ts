/** What the tasks of a leader share. Each task is created for one Raft term, and ends with that term's scope. */

import { AbortScope, type Logger, QuorateError } from "@quorate/base";
import { type Command, type CommandResult, encodeProposal } from "@quorate/protocol";
import type { RaftNode, ReadPoint } from "@quorate/raft";
import type { ProposalOutcome } from "./sessionTracker.ts";

/** Ends when this node no longer leads in the Raft term `leaderTerm`. */
export class TermScope extends AbortScope {
  readonly leaderTerm: number;

  constructor(leaderTerm: number) {
    super();
    this.leaderTerm = leaderTerm;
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
