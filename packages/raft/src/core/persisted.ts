import { advanceCommitIndex } from "./commit.ts";
import { completeWrite } from "./disk.ts";
import { countOwnVote } from "./election.ts";
import { scheduleAck } from "./follower.ts";
import { releaseAfter } from "./outbox.ts";
import { finishRecoveryIfCaughtUp, type RaftState } from "./state.ts";
import { armElectionTimer } from "./timers.ts";

export function onPersisted(state: RaftState, sequence: number): void {
  const before = state.disk.durable;
  if (!completeWrite(state.disk, sequence)) return;
  releaseAfter(state, sequence);
  finishRecoveryIfCaughtUp(state);
  const { durable } = state.disk;
  const isNewVote =
    durable.vote !== undefined && (durable.term !== before.term || durable.vote !== before.vote);
  switch (state.role) {
    case "leader":
      if (state.leaderState !== undefined) advanceCommitIndex(state, state.leaderState);
      break;
    case "candidate":
      if (durable.term === state.currentTerm) countOwnVote(state);
      break;
    case "follower":
      scheduleAck(state);
      // Give the candidate a full timeout from the moment the vote is sent (RATIS-980).
      if (isNewVote && durable.term === state.currentTerm) armElectionTimer(state);
      break;
    case "preCandidate":
      break;
  }
}
