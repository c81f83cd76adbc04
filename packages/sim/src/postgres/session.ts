/** The server's end of one virtual connection. */
import { type Cancel, unreachable } from "@quorate/base";
import type { Endpoint, TcpTimeouts } from "../nodejs/net/endpoint.ts";
import type { Run } from "../nodejs/runtime/run.ts";
import { brief } from "../story/story.ts";
import { commit, outsideBlock, type Uncommitted, withoutCommit } from "./commits.ts";
import type { DatabaseName } from "./databaseName.ts";
import { type Engine, type EngineRequest, failing, type Peer } from "./engine.ts";
import { isFenceWait, terminated } from "./fenceWait.ts";
import type { Statement } from "./sql.ts";
import { hideSubstitutes, substituteChance } from "./substitutes.ts";
import { substituteTimeouts, type Timeout, Timeouts, timeoutErrors, withoutTimeouts } from "./timeouts.ts";
import {
  type Incoming,
  isFlushed,
  message,
  preparedBy,
  type Request,
  sync,
  typeOf,
  withSql,
} from "./wire.ts";

export type Task = Exclude<Incoming, { readonly kind: "cancel" }>;

export interface SessionSetup extends Pick<Peer, "id" | "run" | "isService"> {
  readonly client: Endpoint;
  readonly name: DatabaseName;
  /** Asks for a call of `advance`. */
  wake(): void;
}

/** Work is `ready` when it waits only for its turn, and `sent` until the engine finishes it. */
interface Current {
  phase: "sleeping" | "ready" | "sent";
  work: EngineRequest;
  error?: Buffer;
  /** The session has added a Sync, whose answer the client must not get. */
  readonly hidesReady: boolean;
  /** Set if the session must commit the work later. */
  readonly uncommitted?: Uncommitted | undefined;
  /** Set if the work is such a commit. Turns its reply into that of the whole request. */
  readonly complete?: (reply: readonly Buffer[]) => readonly Buffer[];
}

/** How long a statement stays uncommitted. Requests that leave together arrive within about this time. */
const commitDelayMs = [1, 9] as const;

const statuses = { I: "idle", T: "transaction", E: "failed" } as const;
const rolledBack = message("C", "ROLLBACK");
/** The one form of `pg_sleep` that the session can turn into a wait in virtual time. */
const sleep =
  /^select (?:pg_catalog\.)?pg_sleep ?\( ?([\d.]+)(?:::\w+)? ?\)(?!.*\b(?:from|where|pg_sleep)\b)/i;
const beyond =
  /(^|[;$']|\b(begin|then|else|loop)) ?(create|alter|drop) (database|tablespace|system|subscription) /;

/** Returns why no engine can run a statement, and the remedy. */
function refusal({ code, text }: Statement): string | undefined {
  if (/\bpg_sleep\w* ?\(/.test(code) && !sleep.test(text)) {
    return "Virtual time cannot pass inside a statement. Send SELECT pg_sleep(seconds) by itself.";
  }
  if (beyond.test(code)) {
    return "It reaches beyond the database of the run. Turn it off through env, or replace its module.";
  }
  if (/\bpg_(cancel|terminate)_backend ?\(/.test(code) && !isFenceWait({ code, text })) {
    return "Signals arrive in real time. Use statement_timeout, or close the connection.";
  }
  if (/^set (\w+ )?transaction_timeout\b.*[1-9]/i.test(text)) {
    return "This timeout would run in real time. Use idle_in_transaction_session_timeout.";
  }
  return undefined;
}

/** Returns the settings that a startup message asks for, directly or as `-c name=value` in `options`. */
function settingsOf(parameters: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  const settings = new Map([["timezone", "UTC"]]);
  const options = parameters.get("options")?.matchAll(/(?:-c\s*|--)([\w.-]+)=((?:\\.|\S)*)/g) ?? [];
  for (const [, name = "", value = ""] of options) {
    settings.set(name.replaceAll("-", "_").toLowerCase(), value.replace(/\\(.)/g, "$1"));
  }
  for (const [name, value] of parameters) settings.set(name.toLowerCase(), value);
  for (const name of ["user", "database", "options", "client_encoding"]) settings.delete(name);
  return settings;
}

export class Session implements Peer {
  readonly id: number;
  readonly run: Run;
  readonly isService: boolean;
  /** As in PostgreSQL, requests that arrived before the connection was lost still take effect. */
  readonly tasks: Task[] = [];
  settings: ReadonlyMap<string, string> = new Map();
  status: Peer["status"] = "idle";
  hasCommitted = false;
  isClosed = false;
  readonly #setup: SessionSetup;
  readonly #timers: Cancel[] = [];
  #timeouts = new Timeouts(this.settings);
  #current: Current | undefined;
  /** After an error, PostgreSQL ignores all messages until Sync. */
  #isSkipping = false;
  #usesAdvisoryLocks = false;

  constructor(setup: SessionSetup) {
    this.#setup = setup;
    this.id = setup.id;
    this.run = setup.run;
    this.isService = setup.isService;
  }

  get isBusy(): boolean {
    return !this.isClosed && (this.#current !== undefined || this.tasks.length > 0);
  }

  get tcpTimeouts(): TcpTimeouts {
    return this.#timeouts.tcp;
  }

  get locks(): string | undefined {
    if (this.isClosed) return undefined;
    if (this.status === "transaction" || this.status === "partial") return "its transaction";
    return this.#usesAdvisoryLocks ? "the advisory locks that it took" : undefined;
  }

  canAdvance(engine: Engine): boolean {
    const current = this.#current;
    if (current === undefined) return this.isBusy;
    return current.phase === "ready" ? engine.admits(this) : current.error !== undefined;
  }

  /** Takes one step: begins the next task, or sends or interrupts the current work. */
  async advance(engine: Engine): Promise<void> {
    const current = this.#current;
    if (current === undefined) return this.#begin(engine, this.tasks.shift() as Task);
    if (current.phase === "sent") return engine.interrupt?.(this, current.error as Buffer);
    current.phase = "sent";
    await engine.send(this, current.error ? failing(current.work) : current.work);
    if (this.#current === current) this.#limit("statement_timeout", "lock_timeout");
  }

  /** Fails the current statement, if there is one. It is too late for one that only waits for its commit. */
  interrupt(error: Buffer): void {
    const current = this.#current;
    if (current === undefined || (current.complete && current.phase !== "sent")) return;
    current.error ??= error;
    this.#endSleep(current);
  }

  finish(answered: readonly Buffer[], error: Buffer | undefined = this.#current?.error): void {
    const { complete, hidesReady, uncommitted } = this.#current ?? {};
    const name = this.#setup.name.value ?? "postgres";
    const own = answered.map((each) => (typeOf(each) === "E" && error) || hideSubstitutes(each, name));
    const last = own.at(-1);
    this.status =
      typeOf(last) === "Z" ? statuses[typeOf(last?.subarray(5)) as keyof typeof statuses] : "partial";
    const retry = uncommitted && outsideBlock(uncommitted, own);
    // After an error, PostgreSQL skips the client's own COMMIT, and leaves the transaction block open.
    const mustEnd = this.status === "transaction" || (this.status === "failed" && uncommitted?.original);
    if (retry) this.#current = { phase: "ready", work: retry, hidesReady: false };
    else if (uncommitted && mustEnd) this.#commitLater(uncommitted, own.slice(0, -1));
    else this.#answer(complete?.(own) ?? own, hidesReady === true);
  }

  notify(notification: Buffer): void {
    this.#setup.client.write(notification);
  }

  refuse(what: string, remedy: string): Error {
    return this.run.refuse(what, remedy, this.#setup.client.lastSite?.());
  }

  /** Holds the reply back until the commit. */
  #commitLater({ original }: Uncommitted, held: readonly Buffer[]): void {
    const complete = (reply: readonly Buffer[]): readonly Buffer[] => [
      ...held,
      ...reply.filter((each) => original === undefined || typeOf(each) !== "C"),
    ];
    const current: Current = { phase: "sleeping", work: commit, hidesReady: false, complete };
    this.#current = current;
    this.#limit();
    this.#after(this.run.random("commit").between(...commitDelayMs), () => this.#endSleep(current));
  }

  #answer(reply: readonly Buffer[], hidesReady: boolean): void {
    const hasFailed = this.#isSkipping || reply.some((each) => typeOf(each) === "E");
    const shown = hidesReady ? reply.slice(0, -1) : reply;
    this.#current = undefined;
    this.#isSkipping = hasFailed && typeOf(shown.at(-1)) !== "Z";
    this.hasCommitted = !hasFailed && !reply.some((each) => each.equals(rolledBack));
    if (this.status === "idle") this.#timeouts.endTransaction(this.hasCommitted);
    this.#limit(this.status === "idle" ? "idle_session_timeout" : "idle_in_transaction_session_timeout");
    if (shown.length > 0) this.#setup.client.write(Buffer.concat(shown));
  }

  #begin(engine: Engine, task: Task): Promise<void> | void {
    const { client, name } = this.#setup;
    this.#limit();
    switch (task.kind) {
      case "tls":
        // The client's TLS is virtual too, so the bytes that follow are not encrypted.
        return client.write(Buffer.from("S"));
      case "startup":
        if (this.isService) name.use(task.parameters.get("database") ?? task.parameters.get("user"));
        return this.#greet(engine, settingsOf(task.parameters));
      case "request":
        return this.#prepare(engine, task);
      case "terminate":
        this.isClosed = true;
        client.end();
        return engine.disconnect(this);
      default:
        return unreachable(task);
    }
  }

  /** Accepts any user without a password. The id of the session serves as its process id. */
  #greet({ version }: Engine, settings: ReadonlyMap<string, string>): void {
    this.#timeouts = new Timeouts(settings);
    this.settings = withoutTimeouts(settings);
    const reported = Object.entries({
      server_version: version,
      client_encoding: "UTF8",
      integer_datetimes: "on",
      standard_conforming_strings: "on",
    }).map((entry) => message("S", ...entry));
    this.finish([message("R", 0), ...reported, message("K", this.id, 0), message("Z", Buffer.from("I"))]);
  }

  #prepare(engine: Engine, { messages, prepared, statements }: Request): void {
    if (isFlushed(messages) && (this.#isSkipping || messages.length === 1)) return;
    const translate = this.#setup.name.follow(statements, this);
    const substitute = (bytes: Buffer): Buffer =>
      withSql(bytes, (text) => substituteTimeouts(substituteChance(translate(text))));
    let sleepMs = 0;
    for (const statement of statements) {
      if (statements.length === 1 && /^(create|grant .* on) database /.test(statement.code)) break;
      const reason = refusal(statement) ?? engine.refusal(statement, this);
      if (reason !== undefined) throw this.refuse(`Cannot simulate ${brief(statement.text, 100)}`, reason);
      this.#timeouts.follow(statement);
      this.#usesAdvisoryLocks ||= /\bpg_(try_)?advisory_lock/.test(statement.code);
      sleepMs += 1_000 * Number(sleep.exec(statement.text)?.[1] ?? 0);
    }
    const isWhole = this.status !== "partial";
    // With a Sync, a request that only describes a statement leaves nothing open in the engine.
    const hidesReady =
      isWhole && isFlushed(messages) && messages.every((each) => "PDH".includes(typeOf(each)));
    // The request uses the unnamed statement of an earlier one, which the engine's own queries have replaced.
    const isLost =
      isWhole && prepared && preparedBy(prepared.parse) === "" && !messages.includes(prepared.parse);
    const work = {
      messages: this.#isSkipping ? [sync] : (hidesReady ? messages.with(-1, sync) : messages).map(substitute),
      statements,
      preparations: isLost ? [[substitute(prepared.parse), sync]] : [],
    };
    const split = this.isService ? withoutCommit(work, this.status) : undefined;
    const uncommitted = split && engine.overlapsWrite(this) ? split : undefined;
    const phase = sleepMs > 0 ? "sleeping" : "ready";
    const current: Current = { phase, work: uncommitted?.work ?? work, hidesReady, uncommitted };
    this.#current = current;
    if (sleepMs === 0) return;
    this.#limit("statement_timeout");
    this.#after(sleepMs, () => this.#endSleep(current));
  }

  #endSleep(current: Current): void {
    if (current.phase === "sleeping") current.phase = "ready";
    this.#limit();
    this.#setup.wake();
  }

  /** Replaces the running timers. */
  #limit(...names: readonly Timeout[]): void {
    for (const cancel of this.#timers.splice(0)) cancel();
    for (const name of names) {
      const ms = this.#timeouts.ms(name);
      if (ms > 0) this.#after(ms, () => this.expire(timeoutErrors[name]));
    }
  }

  #after(delayMs: number, fn: () => void): void {
    this.#timers.push(this.run.world.scheduler.schedule(delayMs, undefined, fn));
  }

  /** An idle session that times out is closed. Otherwise, only its statement fails. */
  expire(error: Buffer): void {
    if (this.#current === undefined) {
      this.#setup.client.write(error);
      this.tasks.unshift({ kind: "terminate" });
      this.#setup.wake();
    } else this.interrupt(error);
  }

  terminate(): void {
    if (this.#current !== undefined) this.tasks.unshift({ kind: "terminate" });
    this.expire(terminated);
  }
}
