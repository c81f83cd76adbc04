/** The database of one run. It works in events of its own, during which virtual time stops. */
import type { Endpoint } from "../nodejs/net/endpoint.ts";
import { inRealTime } from "../nodejs/runtime/context.ts";
import type { Run } from "../nodejs/runtime/run.ts";
import { DatabaseName } from "./databaseName.ts";
import type { Engine } from "./engine.ts";
import { PgliteEngine } from "./pgliteEngine.ts";
import { ServerEngine } from "./serverEngine.ts";
import { Session } from "./session.ts";
import { errorMessage, RequestDecoder } from "./wire.ts";

const cancelled = errorMessage("57014", "canceling statement due to user request");
/** In PGlite, the transaction of a lost client would block all others, and not only those that need its locks. */
const atOnce = { keepAliveMs: 0, unacknowledgedMs: 0 };

/** The engines that no run uses, each with its URL. There are never more than were once in use together. */
const idle = new Map<Engine, string | undefined>();

async function acquire(url: string | undefined): Promise<Engine> {
  const [engine] = [...idle].findLast(([, each]) => each === url) ?? [];
  if (engine === undefined) return url === undefined ? PgliteEngine.start() : ServerEngine.start(url);
  idle.delete(engine);
  return engine;
}

/** Drops the databases that finished runs have created on servers. */
export async function retireDatabases(hasPassed: boolean): Promise<void> {
  const retired = [...idle].map(async ([engine, url]) => {
    idle.delete(engine);
    if (await engine.retire(hasPassed)) idle.set(engine, url);
  });
  await Promise.all(retired);
}

export class Database {
  readonly #url: string | undefined;
  readonly #run: Run;
  readonly #sessions = new Map<number, Session>();
  /** In the order in which they get their turns. */
  readonly #busy = new Set<Session>();
  readonly #name = new DatabaseName();
  #lastId = 0;
  #engine: Engine | undefined;
  #isScheduled = false;
  #working: Promise<void> | undefined;

  constructor(url: string | undefined, run: Run) {
    this.#url = url;
    this.#run = run;
    run.cleanups.push((hasPassed) => this.#end(hasPassed));
  }

  /** Opens a session, and returns the server's end of its connection. `isService` is false for `query()`. */
  accept(client: Endpoint, isService: boolean): Endpoint {
    const run = this.#run;
    const wake = (): void => this.#wake(session);
    const session = new Session({ id: ++this.#lastId, run, isService, client, wake, name: this.#name });
    const decoder = new RequestDecoder();
    let isFirst = true;
    const end = (): void => {
      session.tasks.push({ kind: "terminate" });
      wake();
    };
    const write = (bytes: Buffer): void => {
      // The first message of the protocol begins with its length, whose high byte is zero.
      if (isFirst && bytes[0] !== 0) {
        session.refuse("postgres() got another protocol", 'Name each host with its port, as in "db:5432".');
      }
      isFirst = false;
      for (const task of decoder.push(bytes)) {
        // A cancellation arrives on a connection of its own, which the server then closes.
        if (task.kind === "cancel") this.#sessions.get(task.id)?.interrupt(cancelled);
        session.tasks.push(task.kind === "cancel" ? { kind: "terminate" } : task);
      }
      wake();
    };
    this.#sessions.set(session.id, session);
    const tcpTimeouts = () => (this.#url === undefined ? atOnce : session.tcpTimeouts);
    return { write, end, reset: end, tcpTimeouts, locks: () => session.locks };
  }

  /** Schedules one event in which all sessions advance as far as they can. */
  #wake(session: Session): void {
    const run = this.#run;
    this.#busy.add(session);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    run.world.scheduler.schedule(0, undefined, () => {
      this.#working = inRealTime(() => this.#work());
    });
  }

  async #work(): Promise<void> {
    const run = this.#run;
    run.setHold(this, true);
    try {
      this.#engine ??= await acquire(this.#url);
      for (let next = this.#next(this.#engine); next && !run.isOver; next = this.#next(this.#engine)) {
        await next.advance(this.#engine);
      }
    } catch (error) {
      run.fail(error);
    } finally {
      this.#isScheduled = false;
      run.setHold(this, false);
    }
  }

  #next(engine: Engine): Session | undefined {
    for (const session of this.#busy) {
      if (session.isClosed) this.#sessions.delete(session.id);
      if (!session.isBusy) this.#busy.delete(session);
    }
    return [...this.#busy].find((session) => session.canAdvance(engine));
  }

  async #end(hasPassed: boolean): Promise<void> {
    await this.#working;
    const engine = this.#engine;
    if (engine === undefined) return;
    try {
      await engine.reset();
    } catch (error) {
      await engine.retire(false);
      throw error;
    }
    // A search keeps the engine for its next run, because starting one is slow.
    if (this.#run.isSearch || (await engine.retire(hasPassed))) idle.set(engine, this.#url);
  }
}
