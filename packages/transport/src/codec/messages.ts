/**
 * Encodes each peer message as an array: a tag followed by the fields. A change to a message's fields
 * requires a new tag or a new protocol version.
 */
import {
  asIndex,
  asTerm,
  type Entry,
  type EntryKind,
  type Index,
  type PeerMessage,
  type Term,
  unreachable,
} from "@quorate/raft";
import { maxFrameBytes } from "../limits.ts";
import { readBootstrapMessage, writeBootstrapMessage } from "./birthMessages.ts";
import { isBytes, isCount, isFlag, isTuple, isWithin } from "./fields.ts";
import {
  readSnapshotChunk,
  readSnapshotResponse,
  writeSnapshotChunk,
  writeSnapshotResponse,
} from "./snapshotMessages.ts";
import { tags } from "./tags.ts";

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

/** Each entry adds three fields after the fixed fields. Entry indexes are derived from `prevIndex`. */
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
    default:
      return readBootstrapMessage(fields);
  }
}

type Fields = readonly unknown[];

/** Only the first `length` items that `counts` checked are present. */
type Counts = readonly [number, number, number, number, number, number];

/**
 * Returns `fields` if it consists of exactly `length` non-negative integers, including the tag.
 *
 * Callers read the result by index instead of iterating. This code runs for every heartbeat, and V8 does not
 * optimize it on an idle node.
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
