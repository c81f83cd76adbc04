import { postgres } from "@quorate/sim";
import { expect, it } from "vitest";
import {
  hasRealDate,
  substituteChance,
  substituteClocks,
  substituteNow,
} from "../../../packages/sim/src/postgres/substitutes.ts";
import { StatementReader } from "../../../packages/sim/src/postgres/summaries.ts";
import { substituteTimeouts } from "../../../packages/sim/src/postgres/timeouts.ts";
import { errorMessage, message } from "../../../packages/sim/src/postgres/wire.ts";
import { formatResult } from "../../../packages/sim/src/story/story.ts";

it("does not take a missing URL for PGlite", () => {
  expect(() => postgres(undefined)).toThrow("The URL of postgres(url) is missing");
});

it("rejects a query outside a run", () =>
  expect(postgres().query("SELECT 1")).rejects.toThrow("only during a run"));

it.each([
  ['SELECT pg_catalog.now(), "gen_random_uuid"()', "SELECT quorate.now(), quorate.gen_random_uuid()"],
  ["DO 'BEGIN PERFORM ''now()'', now(); END'", "DO 'BEGIN PERFORM ''now()'', quorate.now(); END'"],
  ["SET LOCAL lock_timeout = 5", "SET LOCAL quorate.lock_timeout = 5"],
  ["SELECT set_config('lock_timeout', $1, true)", "SELECT set_config('quorate.lock_timeout', $1, true)"],
  ["SELECT 'now()', E'\\' now()', $a$ now() $a$, \"localtime\", app.now(), snow() -- now()", undefined],
  ["UPDATE jobs -- all\n SET lock_timeout = 5", undefined],
])("substitutes only built-in names in %j", (text, expected = text) => {
  expect(substituteTimeouts(substituteChance(substituteClocks(text)))).toBe(expected);
});

it.each([
  ["CREATE TABLE t (at timestamp DEFAULT 'now()')", "CREATE TABLE t (at timestamp DEFAULT 'T\t \t')"],
  ["ADD at date NOT NULL DEFAULT 'NOW'", "ADD at date NOT NULL DEFAULT 'T\t \t'"],
  ["SELECT 'now'::timestamptz, timestamp 'now'", "SELECT 'T\t \t'::timestamptz, timestamp 'T'"],
  ["SET DEFAULT ('now'::text)::date", "SET DEFAULT (quorate.now()::text)::date"],
  ["AS $$ NEW.at := 'now()' $$", "AS $$ NEW.at := quorate.now() $$"],
  ["DO $$ EXECUTE 'SET DEFAULT ' || 'now()' $$", undefined],
  [
    "WHERE column_default = 'now()' OR pg_get_expr(adbin, adrelid) <> 'now()'",
    "WHERE column_default = 'quorate.now()' OR pg_get_expr(adbin, adrelid) <> 'quorate.now()'",
  ],
  ["SELECT 'call ''now()'' ', 'now()'::text -- 'now()'", undefined],
])("replaces the literals for the current time in %j", (text, expected = text) => {
  expect(substituteNow(message("Q", text), "T")).toEqual(message("Q", expected));
  expect(hasRealDate(text)).toBe(false);
});

it("shortens a statement to its table and its condition", () => {
  const columns = ["id", "owner", "balance", "currency", "created_at", "updated_at", "deleted_at"];
  const text = `select ${columns.map((name) => `"wallets"."${name}"`).join(", ")}\n from "wallets" where "wallets"."id" = 7`;
  expect(new StatementReader().request(message("Q", text))).toMatchObject({
    name: "SELECT wallets",
    text: "select … from wallets where wallets.id = 7",
  });
});

it("leaves values out of a shape, and tells commits apart by the previous statement", () => {
  const reader = new StatementReader();
  const texts = ["INSERT INTO t VALUES (1, 'a;b'), (-2, NULL)", "COMMIT"];
  expect(texts.map((text) => reader.request(message("Q", text))?.shape)).toEqual([
    "insert into t values (?)",
    "insert into t values (?); commit",
  ]);
});

it.each([
  ["UPDATE t SET n = 1", "updates 2 rows", message("C", "UPDATE 2")],
  ["SELECT n_dead_tup FROM pg_stat_user_tables", "", message("C", "SELECT 0")],
  ["COMMIT", "rolls back", message("C", "ROLLBACK")],
  ["DELETE FROM t", "throws 40P01: deadlock detected", errorMessage("40P01", "deadlock detected")],
])("tells that %s %s", (text, expected, result) => {
  const reader = new StatementReader();
  reader.request(message("Q", text));
  const response = reader.response(Buffer.concat([result, message("Z", Buffer.from("I"))]));
  expect(response && formatResult(response.result)).toBe(expected);
});
