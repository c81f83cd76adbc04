import { Duplex } from "node:stream";
import { invalidArgument } from "@quorate/base";
import { parseValue, text as textSchema } from "@quorate/base/options";
import type { Pool } from "pg";
import { acceptors, oncePerRun, requireRun } from "../nodejs/net/endpoint.ts";
import { follow, inRealTime } from "../nodejs/runtime/context.ts";
import type { Run } from "../nodejs/runtime/run.ts";
import { type CallSite, currentSite } from "../story/callSites.ts";
import { formatCall } from "../story/story.ts";
import { Database } from "./database.ts";
import { requirePg } from "./engine.ts";
import { accessesOf, StatementReader } from "./summaries.ts";
import { message } from "./wire.ts";

/** A PostgreSQL database that a test can use as a host. It is empty at the start of each run. */
export interface Postgres {
  /**
   * Runs SQL in a transaction of its own, which no fault affects. Values have the same types as with `pg`. Without
   * `values`, the text may have several statements, and the result is that of the last. Rejects with the error of the
   * database, or with `INVALID_ARGUMENT` outside a run.
   */
  query<Row = Record<string, unknown>>(
    text: string,
    values?: readonly unknown[],
  ): Promise<{ rows: Row[]; rowCount: number }>;
}

/** Returns a database in PGlite, which runs one transaction at a time. It needs the package `@electric-sql/pglite`. */
export function postgres(): Postgres;
/**
 * Returns a database on the PostgreSQL server at `url`, where transactions overlap. The simulator creates the database,
 * and drops it after the test. Throws `INVALID_ARGUMENT` if `url` is undefined or invalid.
 */
export function postgres(url: string | undefined): Postgres;
export function postgres(...given: readonly (string | undefined)[]): Postgres {
  const [url] = given;
  // The message omits the value, which may contain a password.
  if (
    given.length > 0 &&
    !(typeof url === "string" && /^postgres(ql)?:\/\//.test(url) && URL.canParse(url))
  ) {
    throw invalidArgument(
      `The URL of postgres(url) is ${url ? "invalid" : "missing"}. Pass a string such as ` +
        '"postgres://user:password@localhost:5432/postgres", or no argument to use PGlite.',
    );
  }
  const open = oncePerRun<{ readonly database: Database; pool?: Pool; site?: CallSite }>((run) => ({
    database: new Database(url, run),
  }));
  const handle: Postgres = {
    async query(text, values) {
      parseValue(textSchema, text, "The text of a query");
      const run = requireRun("query()");
      const own = open(run);
      own.site = currentSite();
      const answered = inRealTime(() => {
        own.pool ??= poolOf(own.database, run, () => own.site);
        return own.pool.query(text, values as unknown[]);
      });
      const results = await follow(run, "world", formatCall("query", [text]), answered);
      const { rows = [], rowCount } = [results].flat().at(-1) ?? {};
      run.story.examined?.push(...accessesOf(text, values, rows));
      return { rows, rowCount: rowCount ?? rows.length };
    },
  };
  acceptors.set(handle, {
    reader: () => new StatementReader(),
    accept: (client, { run }) => open(run).database.accept(client, true),
  });
  return handle;
}

/** The ReadyForQuery message of a session that is in a transaction. */
const inTransaction = message("Z", Buffer.from("T"));

/** The pool starts no timers, and its connections have no latency. */
function poolOf(database: Database, run: Run, lastSite: () => CallSite | undefined): Pool {
  const connect = (): Duplex => {
    const push = (bytes: Buffer | null): void => {
      if (bytes?.subarray(-inTransaction.length).equals(inTransaction)) {
        run.refuse("query() has left a transaction open", "Send BEGIN and COMMIT in one call.", lastSite());
      }
      run.world.scheduler.schedule(0, undefined, () => stream.push(bytes));
    };
    const end = (): void => push(null);
    const server = database.accept({ write: push, end, reset: end, lastSite }, false);
    const stream = new Duplex({
      read() {},
      write(bytes, _encoding, done) {
        server.write(bytes);
        done();
      },
    }).on("close", server.end);
    // `pg` expects a `net.Socket`, but uses only these of its methods.
    return Object.assign(stream, {
      setNoDelay() {},
      ref() {},
      connect: () => queueMicrotask(() => stream.emit("connect")),
    });
  };
  const pool = new (requirePg().Pool)({ stream: connect, user: "test", ssl: false, idleTimeoutMillis: 0 });
  return pool.on("error", (error) => run.fail(error));
}
