/**
 * Encodes each peer message as an array: a tag followed by the fields. A change to a message's fields
 * requires a new tag or a new protocol version.
 */
import { unreachable } from "@quorate/base";
import {
  asIndex,
  asTerm,
  type Configuration,
  decodeConfiguration,
  diskLevels,
  type Entry,
  type EntryKind,
  encodeConfiguration,
  type Index,
  type Member,
  type PeerMessage,
  type SnapshotHeader,
  type Term,
  votersOnly,
} from "@quorate/raft";
import {
  maxChunkBytes,
  maxConfigurationBytes,
  maxFrameBytes,
  maxListedNodes,
  maxReasonLength,
} from "../limits.ts";
import {
  asText,
  isAddress,
  isBytes,
  isClusterId,
  isCount,
  isFlag,
  isListOf,
  isMember,
  isNode,
  isText,
  isTuple,
  isWithin,
} from "./fields.ts";

/** Copies bytes out of the receive buffer. */
export type CopyBytes = (bytes: Uint8Array) => Uint8Array;

type Of<Kind extends PeerMessage["kind"]> = Extract<PeerMessage, { kind: Kind }>;

const entryKinds: readonly EntryKind[] = ["noop", "command", "configuration"];

export function writeMessage(message: PeerMessage): unknown[] {
  switch (message.kind) {
    case "preVoteRequest":
    case "timeoutNow":
      return [tags[message.kind], message.term, message.lastIndex, message.lastTerm];
    case "voteRequest": {
      const tag = message.transfer ? tags.transferVoteRequest : tags.voteRequest;
      return [tag, message.term, message.lastIndex, message.lastTerm];
    }
    case "preVoteResponse":
    case "voteResponse":
      return [tags[message.kind], message.term, message.granted];
    case "appendRequest":
      return writeAppend(message);
    case "appendResponse":
      return writeAppendResponse(message);
    case "heartbeat":
      return [tags.heartbeat, message.term, message.epoch, message.commitIndex, message.token];
    case "heartbeatResponse":
      return [tags.heartbeatResponse, message.term, message.epoch, message.token];
    case "readIndexRequest":
      return [tags.readIndexRequest, message.term, message.requestId.bootCount, message.requestId.counter];
    case "readIndexResponse": {
      const { term, requestId, readIndex } = message;
      return [tags.readIndexResponse, term, requestId.bootCount, requestId.counter, readIndex];
    }
    case "snapshotChunk":
      return writeSnapshotChunk(message);
    case "snapshotResponse":
      return writeSnapshotResponse(message);
    case "diskReport":
      return [tags.diskReport, diskLevels.indexOf(message.level)];
    case "bootstrapPrepare":
    case "bootstrapPromise":
    case "bootstrapReject":
    case "bootstrapCommit":
    case "bootstrapAck":
      return writeBootstrapMessage(message);
    default:
      return unreachable(message);
  }
}

/** Each entry adds three fields after the fixed fields. The receiver derives each entry's index from `prevIndex`. */
function writeAppend(message: Of<"appendRequest">): unknown[] {
  const { term, epoch, prevIndex, prevTerm, commitIndex } = message;
  const fields: unknown[] = [tags.appendRequest, term, epoch, prevIndex, prevTerm, commitIndex];
  for (const entry of message.entries) fields.push(entry.term, entryKinds.indexOf(entry.kind), entry.data);
  return fields;
}

function writeAppendResponse(message: Of<"appendResponse">): unknown[] {
  const { term, epoch, result } = message;
  switch (result.kind) {
    case "matched":
      return [tags.appendMatched, term, epoch, result.matchIndex];
    case "rejected": {
      const { rejectedIndex, hintIndex, hintTerm } = result;
      return [tags.appendRejected, term, epoch, rejectedIndex, hintIndex, hintTerm];
    }
    default:
      return unreachable(result);
  }
}

export function readMessage(fields: unknown, copyBytes: CopyBytes): PeerMessage | undefined {
  if (!Array.isArray(fields)) return undefined;
  switch (fields[0]) {
    case tags.preVoteRequest:
      return readLogEnd("preVoteRequest", fields);
    case tags.voteRequest:
      return readVoteRequest(fields, false);
    case tags.transferVoteRequest:
      return readVoteRequest(fields, true);
    case tags.timeoutNow:
      return readLogEnd("timeoutNow", fields);
    case tags.preVoteResponse:
      return readVoteResponse("preVoteResponse", fields);
    case tags.voteResponse:
      return readVoteResponse("voteResponse", fields);
    case tags.appendRequest:
      return readAppend(fields, copyBytes);
    case tags.appendMatched:
      return readMatched(fields);
    case tags.appendRejected:
      return readRejected(fields);
    case tags.heartbeat:
      return readHeartbeat(fields);
    case tags.heartbeatResponse:
      return readHeartbeatResponse(fields);
    case tags.readIndexRequest:
      return readReadIndexRequest(fields);
    case tags.readIndexResponse:
      return readReadIndexResponse(fields);
    case tags.snapshotChunk:
      return readSnapshotChunk(fields, copyBytes);
    case tags.snapshotResponse:
      return readSnapshotResponse(counts(fields, 6));
    case tags.diskReport: {
      const level = diskLevels[counts(fields, 2)?.[1] ?? -1];
      return level && { kind: "diskReport", level };
    }
    default:
      return readBootstrapMessage(fields);
  }
}

type Fields = readonly unknown[];

/** The result of `counts`. The type declares six elements, but the actual array has only `length` elements. */
type Counts = readonly [number, number, number, number, number, number];

/**
 * Returns `fields` if it consists of exactly `length` non-negative integers. The tag counts as one of them.
 *
 * Callers read the result by index because array destructuring is slow in unoptimized code. This code runs for every
 * heartbeat, but an idle node runs it too rarely for V8 to optimize it.
 */
function counts(fields: Fields, length: number): Counts | undefined {
  if (!isTuple(fields, length)) return undefined;
  for (let at = 0; at < length; at += 1) if (!isCount(fields[at])) return undefined;
  return fields as unknown as Counts;
}

function readVoteRequest(fields: Fields, transfer: boolean): Of<"voteRequest"> | undefined {
  const end = readLogEnd("voteRequest", fields);
  return end === undefined ? undefined : { ...end, transfer };
}

/** Reads a term and the position of the sender's last entry. */
function readLogEnd<Kind extends "preVoteRequest" | "voteRequest" | "timeoutNow">(
  kind: Kind,
  fields: Fields,
): { kind: Kind; term: Term; lastIndex: Index; lastTerm: Term } | undefined {
  const all = counts(fields, 4);
  if (all === undefined) return undefined;
  const { 1: term, 2: lastIndex, 3: lastTerm } = all;
  return { kind, term: asTerm(term), lastIndex: asIndex(lastIndex), lastTerm: asTerm(lastTerm) };
}

function readVoteResponse(
  kind: "preVoteResponse" | "voteResponse",
  fields: Fields,
): Of<"preVoteResponse" | "voteResponse"> | undefined {
  const [, term, granted] = fields;
  if (fields.length !== 3 || !isCount(term) || !isFlag(granted)) return undefined;
  return { kind, term: asTerm(term), granted };
}

const appendFields = 6;

function readAppend(fields: Fields, copyBytes: CopyBytes): Of<"appendRequest"> | undefined {
  if (fields.length < appendFields || (fields.length - appendFields) % 3 !== 0) return undefined;
  const fixed = counts(fields.slice(0, appendFields), appendFields);
  if (fixed === undefined) return undefined;
  const { 1: term, 2: epoch, 3: prevIndex, 4: prevTerm, 5: commitIndex } = fixed;
  const entries: Entry[] = [];
  let before = prevTerm;
  for (let at = appendFields; at < fields.length; at += 3) {
    const entryTerm = fields[at];
    const index = prevIndex + entries.length + 1;
    const kindNumber = fields[at + 1];
    const kind = isCount(kindNumber) ? entryKinds[kindNumber] : undefined;
    const data = fields[at + 2];
    // Terms never decrease along a log, and never exceed the leader's term.
    if (!isWithin(entryTerm, Math.max(before, 1), term) || !isCount(index)) return undefined;
    if (kind === undefined || !isBytes(data, maxFrameBytes)) return undefined;
    entries.push({ term: asTerm(entryTerm), index: asIndex(index), kind, data: copyBytes(data) });
    before = entryTerm;
  }
  return {
    kind: "appendRequest",
    term: asTerm(term),
    epoch,
    prevIndex: asIndex(prevIndex),
    prevTerm: asTerm(prevTerm),
    commitIndex: asIndex(commitIndex),
    entries,
  };
}

function readMatched(fields: Fields): Of<"appendResponse"> | undefined {
  const all = counts(fields, 4);
  if (all === undefined) return undefined;
  const { 1: term, 2: epoch, 3: matchIndex } = all;
  const result = { kind: "matched", matchIndex: asIndex(matchIndex) } as const;
  return { kind: "appendResponse", term: asTerm(term), epoch, result };
}

function readRejected(fields: Fields): Of<"appendResponse"> | undefined {
  const all = counts(fields, 6);
  if (all === undefined) return undefined;
  const { 1: term, 2: epoch, 3: rejected, 4: hint, 5: hintTerm } = all;
  const result = {
    kind: "rejected",
    rejectedIndex: asIndex(rejected),
    hintIndex: asIndex(hint),
    hintTerm: asTerm(hintTerm),
  } as const;
  return { kind: "appendResponse", term: asTerm(term), epoch, result };
}

function readHeartbeat(fields: Fields): Of<"heartbeat"> | undefined {
  const all = counts(fields, 5);
  if (all === undefined) return undefined;
  const { 1: term, 2: epoch, 3: commitIndex, 4: token } = all;
  return { kind: "heartbeat", term: asTerm(term), epoch, commitIndex: asIndex(commitIndex), token };
}

function readHeartbeatResponse(fields: Fields): Of<"heartbeatResponse"> | undefined {
  const all = counts(fields, 4);
  if (all === undefined) return undefined;
  const { 1: term, 2: epoch, 3: token } = all;
  return { kind: "heartbeatResponse", term: asTerm(term), epoch, token };
}

function readReadIndexRequest(fields: Fields): Of<"readIndexRequest"> | undefined {
  const all = counts(fields, 4);
  if (all === undefined) return undefined;
  const { 1: term, 2: bootCount, 3: counter } = all;
  return { kind: "readIndexRequest", term: asTerm(term), requestId: { bootCount, counter } };
}

function readReadIndexResponse(fields: Fields): Of<"readIndexResponse"> | undefined {
  const readIndex = fields[4];
  const all = counts(fields.slice(0, 4), 4);
  if (all === undefined || fields.length !== 5) return undefined;
  if (!isWithin(readIndex, -1, Number.MAX_SAFE_INTEGER)) return undefined;
  const { 1: term, 2: bootCount, 3: counter } = all;
  return { kind: "readIndexResponse", term: asTerm(term), requestId: { bootCount, counter }, readIndex };
}

/** The first field of every peer message. A tag is never reused for a message with different fields. */
const tags = {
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
  diskReport: 24,
  bootstrapPrepare: 32,
  bootstrapPromise: 33,
  bootstrapReject: 34,
  bootstrapCommit: 35,
  bootstrapAck: 36,
} as const;

const maxChecksum = 0xffff_ffff;

/** Each chunk repeats the snapshot header, so the receiver needs no state from earlier chunks. */
function writeSnapshotChunk({ term, epoch, header, offset, data }: Of<"snapshotChunk">): unknown[] {
  const { lastIncluded, chain, configuration, bytes, checksum } = header;
  const members = encodeConfiguration(configuration.configuration);
  return [
    tags.snapshotChunk,
    term,
    epoch,
    [lastIncluded.index, lastIncluded.term, chain, configuration.index, members, bytes, checksum],
    offset,
    data,
  ];
}

function writeSnapshotResponse(message: Of<"snapshotResponse">): unknown[] {
  const { term, epoch, index, requestOffset, offset } = message;
  return [tags.snapshotResponse, term, epoch, index, requestOffset, offset];
}

function readSnapshotChunk(
  fields: readonly unknown[],
  copyBytes: (bytes: Uint8Array) => Uint8Array,
): Of<"snapshotChunk"> | undefined {
  if (!isTuple(fields, 6)) return undefined;
  const [, term, epoch, named, offset, data] = fields;
  const header = readHeader(named);
  if (header === undefined || !isCount(term) || !isCount(epoch)) return undefined;
  if (!isBytes(data, maxChunkBytes) || !isWithin(offset, 0, header.bytes - data.length)) return undefined;
  if (header.lastIncluded.term > term) return undefined;
  return { kind: "snapshotChunk", term: asTerm(term), epoch, header, offset, data: copyBytes(data) };
}

function readHeader(fields: unknown): SnapshotHeader | undefined {
  if (!isTuple(fields, 7)) return undefined;
  const [index, term, chain, at, members, bytes, checksum] = fields;
  if (!isWithin(index, 1, Number.MAX_SAFE_INTEGER) || !isCount(term) || !isWithin(at, 0, index))
    return undefined;
  if (!isWithin(chain, 0, maxChecksum) || !isCount(bytes) || !isWithin(checksum, 0, maxChecksum))
    return undefined;
  const configuration = isBytes(members, maxConfigurationBytes) ? decodeConfiguration(members) : undefined;
  if (configuration === undefined) return undefined;
  return {
    lastIncluded: { index: asIndex(index), term: asTerm(term) },
    chain,
    configuration: { index: asIndex(at), configuration },
    bytes,
    checksum,
  };
}

/** `all` contains the tag and five integers. */
function readSnapshotResponse(
  all: readonly [number, number, number, number, number, number] | undefined,
): Of<"snapshotResponse"> | undefined {
  if (all === undefined) return undefined;
  const [, term, epoch, index, requestOffset, offset] = all;
  return {
    kind: "snapshotResponse",
    term: asTerm(term),
    epoch,
    index: asIndex(index),
    requestOffset,
    offset,
  };
}

type BootstrapMessage = Of<
  "bootstrapPrepare" | "bootstrapPromise" | "bootstrapReject" | "bootstrapCommit" | "bootstrapAck"
>;
type PeerAddresses = Of<"bootstrapPrepare">["peers"];

function writeBootstrapMessage(message: BootstrapMessage): unknown[] {
  switch (message.kind) {
    case "bootstrapPrepare":
      return [tags.bootstrapPrepare, writePeers(message.peers)];
    case "bootstrapPromise":
      return [tags.bootstrapPromise, message.coordinator, writePeers(message.peers)];
    case "bootstrapReject":
      return [tags.bootstrapReject, asText(message.reason, maxReasonLength)];
    case "bootstrapCommit": {
      const { clusterId, configuration } = message.bootstrap;
      return [tags.bootstrapCommit, clusterId, configuration.voters.map(({ id, address }) => [id, address])];
    }
    case "bootstrapAck":
      return [tags.bootstrapAck, message.clusterId];
    default:
      return unreachable(message);
  }
}

function writePeers(peers: PeerAddresses): unknown[] {
  return peers.map(({ nodeId, address }) => [nodeId, address]);
}

function readBootstrapMessage(fields: readonly unknown[]): BootstrapMessage | undefined {
  switch (fields[0]) {
    case tags.bootstrapPrepare: {
      const peers = readPeers(fields[1]);
      return peers === undefined || fields.length !== 2 ? undefined : { kind: "bootstrapPrepare", peers };
    }
    case tags.bootstrapPromise: {
      const [, coordinator, list] = fields;
      const peers = readPeers(list);
      if (peers === undefined || fields.length !== 3 || !isMember(coordinator)) return undefined;
      return { kind: "bootstrapPromise", coordinator, peers };
    }
    case tags.bootstrapReject: {
      const [, reason] = fields;
      if (fields.length !== 2 || !isText(reason, maxReasonLength)) return undefined;
      return { kind: "bootstrapReject", reason };
    }
    case tags.bootstrapCommit: {
      const [, clusterId, voters] = fields;
      const configuration = readConfiguration(voters);
      if (configuration === undefined || fields.length !== 3 || !isClusterId(clusterId)) return undefined;
      return { kind: "bootstrapCommit", bootstrap: { clusterId, configuration } };
    }
    case tags.bootstrapAck: {
      const [, clusterId] = fields;
      return fields.length === 2 && isClusterId(clusterId) ? { kind: "bootstrapAck", clusterId } : undefined;
    }
    default:
      return undefined;
  }
}

type Pair<Name> = readonly [Name, string];

function readPeers(value: unknown): PeerAddresses | undefined {
  const isPair = (item: unknown): item is Pair<Of<"bootstrapPrepare">["peers"][number]["nodeId"]> =>
    isTuple(item, 2) && isNode(item[0]) && isAddress(item[1]);
  if (!isListOf(value, maxListedNodes, isPair) || !hasUniqueNames(value)) return undefined;
  return value.map(([nodeId, address]) => ({ nodeId, address }));
}

function readConfiguration(value: unknown): Configuration | undefined {
  const isPair = (item: unknown): item is Pair<Member["id"]> =>
    isTuple(item, 2) && isMember(item[0]) && isAddress(item[1]);
  if (!isListOf(value, maxListedNodes, isPair) || !hasUniqueNames(value)) return undefined;
  return value.length === 0 ? undefined : votersOnly(value.map(([id, address]) => ({ id, address })));
}

/** Returns false if a name occurs more than once. A duplicate voter would count twice towards a quorum. */
function hasUniqueNames(pairs: readonly Pair<string>[]): boolean {
  return new Set(pairs.map(([name]) => name)).size === pairs.length;
}
