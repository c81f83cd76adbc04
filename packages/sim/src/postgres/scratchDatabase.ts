/** A database that the simulator creates on a server, and the real connections to it. */
import { randomBytes } from "node:crypto";
import { invalidArgument } from "@quorate/base";
import { Backend } from "./backend.ts";
import { abort, dropEverything } from "./engine.ts";
import { createServerSubstitutes } from "./substitutes.ts";
import { message } from "./wire.ts";

/** Connections are used again, because opening one costs as much as a hundred statements. */
const maxIdle = 30;

/** Autovacuum would change plans and the order of rows at a real time. */
const disableAutovacuum = `DO $$ DECLARE name regclass; BEGIN
  FOR name IN SELECT oid FROM pg_class WHERE oid >= 16384 AND relkind = 'r' AND relpersistence <> 't'
    AND NOT coalesce('autovacuum_enabled=off' = ANY(reloptions), false)
  LOOP BEGIN
    EXECUTE format('LOCK %1$s IN SHARE UPDATE EXCLUSIVE MODE NOWAIT; ALTER TABLE %1$s SET (autovacuum_enabled = off)', name);
  EXCEPTION WHEN lock_not_available THEN END; END LOOP;
END $$`;

export interface LockWait {
  /** A `locktype` of `pg_locks`. */
  readonly type: string;
  readonly pids: readonly number[];
}

export class ScratchDatabase {
  version = "";
  readonly #server: URL;
  readonly #name = `quorate_sim_${randomBytes(8).toString("hex")}`;
  /** The data is thrown away, so commits need no sync. Parallel workers would change the order of rows. */
  readonly #settings = new Map(
    Object.entries({ synchronous_commit: "off", jit: "off", max_parallel_workers_per_gather: "0" }),
  );
  readonly #open = new Set<Backend>();
  readonly #idle: Backend[] = [];
  /** The simulator's own connection, which looks at the locks of the others. */
  #observer!: Backend;

  constructor(url: string) {
    this.#server = new URL(url);
  }

  async create(): Promise<void> {
    await this.#onServer(`CREATE DATABASE ${this.#name} TEMPLATE template0 ENCODING 'UTF8'`);
    try {
      const observer = await this.connect(new Map());
      const [name, version, isSuperuser] = (
        await observer.query("SELECT current_database(); SHOW server_version; SHOW is_superuser")
      ).flat();
      if (name !== this.#name) {
        throw invalidArgument(`The URL leads to ${name} instead of a new database. Connect without a proxy.`);
      }
      await observer.query(createServerSubstitutes);
      this.#observer = observer;
      this.version = String(version);
      // Otherwise, the server may notice a deadlock in the moment before the engine resolves it.
      if (isSuperuser === "on") this.#settings.set("deadlock_timeout", "1d");
    } catch (error) {
      await this.drop();
      throw error;
    }
  }

  async connect(settings: ReadonlyMap<string, string>): Promise<Backend> {
    const url = new URL(this.#server);
    const options = [...this.#settings, ...settings].map(
      ([name, value]) => `-c ${name}=${value.replace(/[\s\\]/g, "\\$&")}`,
    );
    url.pathname = `/${this.#name}`;
    url.searchParams.set("options", [...url.searchParams.getAll("options"), ...options].join(" "));
    const at = this.#idle.findLastIndex((each) => each.url === url.href);
    const backend = at < 0 ? await Backend.open(url) : (this.#idle.splice(at, 1)[0] as Backend);
    this.#open.add(backend);
    return backend;
  }

  /** Ends the session. Unlike with a closed connection, its locks are certain to be free afterwards. */
  async release(backend: Backend, isIdle: boolean): Promise<void> {
    const rollBack = [backend.isCopying ? [message("f", "")] : abort, [message("Q", "ROLLBACK")]];
    await backend.query("DISCARD ALL", ...(isIdle ? [] : rollBack));
    backend.notifications.length = 0;
    this.#idle.push(backend);
    for (const oldest of this.#idle.splice(0, this.#idle.length - maxIdle)) {
      this.#open.delete(oldest);
      oldest.close();
    }
  }

  /** Returns what each backend waits for. `pids` is empty if it does not wait. */
  async waits(backends: readonly Backend[]): Promise<readonly LockWait[]> {
    const rows = await this.#observer.query(`
      SELECT (SELECT locktype FROM pg_locks WHERE pid = waiter AND NOT granted LIMIT 1),
        to_json(pg_blocking_pids(waiter) || pg_safe_snapshot_blocking_pids(waiter))
      FROM unnest(ARRAY[${backends.map(({ pid }) => pid)}]) waiter`);
    return rows.map(([type, pids]) => ({ type: String(type), pids: JSON.parse(String(pids)) }));
  }

  async cancel(backend: Backend): Promise<void> {
    await this.#observer.query(`SELECT pg_cancel_backend(${backend.pid})`);
    await backend.answered();
  }

  async disableAutovacuum(): Promise<void> {
    await this.#observer.query(disableAutovacuum);
  }

  async empty(): Promise<void> {
    await this.#observer.query(dropEverything);
  }

  async drop(): Promise<void> {
    for (const backend of this.#open) backend.close();
    await this.#onServer(`DROP DATABASE ${this.#name} WITH (FORCE)`);
  }

  async #onServer(text: string): Promise<void> {
    const backend = await Backend.open(this.#server);
    await backend.query(text).finally(() => backend.close());
  }
}
