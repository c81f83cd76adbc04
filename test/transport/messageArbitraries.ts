/** Random, well-formed peer messages. */
import {
  asIndex,
  asTerm,
  diskLevels,
  type Entry,
  type EntryKind,
  type NodeId,
  type PeerMessage,
  votersOnly,
} from "@quorate/raft";
import fc from "fast-check";
import { member } from "./harness.ts";
import { chunks } from "./snapshotChunks.ts";

export const count: fc.Arbitrary<number> = fc.oneof(fc.nat(300), fc.nat(), fc.maxSafeNat());
const term = count.map(asTerm);
const index = count.map(asIndex);
const flag = fc.boolean();
const node = fc.stringMatching(/^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$/).map((text) => text as NodeId);
const address = fc.stringMatching(/^[\x21-\x7e]{1,255}$/);
const memberIds = fc.tuple(node, fc.nat()).map(([name, incarnation]) => member(name, incarnation));
const peers = fc.uniqueArray(fc.record({ nodeId: node, address }), {
  selector: ({ nodeId }) => nodeId,
  maxLength: 9,
});
const requestId = fc.record({ bootCount: count, counter: count });

function of<Kind extends string, Fields extends object>(kind: Kind, fields: fc.Arbitrary<Fields>) {
  return fields.map((rest) => ({ kind, ...rest }) as unknown as PeerMessage);
}

const entryParts = fc.record({
  rise: fc.nat(3),
  kind: fc.constantFrom<EntryKind>("noop", "command", "configuration"),
  data: fc.uint8Array({ maxLength: 300 }),
});

const append = fc
  .record({
    epoch: count,
    prevIndex: fc.nat(),
    prevTerm: fc.integer({ min: 1, max: 1_000_000 }),
    commitIndex: index,
    parts: fc.array(entryParts, { maxLength: 20 }),
    above: fc.nat(5),
  })
  .map(({ epoch, prevIndex, prevTerm, commitIndex, parts, above }): PeerMessage => {
    let last = prevTerm;
    const entries = parts.map(({ rise, kind, data }, i): Entry => {
      last += rise;
      return { term: asTerm(last), index: asIndex(prevIndex + i + 1), kind, data };
    });
    return {
      kind: "appendRequest",
      term: asTerm(last + above),
      epoch,
      prevIndex: asIndex(prevIndex),
      prevTerm: asTerm(prevTerm),
      commitIndex,
      entries,
    };
  });

const result = fc.oneof(
  fc.record({ kind: fc.constant("matched"), matchIndex: index }),
  fc.record({ kind: fc.constant("rejected"), rejectedIndex: index, hintIndex: index, hintTerm: term }),
);
const voters = fc
  .uniqueArray(fc.record({ id: memberIds, address }), {
    selector: ({ id }) => id,
    minLength: 1,
    maxLength: 9,
  })
  .map(votersOnly);
const clusterId = fc.stringMatching(/^[0-9a-f]{32}$/);

export const messages: Record<PeerMessage["kind"], fc.Arbitrary<PeerMessage>> = {
  preVoteRequest: of("preVoteRequest", fc.record({ term, lastIndex: index, lastTerm: term })),
  preVoteResponse: of("preVoteResponse", fc.record({ term, granted: flag })),
  voteRequest: of("voteRequest", fc.record({ term, lastIndex: index, lastTerm: term, transfer: flag })),
  voteResponse: of("voteResponse", fc.record({ term, granted: flag })),
  appendRequest: append,
  appendResponse: of("appendResponse", fc.record({ term, epoch: count, result })),
  heartbeat: of("heartbeat", fc.record({ term, epoch: count, commitIndex: index, token: count })),
  heartbeatResponse: of("heartbeatResponse", fc.record({ term, epoch: count, token: count })),
  timeoutNow: of("timeoutNow", fc.record({ term, lastIndex: index, lastTerm: term })),
  readIndexRequest: of("readIndexRequest", fc.record({ term, requestId })),
  readIndexResponse: of(
    "readIndexResponse",
    fc.record({ term, requestId, readIndex: fc.oneof(count, fc.constant(-1)) }),
  ),
  snapshotChunk: chunks(term, count, voters),
  snapshotResponse: of(
    "snapshotResponse",
    fc.record({ term, epoch: count, index, requestOffset: count, offset: count }),
  ),
  bootstrapPrepare: of("bootstrapPrepare", fc.record({ peers })),
  bootstrapPromise: of("bootstrapPromise", fc.record({ coordinator: memberIds, peers })),
  bootstrapReject: of("bootstrapReject", fc.record({ reason: fc.stringMatching(/^[\x20-\x7e]{0,500}$/) })),
  bootstrapCommit: of(
    "bootstrapCommit",
    fc.record({ bootstrap: fc.record({ clusterId, configuration: voters }) }),
  ),
  diskReport: of("diskReport", fc.record({ level: fc.constantFrom(...diskLevels) })),
  bootstrapAck: of("bootstrapAck", fc.record({ clusterId })),
};
