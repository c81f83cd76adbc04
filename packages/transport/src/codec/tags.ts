/** The first field of every peer message. A number is never reused for another layout. */
export const tags = {
  preVoteRequest: 1,
  preVoteResponse: 2,
  voteRequest: 3,
  voteResponse: 4,
  appendRequest: 5,
  appendMatched: 6,
  appendRejected: 7,
  heartbeat: 8,
  heartbeatResponse: 9,
  readIndexRequest: 10,
  readIndexResponse: 11,
  timeoutNow: 12,
  /** A vote request from the target of a leadership transfer. */
  transferVoteRequest: 13,
  snapshotChunk: 14,
  snapshotResponse: 15,
  bootstrapPrepare: 32,
  bootstrapPromise: 33,
  bootstrapReject: 34,
  bootstrapCommit: 35,
  bootstrapAck: 36,
} as const;
