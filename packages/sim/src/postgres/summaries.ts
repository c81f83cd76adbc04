/** Describes statements and their results for the story. */

import type { ProtocolReader, RequestSummary, ResponseSummary } from "../nodejs/net/endpoint.ts";
import type { Access } from "../story/rows.ts";
import type { Result } from "../story/step.ts";
import { abridged, brief, briefList, widthOf } from "../story/story.ts";
import { type Statement, statementsOf } from "./sql.ts";
import {
  errorIn,
  Fields,
  Framer,
  isFlushed,
  Reply,
  type Request,
  RequestDecoder,
  rowsIn,
  typeOf,
} from "./wire.ts";

const maxLength = 90;
/** A cut can hide the condition of a statement, so only much longer statements are cut. */
const cutLength = 170;
const maxReadLength = 10_000;
const maxOffendingRows = 3;
const tableNames = /\b(?:from|into|update|table(?: if(?: not)? exists)?) (?:\w+\.)?(\w+)/g;
/** Libraries number their savepoints with a counter that outlasts a run. */
const savepointName = /(?<=^(?:savepoint|(?:release|rollback to)(?: savepoint)?)) \S+$/i;

/** Applied in order until the text fits, so the least informative parts go first. */
const abbreviations: readonly ((text: string) => string)[] = [
  (text) => text.replace(/\b(returning) .{12,}$/i, "$1 …"),
  (text) => text.replace(/\b(select) (?:(?! from ).){24,} (from)\b/gi, "$1 … $2"),
  (text) => text.replace(/^(insert into \S+) ?\([^)]*\)/i, "$1"),
  (text) => text.replace(/'([^']*)'/g, (_, value) => `'${abridged(value, 25)}'`),
  (text) => text.replace(/\b(order by) [\w., ]{8,}?(?= limit| for|\)|$)/gi, "$1 …"),
  (text) => text.replace(/'\d{4}-\d\d-\d\dT([\d:.]+Z')(::\w+)?/g, "'…$1"),
];

function textOf(statements: readonly Statement[]): string {
  const joined = statements
    .map((each) => each.text.replace(savepointName, ""))
    .join("; ")
    .slice(0, maxReadLength)
    .replace(/('[^']*')|"(\w+)"/g, "$1$2");
  let text = joined.replace(/\s*\p{Cc}[\s\p{Cc}]*/gu, " ");
  for (const abbreviate of abbreviations) if (widthOf(text) > maxLength) text = abbreviate(text);
  if (widthOf(text) <= cutLength) return text;
  // The end begins with a whole word, and has the condition of most statements.
  const end = text.lastIndexOf(" ", text.length - 70);
  return `${abridged(text.slice(0, Math.max(0, end)), cutLength - 70)}${text.slice(Math.max(0, end))}`;
}

/** Returns a statement without its values, and with each list reduced to one item. See `RequestSummary.shape`. */
function shapeOf({ code }: Statement): string {
  return code
    .slice(0, maxReadLength)
    .replace(savepointName, "")
    .replace(/\b(true|false|(?<!\b(is|not) )null)\b/g, "?")
    .replace(/\?( ?, ?\?)+/g, "?")
    .replace(/(\([^()]*\))( ?, ?\1)+/g, "$1");
}

function tablesIn(code: string): readonly string[] {
  return [...code.matchAll(tableNames)].map(([, name = ""]) => name);
}

function nameOf(statement: Statement): string {
  const [verb = "SQL"] = /[a-z]+/.exec(statement.code) ?? [];
  const subject = tablesIn(statement.code)[0] ?? /^select (\w+)\(/.exec(statement.code)?.[1] ?? "";
  return `${verb.toUpperCase()} ${subject}`.trim();
}

/** Describes a query of a condition. If it has found few rows, they are probably those that break the condition. */
export function accessesOf(sql: string, values: unknown, rows: readonly object[]): readonly Access[] {
  // A sum or a count identifies no row.
  const hasKeys = rows.length <= maxOffendingRows && !/^(?!.*group by).*\b(sum|count|avg) ?\(/is.test(sql);
  const shown = [values ?? [], hasKeys ? rows.flatMap(Object.values) : []].flat().map((each) => brief(each));
  return statementsOf(sql).flatMap(({ code, text: sent }) => {
    const text = `${sent.replace(/\$\d+/g, "")} ${shown}`;
    return tablesIn(code.replaceAll(" join ", " from ")).map((table) => ({ table, text }));
  });
}

const changed = /^(INSERT 0|UPDATE|DELETE|MERGE) [1-9]/;
/** These are the OIDs of `pg_type`. */
const booleanType = 16;
const numberTypes = [20, 21, 23, 700, 701, 1700];
/** The server's own identifiers differ from run to run. */
const identifierTypes = [26, 28, 3220, 5069];
const identifierNames = /^(pid|pg_backend_pid|txid_current)$/;
/** Finds the statements and the columns that may have such identifiers, also as ordinary numbers or texts. */
const identifierWords = /xid|xact|xm(in|ax)|snapshot|lsn|regclass|transaction_?id|(\b|_)([op]id|txn?)(\b|_)/i;
/** The server updates its statistics in real time. */
const statistics = /\bpg_(stat(io)?_\w+|\w+_size ?\()/;

function rowsText(rows: readonly (string | null)[][], columns: { name: string; type: number }[]): string {
  const rowText = (row: readonly (string | null)[], room: number): string => {
    const text = briefList([...columns.entries()], room, ([at, { name, type }], left) => {
      const value = row[at] ?? null;
      if (identifierTypes.includes(type) || identifierNames.test(name)) return `${name}: …`;
      if (value === null || numberTypes.includes(type)) return `${name}: ${value}`;
      return `${name}: ${type === booleanType ? value === "t" : brief(value, left - name.length)}`;
    });
    return `{ ${text} }`;
  };
  return briefList(rows, 44, rowText);
}

function resultOf(
  { statements }: Request,
  messages: readonly Buffer[],
  description: Buffer | undefined,
): ResponseSummary {
  const error = errorIn(messages);
  if (error !== undefined) return { result: { kind: "error", value: abridged(error, 71) }, isFailure: true };
  const completion = messages.findLast((each) => typeOf(each) === "C");
  const [verb = "", ...counts] = completion ? new Fields(completion).string().toLowerCase().split(" ") : [];
  if (verb === "rollback" && statements.at(-1)?.code === "commit") {
    return { result: { kind: "rollback" }, isFailure: true };
  }
  const rows = rowsIn(messages.slice(messages.findLastIndex((each) => typeOf(each) === "T") + 1));
  const isChange = /^(insert|update|delete|merge)$/.test(verb);
  const fields = description && new Fields(description);
  const columns = fields?.list(() => ({ name: fields.string(), type: fields.take(18).readInt32BE(6) })) ?? [];
  const hasIds =
    statements.some(({ code }) => identifierWords.test(code)) ||
    columns.some(({ name, type }) => identifierTypes.includes(type) || identifierWords.test(name));
  let result: Result | undefined = verb === "select" ? { kind: "rows", value: "", count: 0 } : undefined;
  if (statements.some(({ code }) => statistics.test(code))) {
    result = undefined;
  } else if (rows.length > 0 && description !== undefined) {
    result = { kind: "rows", value: rowsText(rows, columns), count: rows.length };
  } else if (isChange) {
    result = { kind: "changed", verb, count: Number(counts.at(-1)) };
  }
  const isWrite = messages.some((each) => typeOf(each) === "C" && changed.test(new Fields(each).string()));
  return { result, isFailure: false, isWrite, ids: hasIds ? rows.join() : "" };
}

export class StatementReader implements ProtocolReader {
  readonly #decoder = new RequestDecoder();
  readonly #framer = new Framer();
  readonly #pending: { readonly request: Request; readonly reply: Reply }[] = [];
  /** A client may ask only once for the columns of a prepared statement. */
  readonly #descriptions = new WeakMap<object, Buffer>();
  #shown: Request | undefined;
  #previousShape = "";

  request(bytes: Buffer): RequestSummary | undefined {
    const requests = this.#decoder.push(bytes).filter((each) => each.kind === "request");
    for (const request of requests) this.#pending.push({ request, reply: new Reply(request.messages) });
    const statements = requests.flatMap((each) => each.statements);
    // A driver may send `BEGIN` together with the statement that matters.
    const main = statements.find(({ code }) => !/^(begin|start|set)\b/.test(code)) ?? statements[0];
    if (main === undefined) return undefined;
    const own = [...new Set(statements.map(shapeOf))].join("; ");
    // All commits look alike, so the statement before one tells them apart.
    const shape = /^(commit|end|rollback)\b/.test(own) ? `${this.#previousShape}; ${own}` : own;
    this.#previousShape = own;
    this.#shown = requests.findLast((each) => each.statements.length > 0);
    const { code } = statements.find((each) => /^(insert|update|delete|merge) /.test(each.code)) ?? main;
    return { name: nameOf(main), shape, table: tablesIn(code)[0], text: textOf(statements) };
  }

  response(bytes: Buffer): ResponseSummary | undefined {
    const pending = this.#pending;
    let summary: ResponseSummary | undefined;
    for (const each of pending.length > 0 ? this.#framer.push(bytes) : []) {
      // After an error, the server ignores all requests until Sync.
      while (typeOf(each) === "Z" && isFlushed(pending[0]?.request.messages ?? [])) pending.shift();
      while (pending[0]?.reply.isComplete) pending.shift();
      if (pending[0] === undefined) break;
      const { request, reply } = pending[0];
      const statement = request.prepared ?? request;
      if (typeOf(each) === "T") this.#descriptions.set(statement, each);
      reply.add(each);
      if (reply.isComplete && request === this.#shown) {
        summary = resultOf(request, reply.messages, this.#descriptions.get(statement));
      }
    }
    return summary;
  }
}
