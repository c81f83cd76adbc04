/** What PGlite and a PostgreSQL server have in common. */
import { createRequire } from "node:module";
import type { Run } from "../nodejs/runtime/run.ts";
import type { Statement } from "./sql.ts";
import { isFlushed, message, sync } from "./wire.ts";

/** A request as an engine gets it. */
export interface EngineRequest {
  readonly messages: readonly Buffer[];
  readonly statements: readonly Statement[];
  /** The requests that the engine sends first, and whose replies it drops. */
  readonly preparations: readonly (readonly Buffer[])[];
}

/** A connection as an engine sees it. */
export interface Peer {
  readonly id: number;
  readonly run: Run;
  /** False for the connections of `query()`. */
  readonly isService: boolean;
  readonly settings: ReadonlyMap<string, string>;
  /** `partial` means that the last reply did not end with ReadyForQuery, as while a cursor is read. */
  readonly status: "idle" | "transaction" | "failed" | "partial";
  /** Whether the last transaction was committed. */
  readonly hasCommitted: boolean;
  /** Takes the reply to the current work. `error` replaces the error in it. */
  finish(reply: readonly Buffer[], error?: Buffer): void;
  notify(notification: Buffer): void;
  /** Fails the run, and names the line that has sent the last request. */
  refuse(what: string, remedy: string): Error;
  expire(error: Buffer): void;
  /** Ends the session, even during a statement. */
  terminate(): void;
}

/** Serves one run at a time, and one call at a time. A call ends when all work has finished or waits for a lock. */
export interface Engine {
  readonly version: string;
  /** Returns why the engine cannot run a statement, and the remedy. */
  refusal(statement: Statement, peer: Peer): string | undefined;
  /** Returns false if the peer must wait for its turn. */
  admits(peer: Peer): boolean;
  /** Called before a request that writes and commits. Returns true if others can work between the two. */
  overlapsWrite(peer: Peer): boolean;
  send(peer: Peer, work: EngineRequest): Promise<void>;
  /** Fails the work of a peer that waits for a lock. */
  interrupt?(peer: Peer, error: Buffer): Promise<void>;
  disconnect(peer: Peer): Promise<void>;
  /** Ends all sessions, and empties the database. */
  reset(): Promise<void>;
  /** Called after a search, or after a run outside a search. Returns true if the engine can be used again. */
  retire(hasPassed: boolean): Promise<boolean>;
}

/** A request with a syntax error, which aborts the current transaction. */
export const abort: readonly Buffer[] = [message("P", "", "interrupted", Buffer.alloc(2)), sync];

/** Returns work that fails in place of the given work. */
export function failing({ messages }: EngineRequest): EngineRequest {
  return {
    messages: isFlushed(messages) ? abort.with(-1, message("H")) : abort,
    statements: [],
    preparations: [],
  };
}

export function setSeed({ run }: Peer): string {
  return `SET seed = ${run.random("postgres").fraction()}`;
}

/** This is several times faster than a new database, and open sessions can stay. */
export const dropEverything: string = `DO $$ DECLARE command text; BEGIN
  FOR command IN
    SELECT format('DROP EVENT TRIGGER %I', evtname) FROM pg_event_trigger
    UNION ALL SELECT format('DROP EXTENSION IF EXISTS %I CASCADE', extname) FROM pg_extension WHERE extname <> 'plpgsql'
    UNION ALL SELECT format('DROP PUBLICATION %I', pubname) FROM pg_publication
    UNION ALL SELECT format('SELECT lo_unlink(%s)', oid) FROM pg_largeobject_metadata
    UNION ALL SELECT format('DROP SCHEMA IF EXISTS %I CASCADE', nspname) FROM pg_namespace
      WHERE nspname !~ '^(pg_|information_schema$|quorate$)'
  LOOP EXECUTE command; END LOOP;
END $$; CREATE SCHEMA public; GRANT USAGE ON SCHEMA public TO PUBLIC`;

/** Most tests use no database, so `pg` is loaded on demand. */
export function requirePg(): typeof import("pg") {
  return createRequire(import.meta.url)("pg");
}
