/**
 * Frequent events are hashed field by field, which is three times as fast as the generic traversal. The types
 * ensure that no field is omitted.
 */
import type { Event, Message } from "@quorate/raft";
import type { OnlyFields } from "../core/onlyFields.ts";
import { hashBytes, hashName, hashNumber, hashValue } from "../world/mix.ts";

type Of<Kind extends Message["kind"]> = Extract<Message, { readonly kind: Kind }>;
type Append = Of<"appendRequest">;

export function hashEvent(hash: number, event: Event): number {
  switch (event.kind) {
    case "received":
      return hashMessage(hashName(hashNumber(hash, 11), event.from), event.message);
    case "persisted":
      return hashNumber(hashNumber(hash, 12), event.sequence);
    case "applied":
      return hashNumber(hashNumber(hash, 13), event.upTo);
    case "tick":
      return hashNumber(hash, 14);
    default:
      return hashValue(hash, event);
  }
}

function hashMessage(hash: number, message: Message): number {
  switch (message.kind) {
    case "appendRequest":
      return hashAppend(hashNumber(hash, 21), message);
    case "appendResponse":
      return hashAppendResponse(hashNumber(hash, 22), message);
    case "heartbeat":
      return hashHeartbeat(hashNumber(hash, 23), message);
    case "heartbeatResponse":
      return hashHeartbeatResponse(hashNumber(hash, 24), message);
    default:
      return hashValue(hash, message);
  }
}

function hashAppend(
  hash: number,
  append: OnlyFields<
    Append,
    "kind" | "term" | "epoch" | "prevIndex" | "prevTerm" | "commitIndex" | "entries"
  >,
): number {
  let mixed = hashNumber(hashNumber(hash, append.term), append.epoch);
  mixed = hashNumber(hashNumber(mixed, append.prevIndex), append.prevTerm);
  mixed = hashNumber(mixed, append.commitIndex);
  for (const entry of append.entries) mixed = hashEntry(mixed, entry);
  return mixed;
}

function hashEntry(
  hash: number,
  entry: OnlyFields<Append["entries"][number], "index" | "term" | "kind" | "data">,
): number {
  return hashBytes(hashName(hashNumber(hashNumber(hash, entry.index), entry.term), entry.kind), entry.data);
}

function hashAppendResponse(
  hash: number,
  { term, epoch, result }: OnlyFields<Of<"appendResponse">, "kind" | "term" | "epoch" | "result">,
): number {
  const mixed = hashNumber(hashNumber(hash, term), epoch);
  return result.kind === "matched" ? hashMatched(mixed, result) : hashValue(mixed, result);
}

function hashMatched(
  hash: number,
  matched: OnlyFields<Extract<Of<"appendResponse">["result"], { kind: "matched" }>, "kind" | "matchIndex">,
): number {
  return hashNumber(hash, matched.matchIndex);
}

function hashHeartbeat(
  hash: number,
  beat: OnlyFields<Of<"heartbeat">, "kind" | "term" | "epoch" | "commitIndex" | "token">,
): number {
  const mixed = hashNumber(hashNumber(hash, beat.term), beat.epoch);
  return hashNumber(hashNumber(mixed, beat.commitIndex), beat.token);
}

function hashHeartbeatResponse(
  hash: number,
  response: OnlyFields<Of<"heartbeatResponse">, "kind" | "term" | "epoch" | "token">,
): number {
  return hashNumber(hashNumber(hashNumber(hash, response.term), response.epoch), response.token);
}
