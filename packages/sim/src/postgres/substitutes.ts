/**
 * Replaces the functions of PostgreSQL that use real time or real chance. The calls are rewritten, because
 * `CURRENT_TIMESTAMP` is a keyword, and because a service may change its `search_path`.
 */
import { type Rewrite, rewriting } from "./sql.ts";
import { Fields, fieldsOf, message, typeOf, withParameter, withSql } from "./wire.ts";

/** The parameters, the result type and the body of each function. */
type Functions = Readonly<Record<string, readonly [string, string, string]>>;

/** `random()` follows the seed of the session. */
const randomHex = "md5(random()::text)";
const uuid = (hex: string, version: number) =>
  ["", "uuid", `overlay(overlay(${hex} placing '${version}' from 13) placing '8' from 17)::uuid`] as const;
const timeHex = "lpad(to_hex((extract(epoch from clock_timestamp()) * 1000)::bigint), 12, '0')";

const volatile: Functions = {
  gen_random_uuid: uuid(randomHex, 4),
  uuid_generate_v1: uuid(randomHex, 1),
  uuid_generate_v1mc: uuid(randomHex, 1),
  uuid_generate_v4: uuid(randomHex, 4),
  uuidv4: uuid(randomHex, 4),
  uuidv7: uuid(`overlay(${randomHex} placing ${timeHex} from 1)`, 7),
  gen_random_bytes: [
    "int",
    "bytea",
    `substr(decode(string_agg(${randomHex}, ''), 'hex'), 1, $1) FROM generate_series(0, $1 / 16)`,
  ],
  // The session has waited before the statement.
  pg_sleep: ["float8", "void", "pg_sleep(0)"],
};

/** The two times of `setClock` are a setting of the session, which the substitutes read. */
const reading = (at: number): string =>
  `to_timestamp((current_setting('quorate.clock')::float8[])[${at}] / 1000)`;
const rounded = (type: string) =>
  ["int = 6", type, `pg_catalog.timestamptz(${reading(1)}, $1)::${type}`] as const;

const clocks: Functions = {
  now: ["", "timestamptz", reading(1)],
  transaction_timestamp: ["", "timestamptz", reading(1)],
  statement_timestamp: ["", "timestamptz", reading(2)],
  clock_timestamp: ["", "timestamptz", reading(2)],
};

const keywords: Functions = {
  current_timestamp: rounded("timestamptz"),
  current_time: rounded("timetz"),
  current_date: rounded("date"),
  localtimestamp: rounded("timestamp"),
  localtime: rounded("time"),
};

/**
 * A transaction that has waited for an advisory lock may still read the catalogs from a stale cache. That depends on
 * what its backend did in earlier runs, while the new backend of a real replica has no cache. Opening a relation
 * refreshes the cache, so each substitute does that after it has got the lock.
 */
const locks = ["pg_advisory_lock", "pg_advisory_xact_lock"];
const lockDefinitions = locks.flatMap((name) =>
  [
    ["bigint", "$1"],
    ["int, int", "$1, $2"],
  ].map(
    ([parameters, given]) =>
      `CREATE FUNCTION quorate.${name}(${parameters}) RETURNS void LANGUAGE plpgsql STRICT AS ` +
      `$$BEGIN PERFORM pg_catalog.${name}(${given}); PERFORM pg_relation_size('pg_am'); END$$`,
  ),
);

/** Returns the SQL that gives a session the virtual start times of its transaction and its statement. */
export function setClock(transactionMs: number, statementMs: number): string {
  return `SET quorate.clock = '{${transactionMs},${statementMs}}'`;
}

const namesOf = (functions: Functions): string => Object.keys(functions).join("|");
/** Matches a call of one of the functions, with or without a schema or quotes, but not its definition. */
const callOf = (names: string): string =>
  String.raw`(?=\S)(?<![\w."$]|\bfunction\s+(?:if exists )?)(?:"?(?:pg_catalog|public|extensions)"?\.)?"?(?<name>${names})"?(?=\s*\()`;

/** Both engines need this. */
export const substituteChance: Rewrite = rewriting(
  callOf(namesOf(volatile)),
  ({ name }) => `quorate.${name}`,
);

/** Only a server needs this, because PGlite's own clock is virtual, and no transaction waits there. */
export const substituteClocks: Rewrite = rewriting(
  String.raw`${callOf([namesOf(clocks), ...locks].join("|"))}|\b(?<![\w."$]|\bas\s+)(?<keyword>${namesOf(keywords)})\b(?<open>\s*\()?`,
  ({ name, keyword, open = "()" }) => `quorate.${name ?? keyword + open}`,
);

const timeType = String.raw`\b(?:date|time|timetz|timestamp|timestamptz)\b`;
/**
 * The strings that PostgreSQL converts to the time at which it parses them (§8.5.1.4). A bare `'now'` may be a word,
 * so it needs a type. If it is cast through `text`, the conversion happens at each use.
 */
const nowLiteral = [
  String.raw`(?<late>'now'(?=\s*::\s*text\s*\)?\s*::\s*${timeType}))`,
  String.raw`(?<typed>(?:${timeType}|\bzone)\s*)'now(?:\(\))?'`,
  // A migration may compare the text of a default.
  String.raw`(?<compared>(?:_default|pg_get_expr\([^)]*\))"?\s*(?:=|<>|!=)\s*)'now\(\)'`,
  String.raw`(?<operator>(?:[=<>]|\bdefault)\s*)?'now\(\)'(?!\s*::\s*text)`,
  String.raw`'now'(?:(?=\s*::\s*${timeType})|(?<=${timeType}[^,;']{0,60}\bdefault\s*'now'))`,
].join("|");
const nowLiterals = new RegExp(nowLiteral, "gi");
const realDate =
  /'now'|'(today|tomorrow|yesterday)' ?:: ?(date|time)|\b(date|timestamp|timestamptz) '(today|tomorrow|yesterday)'/i;

/** Follows a time that replaces a string of unknown type. A time type drops it, and a text keeps it. */
const timeMark = "\t \t";
const markedTime = new RegExp(String.raw`\d:\d\d[\d:.+Z-]*[ A-Z]*${timeMark}`);

/** True if a row shows that a string that `substituteNow` took for a time was meant as text. */
export function hasTimeAsText(bytes: Buffer): boolean {
  return typeOf(bytes) === "D" && bytes.includes(timeMark) && markedTime.test(bytes.toString("latin1"));
}

export function hasNowLiteral(text: string): boolean {
  return text.search(nowLiterals) >= 0;
}

/** True if `text` has a literal that reads the clock of a server, and that `substituteNow` leaves. */
export function hasRealDate(text: string): boolean {
  return realDate.test(text) && realDate.test(text.replace(nowLiterals, ""));
}

const rewriteNow = rewriting(
  nowLiteral,
  ({ compared, found = "", late, operator, typed }, isInBody, now: string) => {
    if (typed !== undefined) return `${typed}'${now}'`;
    if (compared !== undefined) return `${compared}'quorate.now()'`;
    if (late === undefined && !isInBody) return `${operator ?? ""}'${now}${timeMark}'`;
    // The body of a function is parsed when it is called. It may also use the string to build a statement.
    return found.toLowerCase() === "'now()'" ? found : `${operator ?? ""}quorate.now()`;
  },
);

/** Replaces `'now()'` and its relatives in a message with the constant `now`. Only a server needs this. */
export function substituteNow(bytes: Buffer, now: string): Buffer {
  if (!/now/i.test(bytes.toString("latin1"))) return bytes;
  const rewritten = withSql(bytes, (sql) => rewriteNow(sql, now));
  return withParameter(rewritten, /^now(\(\))?$/i, now + timeMark);
}

const substituted = new RegExp(
  String.raw`\bquorate\.(?:(${[namesOf({ ...volatile, ...clocks }), ...locks].join("|")})(?=\()|"(${namesOf(keywords)})"(?:\(\))?)|\bquorate_sim_[\da-f]+\b`,
  "g",
);

/** Restores the names of functions and of the database, because an ORM changes a column whose default seems wrong. */
export function hideSubstitutes(bytes: Buffer, database: string): Buffer {
  if (typeOf(bytes) !== "D" || !bytes.includes("quorate")) return bytes;
  const restore = (_: string, name?: string, keyword?: string): string =>
    name ?? keyword?.toUpperCase() ?? Buffer.from(database).toString("latin1");
  const values = new Fields(bytes).values("latin1");
  return message("D", ...fieldsOf(values.map((value) => value?.replace(substituted, restore) ?? null)));
}

function definitions(functions: Functions, volatility: string): string[] {
  return Object.entries(functions).map(
    ([name, [parameters, type, body]]) =>
      `CREATE FUNCTION quorate.${name}(${parameters}) RETURNS ${type} LANGUAGE sql ${volatility} AS $$SELECT ${body}$$`,
  );
}

export const createSubstitutes: string = [
  "CREATE SCHEMA quorate",
  "GRANT USAGE ON SCHEMA quorate TO PUBLIC",
  ...definitions({ ...clocks, ...keywords }, "STABLE"),
  ...definitions(volatile, "VOLATILE"),
].join(";");

/** What a server needs. The substitutes of random values must read the virtual clock too. */
export const createServerSubstitutes: string = [substituteClocks(createSubstitutes), ...lockDefinitions].join(
  ";",
);
