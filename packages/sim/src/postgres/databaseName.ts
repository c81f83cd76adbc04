/** Only comparisons and rows get the name that the service expects, so the catalogs still agree with each other. */
import type { Peer } from "./engine.ts";
import { quoted, type Rewrite, rewriting, type Statement, unquoted } from "./sql.ts";

/** A client connects to one of these to create its own database. */
const maintenance = /^(postgres|template[01])$/;
const creation = /^create database ("(?:[^"]|"")+"|\S+)/i;
const column = String.raw`(?:\w+\.)?"?\b(?:datname|(?:table|constraint)_catalog|current_database\(\))"?`;
const lookup = /\bdatname"?\)?\s*(?:=|in)\s*(?:(?:lower)?\()?'([^']*)'/i;
const compared = String.raw`(?<=(?:=|<>)\s*(?:lower\()?)${column}|${column}(?=\)?\s*(?:[=!~|]|<>|(?:not|in|i?like)\b))`;
const withName = rewriting<[name: string]>(compared, ({ found }, _isInBody, name) => {
  return `replace(${found}, current_database(), ${quoted(name)})`;
});
/** A driver may prepare the first lookup before it sends the name. Any operand then counts as the name. */
const equality = String.raw`(?<left>${column}\)?\s*=\s*(?:lower\()?)(?<right>'[^']*'|\$\d+)`;
const withAnyName = rewriting(equality, ({ left, right }) => {
  return `${left}coalesce(nullif(${right}::text, ${right}), current_database())`;
});

export class DatabaseName {
  /** The first name that the service has connected to, looked up or created. */
  value: string | undefined;

  use(name: string | undefined): void {
    if (!maintenance.test(name ?? "postgres")) this.value ??= name;
  }

  /** Notes the name in a request, and returns how to translate its SQL. */
  follow(statements: readonly Statement[], peer: Peer): Rewrite {
    for (const { code, text } of statements) {
      if (code.includes("pg_database")) this.use(lookup.exec(text)?.[1]);
    }
    if (statements.length === 1 && statements[0]?.code.match(/^grant .* on database /)) {
      return () => "DO $$BEGIN END$$";
    }
    const token = creation.exec(statements[0]?.text ?? "")?.[1];
    if (token === undefined) return (text) => (this.value ? withName(text, this.value) : withAnyName(text));
    const name = token.startsWith('"') ? unquoted(token) : token.toLowerCase();
    const before = this.value;
    this.use(name);
    const remedy = `This host has one database, "${before}". Give ${token} its own postgres() under another host name.`;
    if (name !== this.value && !maintenance.test(name)) {
      throw peer.refuse(`Cannot simulate CREATE DATABASE ${token}`, remedy);
    }
    const error = `RAISE duplicate_database USING MESSAGE = ${quoted(`database "${name}" already exists`)};`;
    return () => `DO $$BEGIN ${this.value === before ? error : ""} END$$`;
  }
}
