/**
 * Frequent events are hashed field by field, which is three times as fast as the generic traversal. The types
 * ensure that no field is omitted.
 */
import type { Event, Message } from "@quorate/raft";
import type { OnlyFields } from "../core/onlyFields.ts";
import { mixBytes, mixName, mixNumber, mixValue } from "../world/mix.ts";

type Of<Kind extends Message["kind"]> = Extract<Message, { readonly kind: Kind }>;
type Append = Of<"appendRequest">;

export function mixEvent(hash: number, event: Event): number {
  switch (event.kind) {
    case "received":
      return mixMessage(mixName(mixNumber(hash, 11), event.from), event.message);
    case "persisted":
      return mixNumber(mixNumber(hash, 12), event.sequence);
    case "applied":
      return mixNumber(mixNumber(hash, 13), event.upTo);
    case "tick":
      return mixNumber(hash, 14);
    default:
      return mixValue(hash, event);
  }
}

function mixMessage(hash: number, message: Message): number {
  switch (message.kind) {
    case "appendRequest":
      return mixAppend(mixNumber(hash, 21), message);
    case "appendResponse":
      return mixAnswer(mixNumber(hash, 22), message);
    case "heartbeat":
      return mixHeartbeat(mixNumber(hash, 23), message);
    case "heartbeatResponse":
      return mixHeartbeatAnswer(mixNumber(hash, 24), message);
    default:
      return mixValue(hash, message);
  }
}

function mixAppend(
  hash: number,
  append: OnlyFields<
    Append,
    "kind" | "term" | "session" | "prevIndex" | "prevTerm" | "commitIndex" | "entries"
  >,
): number {
  let mixed = mixNumber(mixNumber(hash, append.term), append.session);
  mixed = mixNumber(mixNumber(mixed, append.prevIndex), append.prevTerm);
  mixed = mixNumber(mixed, append.commitIndex);
  for (const entry of append.entries) mixed = mixEntry(mixed, entry);
  return mixed;
}

function mixEntry(
  hash: number,
  entry: OnlyFields<Append["entries"][number], "index" | "term" | "kind" | "data">,
): number {
  return mixBytes(mixName(mixNumber(mixNumber(hash, entry.index), entry.term), entry.kind), entry.data);
}

function mixAnswer(
  hash: number,
  { term, session, result }: OnlyFields<Of<"appendResponse">, "kind" | "term" | "session" | "result">,
): number {
  const mixed = mixNumber(mixNumber(hash, term), session);
  return result.kind === "matched" ? mixMatched(mixed, result) : mixValue(mixed, result);
}

function mixMatched(
  hash: number,
  matched: OnlyFields<Extract<Of<"appendResponse">["result"], { kind: "matched" }>, "kind" | "matchIndex">,
): number {
  return mixNumber(hash, matched.matchIndex);
}

function mixHeartbeat(
  hash: number,
  beat: OnlyFields<Of<"heartbeat">, "kind" | "term" | "session" | "commitIndex" | "token">,
): number {
  const mixed = mixNumber(mixNumber(hash, beat.term), beat.session);
  return mixNumber(mixNumber(mixed, beat.commitIndex), beat.token);
}

function mixHeartbeatAnswer(
  hash: number,
  answer: OnlyFields<Of<"heartbeatResponse">, "kind" | "term" | "session" | "token">,
): number {
  return mixNumber(mixNumber(mixNumber(hash, answer.term), answer.session), answer.token);
}
