/**
 * Runs Debian's PostgreSQL or MariaDB on a free port in a temporary directory. Syncing is disabled, because
 * no test depends on their durability.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { chownSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Connection, createConnection } from "mysql2/promise";
import { Client } from "pg";
import { freePortBlock } from "quorate/internal/freePorts";
import type { OpenConnection, Row, SqlWorld } from "../../client/fencing/sqlWorld.ts";
import { nobody, postgresqlIsMissing, postgresqlPrograms } from "./requirements.ts";
import { until, within } from "./waiting.ts";

export interface DatabaseServer extends SqlWorld, AsyncDisposable {
  readonly url: string;
}

interface Started {
  readonly child: ChildProcess;
  readonly log: () => string;
}

function start(command: string, args: readonly string[], identity: { uid?: number; gid?: number }): Started {
  const child = spawn(command, args, { ...identity, stdio: ["ignore", "ignore", "pipe"] });
  let log = "";
  child.stderr?.setEncoding("utf8").on("data", (text: string) => {
    log = (log + text).slice(-10_000);
  });
  return { child, log: () => log };
}

async function stop({ child, log }: Started, signal: NodeJS.Signals, folder: string): Promise<void> {
  const ended = new Promise<void>((resolve) => {
    if (child.exitCode !== null || child.signalCode !== null) resolve();
    else child.once("exit", () => resolve());
  });
  child.kill(signal);
  await within("the database to exit", ended).catch((error: Error) => {
    child.kill("SIGKILL");
    throw new Error(`${error.message}: ${log()}`);
  });
  rmSync(folder, { recursive: true, force: true });
}

async function firstConnection<T>(server: Started, connect: () => Promise<T>): Promise<T> {
  return until(`the database takes connections: ${server.log()}`, async () => {
    const { exitCode } = server.child;
    if (exitCode !== null) throw new Error(`The database ended with ${exitCode}: ${server.log()}`);
    return connect();
  });
}

/** The user `postgres` needs no password, and all other users need one. */
export async function startPostgresql(): Promise<DatabaseServer> {
  const bin = postgresqlPrograms();
  if (bin === undefined) throw new Error(postgresqlIsMissing);
  const folder = mkdtempSync(join(tmpdir(), "quorate-postgresql-"));
  const identity = nobody();
  if (identity.uid !== undefined) chownSync(folder, identity.uid, identity.gid ?? identity.uid);
  const data = join(folder, "data");
  const init = ["-A", "trust", "-U", "postgres", "-E", "UTF8", "--no-sync", "-D", data];
  execFileSync(join(bin, "initdb"), init, { ...identity, cwd: folder, stdio: "pipe" });
  writeFileSync(join(data, "pg_hba.conf"), "host all postgres all trust\nhost all all all scram-sha-256\n");
  const port = await freePortBlock(1);
  const settings = ["listen_addresses=127.0.0.1", "unix_socket_directories=", "fsync=off"];
  const server = start(
    join(bin, "postgres"),
    ["-D", data, "-p", String(port), ...settings.flatMap((setting) => ["-c", setting])],
    identity,
  );
  const open = async (): Promise<Client> => {
    const client = new Client({ host: "127.0.0.1", port, user: "postgres", database: "postgres" });
    await client.connect();
    // The next query also reports a closed connection.
    client.on("error", () => {});
    return client;
  };
  const observer = await firstConnection(server, open);
  return {
    dialect: "postgresql",
    url: `postgres://postgres@127.0.0.1:${port}/postgres`,
    connect: async () => postgresqlConnection(await open(), observer),
    async [Symbol.asyncDispose]() {
      await observer.end();
      await stop(server, "SIGINT", folder);
    },
  };
}

function postgresqlConnection(client: Client, observer: Client): OpenConnection {
  const { processID } = client as Client & { readonly processID: number };
  return {
    query: (text, params = []) => client.query(text, params),
    rows: async (text) => (await client.query<Row>(text)).rows,
    async isWaiting() {
      const { rows } = await observer.query("SELECT pg_blocking_pids($1) <> '{}' AS waits", [processID]);
      return rows[0]?.waits === true;
    },
    close: () => client.end(),
  };
}

export async function startMariadb(): Promise<DatabaseServer> {
  const folder = mkdtempSync(join(tmpdir(), "quorate-mariadb-"));
  mkdirSync(join(folder, "data"));
  const port = await freePortBlock(1);
  const server = start(
    "mariadbd",
    [
      "--no-defaults",
      `--datadir=${join(folder, "data")}`,
      `--socket=${join(folder, "socket")}`,
      `--pid-file=${join(folder, "pid")}`,
      `--port=${port}`,
      "--bind-address=127.0.0.1",
      // Avoids creating user tables. The server is temporary and listens only on loopback.
      "--skip-grant-tables",
      "--skip-networking=0",
      "--innodb-flush-log-at-trx-commit=0",
      "--innodb-buffer-pool-size=16M",
      ...(process.getuid?.() === 0 ? ["--user=root"] : []),
    ],
    {},
  );
  const open = (database?: string): Promise<Connection> =>
    createConnection({ host: "127.0.0.1", port, user: "root", ...(database ? { database } : {}) });
  const observer = await firstConnection(server, open);
  await observer.query("CREATE DATABASE test");
  return {
    dialect: "mysql",
    url: `mysql://root@127.0.0.1:${port}/test`,
    async connect() {
      const connection = await open("test");
      // Dropping a table that is still in use should fail quickly. The default timeout is one day.
      await connection.query("SET SESSION lock_wait_timeout = 10");
      return mariadbConnection(connection, observer);
    },
    async [Symbol.asyncDispose]() {
      await observer.end();
      await stop(server, "SIGTERM", folder);
    },
  };
}

// The lock tables of information_schema are not refreshed while they are being polled.
const lockWaits = "SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_current_waits'";

function mariadbConnection(connection: Connection, observer: Connection): OpenConnection {
  // The next query also reports a closed connection.
  connection.on("error", () => {});
  return {
    query: (text, params = []) => connection.query(text, params),
    rows: async (text) => (await connection.query(text))[0] as Row[],
    async isWaiting() {
      // The count is global, but no other connection can be waiting at this point.
      const [rows] = await observer.query(lockWaits);
      return Number((rows as Row[])[0]?.Value) > 0;
    },
    close: () => connection.end(),
  };
}
