import { type SqlConnection, type SqlDialect, StaleTermError, sqlFence } from "@quorate/client/fencing/sql";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { rowStatements } from "../../../packages/client/src/fencing/sql/statements.ts";

const dialects: readonly SqlDialect[] = ["postgresql", "mysql", "sqlite"];
const operation = { resource: "billing", term: 7 };

/** A fake connection that selects its result by the prefix of the statement. */
function scripted(
  answers: Readonly<Record<string, unknown>>,
): SqlConnection & { readonly queries: string[] } {
  const queries: string[] = [];
  return {
    queries,
    query(text) {
      queries.push(text);
      const known = Object.keys(answers).find((words) => text.startsWith(words));
      return known === undefined ? { rows: [] } : answers[known];
    },
  };
}

describe("validation rejects", () => {
  it.each([
    ["a name with a quote", 'a"b'],
    ["a name that is longer than PostgreSQL keeps", "x".repeat(64)],
    ["a name with three parts", "a.b.c"],
    ["an empty name", ""],
    ["a name that starts with a digit", "1a"],
  ])("%s", (_title, table) => {
    for (const dialect of dialects) expect(() => sqlFence(dialect, { table })).toThrow(/table/);
  });

  it("an unknown dialect and invalid timeouts", () => {
    expect(() => sqlFence("oracle" as SqlDialect)).toThrow(/postgresql, mysql, sqlite/);
    expect(() => sqlFence("mysql", { lockTimeoutMs: 0 })).toThrow(/lockTimeoutMs/);
    expect(() => sqlFence("mysql", { idleTimeoutMs: 3_600_001 })).toThrow(/3600001/);
  });

  it.each([0, -1, 1.5, 2 ** 53, Number.NaN, "7", undefined, 7n])("the term %s", async (term) => {
    const connection = scripted({});
    const wrong = { resource: "billing", term: term as number };
    const fence = sqlFence("postgresql");
    await expect(fence.guard(connection, wrong)).rejects.toThrow(/term/);
    await expect(fence.transaction(connection, wrong)).rejects.toThrow(/term/);
    const row = { table: "invoice", key: { id: 1 }, set: {}, term: term as number };
    await expect(fence.updateRow(connection, row)).rejects.toThrow(/term/);
    expect(connection.queries).toEqual([]);
  });

  it.each(["", "x".repeat(256), "Straße", "a\nb", 7])("the resource %s", async (resource) => {
    const named = { resource: resource as string, term: 7 };
    for (const dialect of dialects) {
      await expect(sqlFence(dialect).guard(scripted({}), named)).rejects.toThrow(/resource/);
    }
  });

  it("a null key, an empty key, and a write to the fence column", () => {
    const dialect = "sqlite";
    const row = { table: "invoice", set: {}, term: 7 };
    expect(() => rowStatements(dialect, { ...row, key: { id: null } })).toThrow(/"id"/);
    expect(() => rowStatements(dialect, { ...row, key: {} })).toThrow(/key/);
    expect(() => rowStatements(dialect, { ...row, key: { id: 1 }, set: { fence: 3 } })).toThrow(/fence/);
    expect(() => rowStatements(dialect, { ...row, key: { 'i"d': 1 } })).toThrow(/column/);
  });

  it("a value that MySQL drivers would expand into SQL", () => {
    const row = { table: "invoice", key: { id: 42 }, set: { paid: true }, term: 7 };
    for (const value of [{ id: 1 }, [1, 2], new Map()]) {
      expect(() => rowStatements("mysql", { ...row, key: { id: value } })).toThrow(
        /"id" is an object or an array/,
      );
      expect(() => rowStatements("mysql", { ...row, set: { paid: value } })).toThrow(/"paid" is an object/);
    }
    const plain = { at: new Date(0), raw: new Uint8Array(1), none: null, text: "{}", big: 1n };
    expect(rowStatements("mysql", { ...row, set: plain }).write.params).toContain(plain.at);
    expect(rowStatements("postgresql", { ...row, set: { tags: [1] } }).write.params).toContainEqual([1]);
  });
});

describe("statements", () => {
  it("pass user values only as parameters", async () => {
    const textsOf = async (dialect: SqlDialect, given: typeof operation): Promise<string> => {
      const connection = scripted({ INSERT: [{ term: given.term }], SELECT: [{ term: given.term }] });
      await sqlFence(dialect).transaction(connection, given);
      // The markers of MySQL have only a hash of the resource, and the digits of the term.
      return connection.queries.join("\n").replace(/'\t[\da-f]{32}[!:~]'|':[\da-z]+'/g, "marker");
    };
    const operations = fc.record({
      resource: fc.stringMatching(/^[\x20-\x7e]{1,255}$/),
      term: fc.integer({ min: 1 }),
    });
    await fc.assert(
      fc.asyncProperty(fc.constantFrom(...dialects), operations, async (dialect, given) => {
        expect(await textsOf(dialect, given)).toBe(await textsOf(dialect, operation));
      }),
    );
  });

  it("number the row fence parameters in text order", () => {
    const row = { table: "billing.invoice", key: { id: 42, year: 2026 }, set: { paid: true }, term: 7 };
    expect(rowStatements("postgresql", row)).toEqual({
      write: {
        text:
          'UPDATE "billing"."invoice" SET "paid" = $1, "fence" = $2 WHERE "id" = $3 AND "year" = $4 AND CAST("fence" AS bigint) <= $5' +
          ' RETURNING "fence" AS term',
        params: [true, 7, 42, 2026, 7],
      },
      lookup: {
        text: 'SELECT "fence" AS term FROM "billing"."invoice" WHERE "id" = $1 AND "year" = $2',
        params: [42, 2026],
      },
    });
  });
});

describe("driver results", () => {
  const granted: readonly (readonly [string, unknown])[] = [
    ["pg, which returns a bigint as text", { rows: [{ term: "7" }], rowCount: 1 }],
    ["PGlite", { rows: [{ term: 7 }], affectedRows: 1 }],
    ["a driver with bigints", { rows: [{ term: 7n }] }],
    ["SQLite's drivers", [{ term: 7 }]],
  ];

  it.each(granted)("pass the guard: %s", async (_title, answer) => {
    await sqlFence("postgresql").guard(scripted({ INSERT: answer }), operation);
  });

  it("pass the guard: mysql2, whose upsert returns no rows", async () => {
    const header = { affectedRows: 0, insertId: 0 };
    await sqlFence("mysql").guard(
      scripted({ INSERT: [header, undefined], SELECT: [[{ term: 7 }], []] }),
      operation,
    );
  });

  it.each<[string, SqlDialect, Readonly<Record<string, unknown>>]>([
    ["no rows at all", "postgresql", {}],
    ["undefined", "postgresql", { INSERT: undefined, SELECT: undefined }],
    ["rows as arrays", "postgresql", { INSERT: { rows: [[7]] } }],
    ["a different term", "postgresql", { INSERT: { rows: [{ term: 6 }] } }],
    ["a non-integer term", "postgresql", { INSERT: { rows: [{ term: "7.0" }] } }],
    ["null", "postgresql", { INSERT: { rows: [{ term: null }] } }],
    [
      "the header alone",
      "mysql",
      { INSERT: [{ affectedRows: 2 }, undefined], SELECT: [{ affectedRows: 1 }, undefined] },
    ],
    ["an older term", "mysql", { SELECT: [[{ term: 6 }], []] }],
    ["two rows", "mysql", { SELECT: [[{ term: 7 }, { term: 7 }], []] }],
  ])("never pass the guard: %s", async (_title, dialect, answers) => {
    const refused = sqlFence(dialect).guard(scripted(answers), operation);
    await expect(refused).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });

  it("with a newer term cause StaleTermError and a rollback", async () => {
    const connection = scripted({ INSERT: { rows: [] }, SELECT: { rows: [{ term: "9" }] } });
    const refused = sqlFence("postgresql").transaction(connection, operation, () =>
      connection.query("my work", []),
    );
    await expect(refused).rejects.toEqual(new StaleTermError("billing", 7, 9));
    expect(connection.queries).not.toContain("my work");
    expect(connection.queries.at(-1)).toBe("ROLLBACK");
    expect(connection.queries).not.toContain("COMMIT");
  });

  it("that are database errors are rethrown unchanged", async () => {
    const broken: SqlConnection = {
      query: (text) => (text.startsWith("INSERT") ? Promise.reject(new Error("lock timeout")) : { rows: [] }),
    };
    await expect(sqlFence("sqlite").transaction(broken, operation)).rejects.toThrow("lock timeout");
  });
});

it("a row update refuses a condition that it would not apply", () => {
  const update = { table: "invoice", key: { id: 1 }, set: { paid: true }, term: 7, where: { paid: false } };
  expect(() => rowStatements("postgresql", update)).toThrow("Unknown option where");
});
