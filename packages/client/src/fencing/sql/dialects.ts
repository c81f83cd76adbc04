/** Differences between databases: identifiers and placeholders. */
import { invalidArgument, QuorateError, showValue } from "@quorate/base";

/** Use `mysql` for MariaDB. */
export type SqlDialect = "postgresql" | "mysql" | "sqlite";

export const sqlDialects: readonly SqlDialect[] = ["postgresql", "mysql", "sqlite"];

/** A parameterized statement. `params` holds the values for the placeholders in `text`. */
export interface SqlStatement {
  readonly text: string;
  readonly params: readonly unknown[];
}

/** PostgreSQL silently truncates identifiers to 63 bytes, so longer names could collide. */
const identifier = /^[A-Za-z_][A-Za-z0-9_]{0,62}$/;

/** Validates and quotes an identifier. A table name may include a schema, as in `billing.fence`. */
export function quotedName(dialect: SqlDialect, name: string, kind: "table" | "column"): string {
  const parts = typeof name === "string" ? name.split(".") : [];
  const most = kind === "table" ? 2 : 1;
  if (parts.length < 1 || parts.length > most || !parts.every((part) => identifier.test(part))) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      `Invalid ${kind} name ${showValue(name)}: use at most 63 letters, digits or underscores, and do not start ` +
        `with a digit.${kind === "table" ? " The form schema.table is also allowed." : ""}`,
    );
  }
  const mark = dialect === "mysql" ? "`" : '"';
  return parts.map((part) => `${mark}${part}${mark}`).join(".");
}

/** `ordinal` starts at 1. */
export function placeholder(dialect: SqlDialect, ordinal: number): string {
  return dialect === "postgresql" ? `$${ordinal}` : "?";
}

export function unknownDialect(dialect: never): never {
  throw invalidArgument(`Unknown dialect ${showValue(dialect)}: expected one of ${sqlDialects.join(", ")}.`);
}
