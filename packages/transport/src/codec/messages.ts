/**
 * The table of peer messages. Each message is encoded as an array: the position of its kind in the table, followed by
 * the fields. Add new kinds only at the end. A change to a message's fields requires a new protocol version,
 * unless `since()` marks it as the addition of a cluster version.
 */
import {
  boolean,
  byteView,
  convert,
  type Field,
  integer,
  listOf,
  nonNegative,
  oneOf,
  optional,
  positive,
  since,
  struct,
  text,
  uint32,
  union,
  where,
} from "@quorate/base/pure";
import {
  type Configuration,
  decodeConfiguration,
  diskLevels,
  type Entry,
  type EntryKind,
  encodeConfiguration,
  type Index,
  isMemberId,
  isNodeId,
  type Member,
  type MemberId,
  type NodeId,
  type PeerMessage,
  type SnapshotHeader,
  type Term,
  votersOnly,
} from "@quorate/raft";
import {
  maxAddressLength,
  maxChunkBytes,
  maxConfigurationBytes,
  maxFrameBytes,
  maxListedNodes,
  maxReasonLength,
} from "../limits.ts";
import { asText, isAddress, isClusterId, isText } from "./fields.ts";

type Body<Kind extends PeerMessage["kind"]> = Omit<Extract<PeerMessage, { kind: Kind }>, "kind">;

/** Gives a field of plain numbers or strings its branded type. */
function branded<Brand>(field: Field<number> | Field<string>): Field<Brand> {
  return field as unknown as Field<Brand>;
}

function valid<Value>(field: Field<Value>, isValid: (value: Value) => boolean): Field<Value> {
  return where(field, (value, name) => (isValid(value) ? undefined : `${name} is invalid`));
}

const term = branded<Term>(nonNegative);
const index = branded<Index>(nonNegative);
const epoch = nonNegative;
/** A term, and the index and term of the sender's last entry. */
const logEnd = { term, lastIndex: index, lastTerm: term };
const requestId = struct({ bootCount: nonNegative, counter: nonNegative });

const entryKind = oneOf<EntryKind>(["noop", "command", "configuration"]);

/**
 * Written by hand, because every write passes through it and `struct` is slower. The receiver derives each entry's
 * index from `prevIndex`.
 */
const append: Field<Body<"appendRequest">> = {
  write(sink, { term, epoch, prevIndex, prevTerm, commitIndex, entries }) {
    for (const number of [term, epoch, prevIndex, prevTerm, commitIndex, entries.length]) sink.varint(number);
    for (const entry of entries) {
      sink.varint(entry.term);
      entryKind.write(sink, entry.kind);
      sink.run(entry.data);
    }
  },
  read(source) {
    const entries: Entry[] = [];
    const message = {
      term: term.read(source, "term"),
      epoch: epoch.read(source, "epoch"),
      prevIndex: index.read(source, "prevIndex"),
      prevTerm: term.read(source, "prevTerm"),
      commitIndex: index.read(source, "commitIndex"),
      entries,
    };
    for (let left = source.varint("count"); left > 0 && source.problem === undefined; left -= 1) {
      entries.push({
        term: term.read(source, "term"),
        index: (message.prevIndex + entries.length + 1) as Index,
        kind: entryKind.read(source, "kind"),
        data: source.view("data", maxFrameBytes),
      });
    }
    const problem = logProblem(message);
    if (problem !== undefined) source.fail(problem);
    return message;
  },
  validate: logProblem,
};

/** Terms never decrease along a log, and never exceed the leader's term. */
function logProblem({ term, prevTerm, entries }: Body<"appendRequest">): string | undefined {
  let before = Math.max(prevTerm, 1);
  for (const entry of entries) {
    if (entry.term < before || entry.term > term || !Number.isSafeInteger(entry.index)) {
      return "an entry has an impossible term or index";
    }
    before = entry.term;
  }
  return undefined;
}

const configuration = valid(
  convert(
    byteView(maxConfigurationBytes),
    encodeConfiguration,
    (bytes) => decodeConfiguration(bytes) as Configuration,
  ),
  (decoded) => decoded !== undefined,
);

/** Each chunk repeats the snapshot header, so the receiver needs no state from earlier chunks. */
const snapshotChunk = valid(
  struct<Body<"snapshotChunk">>({
    term,
    epoch,
    header: struct<SnapshotHeader>({
      lastIncluded: struct({ index: branded<Index>(positive), term }),
      chain: uint32,
      configuration: struct({ index, configuration }),
      bytes: nonNegative,
      checksum: uint32,
    }),
    offset: nonNegative,
    data: byteView(maxChunkBytes),
  }),
  ({ term, header: { lastIncluded, configuration, bytes }, offset, data }) =>
    lastIncluded.term <= term && configuration.index <= lastIncluded.index && offset <= bytes - data.length,
);

const maxIdLength = 80;
const nodeId = branded<NodeId>(valid(text(maxIdLength), isNodeId));
const memberId = branded<MemberId>(valid(text(maxIdLength), isMemberId));
const address = valid(text(maxAddressLength), isAddress);
const clusterId = valid(text(32), isClusterId);
const reason = convert(
  valid(text(maxReasonLength), (value) => isText(value, maxReasonLength)),
  (value: string) => asText(value, maxReasonLength),
  (value) => value,
);

/** Rejects a name that occurs more than once. A duplicate voter would count twice towards a quorum. */
function nodeList<Node>(node: Field<Node>, name: keyof Node, min: number): Field<readonly Node[]> {
  return valid(
    listOf(node, maxListedNodes, min),
    (nodes) => new Set(nodes.map((one) => one[name])).size === nodes.length,
  );
}

const peers = nodeList(struct({ nodeId, address }), "nodeId", 0);
const voters = nodeList(struct<Member>({ id: memberId, address }), "id", 1);

/** The `data` of a decoded entry or chunk is a view of the input. */
export const peerMessage: Field<PeerMessage> = union<PeerMessage>({
  preVoteRequest: logEnd,
  preVoteResponse: { term, granted: boolean },
  /** `transfer` marks a request from the target of a leadership transfer. */
  voteRequest: { ...logEnd, transfer: boolean },
  voteResponse: { term, granted: boolean },
  appendRequest: append,
  appendResponse: {
    term,
    epoch,
    result: union<Body<"appendResponse">["result"]>({
      matched: { matchIndex: index },
      rejected: { rejectedIndex: index, hintIndex: index, hintTerm: term },
    }),
  },
  heartbeat: { term, epoch, commitIndex: index, token: nonNegative },
  heartbeatResponse: { term, epoch, token: nonNegative },
  readIndexRequest: { term, requestId },
  readIndexResponse: { term, requestId, readIndex: integer(-1) },
  timeoutNow: logEnd,
  snapshotChunk,
  snapshotResponse: { term, epoch, index, requestOffset: nonNegative, offset: nonNegative },
  diskReport: { level: oneOf(diskLevels) },
  bootstrapPrepare: { peers },
  bootstrapPromise: { coordinator: memberId, peers },
  bootstrapReject: { reason },
  bootstrapCommit: {
    bootstrap: struct({
      clusterId,
      configuration: convert(voters, (configuration: Configuration) => configuration.voters, votersOnly),
      firstVersion: since(2, optional(positive)),
    }),
  },
  bootstrapAck: { clusterId },
});
