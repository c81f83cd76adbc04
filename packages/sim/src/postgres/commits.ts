/**
 * Separates a request from its commit. An engine runs one request at a time, so a request that also commits could
 * overlap no other, and a race within one statement would never occur.
 */
import type { EngineRequest, Peer } from "./engine.ts";
import { comment } from "./sql.ts";
import { closing, errorIn, isFlushed, message, withSql } from "./wire.ts";

/** A request without its commit. */
export interface Uncommitted {
  readonly work: EngineRequest;
  /** The request as the client has sent it, if the session has put it into a transaction block. */
  readonly original?: EngineRequest;
}

const control = /^(begin|start|commit|end|rollback|abort|savepoint|release)\b/;
/** These leave nothing for another statement to wait for. */
const changesNothing = /^((set|reset|show|table|listen|unlisten)\b|select\b(?!.*(\(|\bfor\b|\binto\b)))/;
/** By themselves, these need a transaction block, and must fail without one. */
const needsBlock = /^(lock|declare)\b/;
const layout = String.raw`(?:\s|${comment})`;
const finalCommit = new RegExp(`;${layout}*(commit|end)( work| transaction)?(?:${layout}|;)*$`, "i");

export const commit: EngineRequest = {
  messages: [message("Q", "COMMIT")],
  statements: [{ text: "COMMIT", code: "commit" }],
  preparations: [],
};

/** Returns undefined unless `work` changes something, and commits at its end. */
export function withoutCommit(work: EngineRequest, status: Peer["status"]): Uncommitted | undefined {
  const { messages, preparations, statements } = work;
  const codes = statements.map(({ code }) => code);
  if (isFlushed(messages) || codes.every((code) => changesNothing.test(code))) return undefined;
  if (status === "idle" && !codes.some((code) => control.test(code) || code.startsWith("copy "))) {
    if (codes.length === 1 && needsBlock.test(String(codes[0]))) return undefined;
    return { work: { ...work, preparations: [[message("Q", "BEGIN")], ...preparations] }, original: work };
  }
  const opening = codes.slice(0, -1).findLast((code) => control.test(code));
  const isInBlock =
    opening === undefined ? status === "transaction" : /^(begin|start|savepoint|release)/.test(opening);
  if (!isInBlock || codes.length === 1 || !/^(commit|end)\b/.test(String(codes.at(-1)))) return undefined;
  const shorter = messages.map((each) => withSql(each, (text) => text.replace(finalCommit, "")));
  if (Buffer.concat(shorter).equals(Buffer.concat(messages))) return undefined;
  return { work: { ...work, messages: shorter, statements: statements.slice(0, -1) } };
}

/**
 * Returns the work that repeats a request without the transaction block, if the server has refused it there. Only the
 * server knows that, as for `CREATE INDEX CONCURRENTLY`, or for a procedure that commits.
 */
export function outsideBlock({ original }: Uncommitted, reply: readonly Buffer[]): EngineRequest | undefined {
  if (original === undefined || !/^(25001|2D000)/.test(errorIn(reply) ?? "")) return undefined;
  const undo = [[message("Q", "ROLLBACK")], closing(original.messages)];
  return { ...original, preparations: [...undo, ...original.preparations] };
}
