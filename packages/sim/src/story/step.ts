/**
 * The data of a step, and the keys by which steps are compared. The keys contain what the application has sent and
 * received, but never the `text` of a step, so the wording of a story cannot change which steps it shows.
 */
import { unreachable } from "@quorate/base";
import type { RecordedStep } from "@quorate/sim-cluster";

/**
 * Refines the kind of a step.
 *
 * - `inbound` is a request from the test that the process answers.
 * - `message` is a message that the process receives from a queue.
 * - `bytes` is a write to a socket whose protocol is unknown.
 * - `sigterm` asks the process to stop.
 * - `exit` ends the process with code 0, or by a signal that it does not handle.
 * - `failure` ends the process with an uncaught error, or with another code.
 * - `stuck` tells what a silent connection still blocks when the run fails.
 */
export type Subkind = "inbound" | "message" | "bytes" | "sigterm" | "exit" | "failure" | "stuck";

/** What a call has got back. Each `value` is abridged. That of an HTTP response begins with the status. */
export type Result =
  | { readonly kind: "value"; readonly value: string }
  | { readonly kind: "error"; readonly value: string; readonly code?: string | undefined }
  | { readonly kind: "rows"; readonly value: string; readonly count: number }
  | { readonly kind: "changed"; readonly verb: string; readonly count: number }
  | { readonly kind: "rollback" }
  | { readonly kind: "closed" }
  | { readonly kind: "timeout"; readonly afterMs: number };

/** What a note is about. A story shows only one of the notes that differ in nothing but numbers and ids. */
export interface Remark {
  readonly topic: "callbackError" | "uncaughtError" | "exitCode" | "refused" | "silence" | "held" | "wait";
  /** The error, the address or the request. */
  readonly value: string;
}

export type Step = { -readonly [Key in keyof RecordedStep]: RecordedStep[Key] } & {
  /** When the step took effect, as far as that is known. */
  atMs: number;
  /** Orders the steps by the time of their effect. */
  order: number;
  subkind?: Subkind;
  /** What the application has sent or received: a method with its arguments, a statement, a request or a message. */
  call?: string;
  /** The table of an SQL statement, or the key of a Redis command. */
  table?: string;
  result?: Result | undefined;
  /** True if the call has changed a row. */
  isWrite?: boolean;
  /** The part of the call that the network has lost. */
  lost?: "request" | "response" | undefined;
  /** See `Runtime.staleMs`. */
  staleMs?: number | undefined;
  /** See `ResponseSummary.ids`. */
  ids?: string;
  remark?: Remark;
};

/** A step without its wording. */
export type Facts = Readonly<Omit<Step, "text">>;

export function byOrder(one: Facts, other: Facts): number {
  return one.order - other.order;
}

export function isCall({ kind, outcome }: Facts): boolean {
  return kind === "remote" || (kind === "call" && outcome !== "open");
}

export function isExit({ subkind }: Facts): boolean {
  return subkind === "exit" || subkind === "failure";
}

/** True if the callee has refused the call. An error of the connection says nothing about the callee's data. */
export function isRejected({ outcome, result }: Facts): boolean {
  return outcome === "failed" && result?.kind === "error" && !result.code?.startsWith("ECONN");
}

export function isSameCall(one: Facts, other: Facts): boolean {
  return one.call === other.call && one.subkind === other.subkind;
}

const dates = /\d{4}-\d\d-\d\d[T ][\d:.]*|[\d:.T-]*\.\d{3}Z|\b1\d{12}\b/g;
const words = /[\w-]+/g;
const lists = /\[[^\]]+?(\]|…(?= |$))/g;
/** A result that looks like an HTTP status, or like "nothing", usually decides how the caller continues. */
const status = /^(0|[2-5][0-2]\d)\b/;
const minIdLength = 20;

export function withoutDates(values: string): string {
  return values.replace(dates, "");
}

/** Masks numbers, ids, the name of the process, and the elements of lists. */
function masked(values: string, process: string): string {
  const isVariable = (word: string): boolean =>
    word === process || /\d/.test(word) || word.length >= minIdLength;
  return values.replace(words, (word) => (isVariable(word) ? "#" : word)).replace(lists, "[#]");
}

function resultShapeOf(result: Result, process: string): string {
  switch (result.kind) {
    case "value":
      return `${status.exec(result.value)?.[0] ?? ""} ${masked(result.value, process)}`;
    case "error":
      return masked(result.value, process);
    case "rows":
      return `${result.count > 1} ${masked(result.value, process)}`;
    case "changed":
      return `${result.verb} ${result.count === 1}`;
    case "rollback":
    case "closed":
    case "timeout":
      return "";
    default:
      return unreachable(result);
  }
}

/** The same for all calls of one method, or with one verb of SQL, Redis or HTTP. */
export function methodOf({ call = "", subkind }: Facts): string {
  return subkind ?? call.replace(/[( ].*/s, "");
}

/** The same for all calls that one line of code makes. */
export function lineOf({ call = "", process, site, subkind }: Facts): string {
  return JSON.stringify([site, subkind, masked(call, process)]);
}

/** The same for all calls that differ only in their values, and end in the same way. */
export function shapeOf({ call = "", lost, process, result, staleMs, subkind }: Facts): string {
  const resultShape = result && [result.kind, resultShapeOf(result, process)];
  return JSON.stringify([subkind, masked(call, process), resultShape, lost, staleMs !== undefined]);
}

/** The same for all calls that have equal values and equal results, apart from dates. */
export function contentOf({ call = "", lost, result, staleMs, subkind }: Facts): string {
  const undated = result && "value" in result ? [result.kind, withoutDates(result.value)] : result?.kind;
  const count = result && "count" in result ? result.count : undefined;
  return JSON.stringify([subkind, withoutDates(call), undated, count, lost, staleMs]);
}

/** The same for all notes that differ only in their values. */
export function topicOf({ process, remark }: Facts): string {
  return remark === undefined ? "" : `${remark.topic} ${masked(remark.value, process)}`;
}

/** Returns the values that a call has sent and received. */
export function valuesOf({ call = "", result }: Facts): string {
  return result && "value" in result ? `${call} ${result.value}` : call;
}
