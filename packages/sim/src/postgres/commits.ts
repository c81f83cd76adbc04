/**
 * Separates a statement from its commit. An engine runs one request at a time, so a request that also commits could
 * overlap no other, and a race within one statement would never occur.
 */
import type { EngineRequest } from "./engine.ts";
import { isFlushed, message, typeOf, withSql } from "./wire.ts";

/** A request without its commit. */
export interface Uncommitted {
  readonly work: EngineRequest;
  /** True if the client has written the `COMMIT` itself, at the end of the request. */
  readonly isExplicit: boolean;
}

/** The statements that mean the same inside a transaction block, unless they match the next pattern. */
const fitsInBlock =
  /^\(?(select|with|insert|update|delete|merge|create|alter|drop|truncate|do|set|comment|grant|revoke|notify)\b/;
const needsOwnTransaction = /\b(concurrently|commit|rollback)\b/;
/** A query without a call and without a row lock leaves nothing for another to wait for. */
const onlyReads = /^(set\b|select\b(?!.*(\(|\bfor\b|\binto\b)))/;
const finalCommit = /;\s*(commit|end)[\s;]*$/i;

const begin = [message("Q", "BEGIN")];

export const commit: EngineRequest = {
  messages: [message("Q", "COMMIT")],
  statements: [{ text: "COMMIT", code: "commit" }],
  preparations: [],
};

/** Returns undefined unless `work`, which an idle session sends, is a whole transaction that others can overlap. */
export function withoutCommit(work: EngineRequest): Uncommitted | undefined {
  const { messages, preparations, statements } = work;
  const codes = statements.map(({ code }) => code);
  const [first] = messages;
  if (isFlushed(messages) || codes.every((code) => onlyReads.test(code))) return undefined;
  if (codes.every((code) => fitsInBlock.test(code) && !needsOwnTransaction.test(code)))
    return { work: { ...work, preparations: [begin, ...preparations] }, isExplicit: false };
  const isOneBlock =
    /^(begin|start)\b/.test(String(codes[0])) &&
    codes.findIndex((code) => /^(commit|end|rollback|abort)\b/.test(code)) === codes.length - 1;
  if (!isOneBlock || first === undefined || typeOf(first) !== "Q") return undefined;
  const shorter = withSql(first, (text) => text.replace(finalCommit, ""));
  if (shorter.equals(first)) return undefined;
  return { work: { ...work, messages: [shorter], statements: statements.slice(0, -1) }, isExplicit: true };
}
