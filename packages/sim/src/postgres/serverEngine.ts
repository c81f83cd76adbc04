/**
 * Gives each connection a session on a PostgreSQL server, and runs one statement at a time.
 *
 * If several statements waited for one transaction, they would race in real time when it ends. So only the first waits
 * in the server. The others are withdrawn and sent again later, as if the network had delayed them.
 */
import { type Backend, requirePatience, settlesWithin } from "./backend.ts";
import { abort, type Engine, type EngineRequest, failing, type Peer, setSeed } from "./engine.ts";
import { isFenceWait, pidToEnd, timedOut } from "./fenceWait.ts";
import { type LockWait, ScratchDatabase } from "./scratchDatabase.ts";
import type { Statement } from "./sql.ts";
import {
  hasNowLiteral,
  hasRealDate,
  hasTimeAsText,
  setClock,
  substituteClocks,
  substituteNow,
} from "./substitutes.ts";
import { timeoutErrors } from "./timeouts.ts";
import { closing, errorIn, errorMessage, isFlushed, message, type Reply, withSql } from "./wire.ts";

interface ServerSession {
  readonly peer: Peer;
  readonly backend: Backend;
  transactionMs: number;
  isListening: boolean;
  hasCreatedTable: boolean;
}

/** Work that has not finished. */
interface Attempt {
  readonly session: ServerSession;
  readonly arrivalMs: number;
  work: EngineRequest;
  /** Undefined while the work is not in the server. */
  reply: Reply | undefined;
  /** The SQL that undoes the work after it was cancelled, if it can be withdrawn. */
  undo: string | undefined;
  /** Undefined if the work should be sent. */
  wait: LockWait | undefined;
  error?: Buffer;
}

const deadlock = errorMessage("40P01", "deadlock detected");
const nowRemedy = "It is replaced with the virtual time. Use another string in the test.";
const undoSavepoint = "ROLLBACK TO quorate; RELEASE quorate";
/** These statements cannot be undone, or behave differently after a savepoint. */
const irreversible =
  /^(commit|end|rollback|abort|savepoint|release|set transaction|prepare|call|copy|fetch)\b|\bconcurrently\b/;
/** Returns the SQL that takes an attempt back, or undefined if there is none. */
function undoOf({ session: { peer }, work: { messages, statements } }: Attempt): string | undefined {
  if (isFlushed(messages) || statements.some(({ code }) => irreversible.test(code))) return undefined;
  if (peer.status === "idle") return "ROLLBACK";
  return peer.status === "transaction" ? undoSavepoint : undefined;
}

/** The server grants advisory locks in the order of the requests, so their waiters do not race. */
function mayRace({ reply, wait }: Attempt): boolean {
  return reply !== undefined && wait !== undefined && wait.type !== "advisory";
}

function pidOf({ session }: Attempt): number {
  return session.backend.pid;
}

function takesQueries({ status }: Peer): boolean {
  return status === "idle" || status === "transaction";
}

/** Replaces the functions and the literals in `work` that would read the clock of the server. */
async function withVirtualTime(session: ServerSession, work: EngineRequest): Promise<EngineRequest> {
  const { backend, peer, transactionMs } = session;
  let now = new Date(transactionMs).toISOString();
  // A type without a time zone takes the local time of the session, which only the server knows.
  if (takesQueries(peer) && work.statements.some(({ text }) => hasNowLiteral(text))) {
    now = String(await backend.query(`SELECT '${now}'::timestamptz`));
  }
  const substitute = (request: readonly Buffer[]): Buffer[] =>
    request.map((each) => substituteNow(withSql(each, substituteClocks), now));
  return { ...work, messages: substitute(work.messages), preparations: work.preparations.map(substitute) };
}

export class ServerEngine implements Engine {
  readonly version: string;
  readonly #database: ScratchDatabase;
  readonly #sessions = new Map<Peer, ServerSession>();
  /** In the order of their arrival. */
  #attempts: Attempt[] = [];

  static async start(url: string): Promise<Engine> {
    const database = new ScratchDatabase(url);
    await database.create();
    return new ServerEngine(database);
  }

  constructor(database: ScratchDatabase) {
    this.#database = database;
    this.version = database.version;
  }

  refusal({ code, text }: Statement): string | undefined {
    const changesRoles =
      /(^|[;$']|\b(begin|then|else|loop)) ?((create|alter|drop) (role|user|group)|(drop|reassign) owned) /;
    if (
      changesRoles.test(code) ||
      /^(grant|revoke) (?!.* on (?!database|tablespace|parameter))|^prepare transaction\b|\bdblink|^create server\b|^comment on (database|role)\b/.test(
        code,
      )
    ) {
      return "It would change the server outside the database of the run. Turn it off through env, or replace its module.";
    }
    if (hasRealDate(text) || /\b(timeofday|age) ?\(([^,()]|\([^()]*\))*\)/.test(code)) {
      return "It reads the real clock of the server. Compute the value from now().";
    }
    return undefined;
  }

  admits(): boolean {
    return true;
  }

  overlapsWrite(): boolean {
    return true;
  }

  async send(peer: Peer, given: EngineRequest): Promise<void> {
    const session = this.#sessions.get(peer) ?? (await this.#open(peer));
    const arrivalMs = peer.run.wallMs;
    if (peer.status === "idle") session.transactionMs = arrivalMs;
    session.isListening ||= given.statements.some(({ code }) => /\blisten\b/.test(code));
    session.hasCreatedTable ||= given.statements.some(({ code }) =>
      /\bcreate (unlogged )?table\b/.test(code),
    );
    const work = await withVirtualTime(session, given);
    this.#attempts.push({ session, arrivalMs, work, reply: undefined, undo: undefined, wait: undefined });
    await this.#proceed();
  }

  async interrupt(peer: Peer, error: Buffer): Promise<void> {
    const attempt = this.#attempts.find(({ session }) => session.peer === peer) as Attempt;
    if (error === timeoutErrors.lock_timeout && attempt.work.statements.some(isFenceWait)) {
      if (attempt.reply !== undefined) await this.#withdraw(attempt);
      attempt.work = timedOut(attempt.work);
      await this.#start(attempt);
    } else await this.#fail(attempt, error);
    await this.#proceed();
  }

  async disconnect(peer: Peer): Promise<void> {
    const session = this.#sessions.get(peer);
    if (session === undefined) return;
    await this.#database.release(session.backend, peer.status === "idle");
    this.#sessions.delete(peer);
    this.#wakeBehind(session);
    await this.#settle();
    await this.#proceed();
  }

  async reset(): Promise<void> {
    const waiting = this.#attempts.splice(0).map(({ session }) => session);
    const sessions = [...this.#sessions.values()];
    this.#sessions.clear();
    // There is no deadlock, so each waiting statement ends when the sessions before it have been released.
    await Promise.all(
      sessions.map((each) =>
        this.#database.release(each.backend, each.peer.status === "idle" && !waiting.includes(each)),
      ),
    );
    await this.#database.empty();
  }

  async retire(): Promise<boolean> {
    await this.#database.drop();
    return false;
  }

  async #open(peer: Peer): Promise<ServerSession> {
    const backend = await this.#database.connect(peer.settings);
    const session = { peer, backend, transactionMs: 0, isListening: false, hasCreatedTable: false };
    this.#sessions.set(peer, session);
    await backend.query(setSeed(peer));
    return session;
  }

  /** Prevents races, sends the work that is due, and resolves deadlocks. */
  async #proceed(): Promise<void> {
    for (;;) {
      const racing = this.#attempts.findLast((each) => this.#mustWithdraw(each));
      const due = this.#attempts.find(({ wait }) => wait === undefined);
      const victim = this.#attempts.findLast((each) => this.#waitsForItself(each));
      if (racing !== undefined) await this.#withdraw(racing);
      else if (due !== undefined) await this.#start(due);
      else if (victim !== undefined) await this.#fail(victim, deadlock);
      else return this.#afterTransactions();
    }
  }

  async #afterTransactions(): Promise<void> {
    const sessions = [...this.#sessions.values()];
    for (const session of sessions) {
      const { backend, peer } = session;
      if (peer.status !== "idle" || this.#attempts.some((each) => each.session === session)) continue;
      if (session.hasCreatedTable) await this.#database.disableAutovacuum();
      session.hasCreatedTable = false;
      // A backend sends its notifications before it answers a query.
      if (session.isListening) await backend.query("");
      for (const bytes of backend.notifications.splice(0)) {
        const sender = sessions.find((each) => each.backend.pid === bytes.readInt32BE(5));
        peer.notify(message("A", sender?.peer.id ?? 0, bytes.subarray(9)));
      }
    }
  }

  async #start(attempt: Attempt): Promise<void> {
    const { session, work, arrivalMs } = attempt;
    const { backend, peer } = session;
    // A savepoint costs time, so it is set only if another statement already waits, or this one handles its timeout.
    const mayBeUndone = this.#attempts.some(mayRace) || work.statements.some(isFenceWait);
    attempt.undo = mayBeUndone ? undoOf(attempt) : undefined;
    const savepoint = attempt.undo === undoSavepoint ? "; SAVEPOINT quorate" : "";
    attempt.reply = backend.send(
      takesQueries(peer) ? [message("Q", setClock(session.transactionMs, arrivalMs) + savepoint)] : [],
      ...work.preparations,
      work.messages,
    );
    // Most statements finish at once, which saves asking the server about their locks.
    await settlesWithin(backend.answered(), 2);
    await this.#settle(attempt);
  }

  /** A statement that waits for a `tuple` lock is behind another that waits for the same row. */
  #mustWithdraw(attempt: Attempt): boolean {
    const { undo, wait } = attempt;
    const isRival = (other: Attempt) =>
      other !== attempt && mayRace(other) && other.wait?.pids.some((pid) => wait?.pids.includes(pid));
    return undo !== undefined && mayRace(attempt) && (wait?.type === "tuple" || this.#attempts.some(isRival));
  }

  /** Cancels a waiting statement, and removes its traces, so that it can be sent again. */
  async #withdraw(attempt: Attempt): Promise<void> {
    const { backend } = attempt.session;
    await this.#database.cancel(backend);
    await backend.query(String(attempt.undo), closing(attempt.work.messages));
    attempt.reply = undefined;
    await this.#settle();
  }

  /** Ends an attempt with `error`. The server must also see an error, so that it aborts the transaction. */
  async #fail(attempt: Attempt, error: Buffer): Promise<void> {
    attempt.error = error;
    if (attempt.reply === undefined) {
      attempt.work = failing(attempt.work);
      return this.#start(attempt);
    }
    await this.#database.cancel(attempt.session.backend);
    return this.#settle(attempt);
  }

  /** Finishes all work in the server that does not wait for a lock: `cause` first, and the rest in their order. */
  async #settle(cause?: Attempt): Promise<void> {
    await this.#untilQuiet();
    for (;;) {
      const answered = this.#attempts.filter(({ reply }) => reply?.isComplete);
      const attempt = answered.find((each) => each === cause) ?? answered[0];
      if (attempt?.reply === undefined) return;
      const { session, reply, undo, error } = attempt;
      this.#attempts = this.#attempts.filter((each) => each !== attempt);
      if (undo === undoSavepoint && errorIn(reply.messages) !== undefined) {
        // Without the savepoint, the error would have freed the locks of the transaction.
        await session.backend.query("", [message("Q", undoSavepoint)], abort);
        await this.#untilQuiet();
      } else if (undo === undoSavepoint) await session.backend.query("RELEASE quorate");
      if (reply.messages.some(hasTimeAsText)) {
        session.peer.refuse("Cannot simulate the string 'now()' as text", nowRemedy);
      }
      const pids = reply.messages.map(pidToEnd);
      for (const { backend, peer } of this.#sessions.values()) {
        if (pids.includes(backend.pid)) peer.terminate();
      }
      const shown = reply.messages.filter((_, at) => pids[at] === undefined);
      session.peer.finish(shown, error);
      this.#wakeBehind(session);
    }
  }

  /** The server reports the waits one after another, so they count only when two reports agree. */
  async #untilQuiet(): Promise<void> {
    const startMs = performance.now();
    const isOwn = (pid: number): boolean =>
      [...this.#sessions.values()].some(({ backend }) => backend.pid === pid);
    const unanswered = (): Attempt[] => this.#attempts.filter(({ reply }) => reply?.isComplete === false);
    for (let sent = unanswered(); sent.length > 0; sent = unanswered()) {
      const before = JSON.stringify(sent.map(({ wait }) => wait));
      const waits = await this.#database.waits(sent.map(({ session }) => session.backend));
      for (const [at, attempt] of sent.entries()) attempt.wait = waits[at];
      const running = sent.find(({ wait }) => !wait?.pids.some(isOwn));
      if (running === undefined && JSON.stringify(waits) === before) return;
      const waitedMs = performance.now() - startMs;
      requirePatience(waitedMs);
      if (running !== undefined) await settlesWithin(running.session.backend.answered(), 1 + waitedMs / 2);
    }
  }

  /** Those that queue for the same row move up behind the first, which saves sending each of them again. */
  #wakeBehind({ backend }: ServerSession): void {
    let first: Attempt | undefined;
    for (const attempt of this.#attempts) {
      if (attempt.reply !== undefined || !attempt.wait?.pids.includes(backend.pid)) continue;
      const { type } = attempt.wait;
      attempt.wait = type === "tuple" && first !== undefined ? { type, pids: [pidOf(first)] } : undefined;
      if (type === "tuple") first ??= attempt;
    }
  }

  /** Finds a deadlock. The server would choose its victim by a real timer. */
  #waitsForItself(attempt: Attempt): boolean {
    const pids = new Set(attempt.wait?.pids);
    for (const pid of pids) {
      for (const next of this.#attempts.find((each) => pidOf(each) === pid)?.wait?.pids ?? []) pids.add(next);
    }
    return pids.has(pidOf(attempt));
  }
}
