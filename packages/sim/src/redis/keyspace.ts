/** The Redis of one run. It runs one command at a time, in events of its own, during which virtual time stops. */
import { type Cancel, QuorateError, timers } from "@quorate/base";
import { type Endpoint, linuxTcp, type TcpTimeouts } from "../nodejs/net/endpoint.ts";
import { inRealTime } from "../nodejs/runtime/context.ts";
import { callLimitMs } from "../nodejs/runtime/externalCall.ts";
import type { Run } from "../nodejs/runtime/run.ts";
import { duration } from "../story/story.ts";
import { timeoutOf, verbOf } from "./commands.ts";
import { inStableOrder } from "./messages.ts";
import { Decoder, errorIn, type Value, type Words, wordsOf } from "./resp.ts";
import { channel, offsetMs, refusalMark, scripts, stampVerb } from "./scripts.ts";
import { Link, startServer } from "./server.ts";
import { Translator } from "./translator.ts";

interface Session {
  readonly client: Endpoint;
  /** The commands that wait for their turn. */
  commands: Words[];
  readonly link: Link;
  /** The server's `CLIENT ID`. */
  readonly id: string;
  hasSubscribed?: boolean;
  /** The number of channels and patterns, as of the last reply that has told it. */
  subscriptions?: number;
  /** The commands since `MULTI`. They reach the server together with `EXEC`, so they read the clock only then. */
  transaction?: { readonly words: Words; readonly isQueued: boolean }[] | undefined;
  /** Set until a blocking command has its reply. */
  blocked?:
    | {
        readonly words: Words;
        readonly replies: Promise<Value[]>;
        readonly cancelTimeout: Cancel | undefined;
      }
    | undefined;
}

const ok = Buffer.from("+OK\r\n");
const stuck = `Redis has not answered in ${duration(callLimitMs)} of real time. Look for a script that does not end.`;
const portRemedy = 'Name each host with its port, as in "cache:6379".';
const refusalPattern = new RegExp(`${refusalMark}([^,]*)`);
const refusalRemedy = "redis() cannot simulate that exactly. Turn it off through env, or replace its module.";
/** With the default `tcp-keepalive` of 300 s, the server sends three probes, 100 s apart. */
const tcpTimeouts: TcpTimeouts = { keepAliveMs: 600_000, unacknowledgedMs: linuxTcp.retriesMs };

export class Keyspace {
  /** The name of each script in the story, by its hash. */
  readonly scriptNames: Map<string, string> = new Map();
  readonly #run: Run;
  readonly #translator: Translator;
  readonly #sessions = new Set<Session>();
  readonly #tasks: (() => unknown)[] = [];
  /** Stands for the server's configuration file: the defaults, and then what the test has set. */
  readonly #configuration: Words[] = [
    ["CONFIG", "SET", "notify-keyspace-events", "", "maxmemory-policy", "noeviction"],
  ];
  #path = "";
  /** The simulator's own connections. */
  #admin!: Link;
  #announcements!: Link;

  constructor(run: Run) {
    this.#run = run;
    this.#translator = new Translator(run);
    this.#enqueue(async () => {
      this.#path = await startServer(run);
      this.#admin = new Link(this.#path);
      this.#announcements = new Link(this.#path);
      await Promise.all([this.#admin.ask(), this.#announcements.ask(["SSUBSCRIBE", channel])]);
    });
  }

  /** Opens a session, and returns the server's end of its connection. Each command gets one write as its reply. */
  accept(client: Endpoint): Endpoint {
    const decoder = new Decoder();
    let session: Session;
    this.#enqueue(async () => {
      const link = new Link(this.#path);
      const [id] = await link.ask(["CLIENT", "ID"]);
      session = { client, link, id: String(id?.text), commands: [] };
      this.#sessions.add(session);
    });
    const end = (): void => this.#enqueue(() => this.#close(session));
    const write = (bytes: Buffer): void => {
      if (decoder.isEmpty && bytes.toString("latin1", 0, 1) !== "*") {
        this.#run.refuse("redis() got another protocol", portRemedy, client.lastSite?.());
      }
      const commands = decoder.push(bytes).map(wordsOf);
      this.#enqueue(() => (session.commands = session.commands.concat(commands)));
    };
    const isSubscriber = (): boolean => this.#sessions.has(session) && Boolean(session.subscriptions);
    return { write, end, reset: end, isSubscriber, tcpTimeouts: () => tcpTimeouts };
  }

  /** Loses what a server with persistence loses. The outage itself resets the connections. */
  restart(): void {
    this.#run.story.note("", "Redis restarts, which undoes SCRIPT LOAD and CONFIG SET");
    this.#enqueue(() => this.#admin.ask(["SCRIPT", "FLUSH"], ...this.#configuration));
  }

  #enqueue(task: () => unknown): void {
    if (this.#tasks.push(task) === 1) {
      this.#run.world.scheduler.schedule(0, undefined, () => void inRealTime(() => this.#work()));
    }
  }

  #enqueueAfter(ms: number, task: () => unknown): Cancel {
    return this.#run.world.scheduler.schedule(ms, undefined, () => this.#enqueue(task));
  }

  async #work(): Promise<void> {
    const run = this.#run;
    const limit = timers.setTimeout(() => run.fail(new QuorateError("TIMED_OUT", stuck)), callLimitMs);
    const isReady = ({ blocked, commands }: Session): boolean => commands.length > 0 && !blocked;
    run.setHold(this, true);
    try {
      for (const task of this.#tasks) {
        await task();
        do {
          const next = [...this.#sessions].find(isReady);
          while (next && isReady(next)) {
            limit.refresh();
            await this.#execute(next, next.commands.shift() as Words);
          }
          await this.#settle(next);
        } while ([...this.#sessions].some(isReady));
      }
    } catch (error) {
      run.fail(error);
    } finally {
      timers.clearTimeout(limit);
      this.#tasks.length = 0;
      run.setHold(this, false);
    }
  }

  async #close(session: Session): Promise<void> {
    if (!this.#sessions.delete(session)) return;
    session.commands.length = 0;
    session.blocked?.cancelTimeout?.();
    await this.#admin.ask(["CLIENT", "KILL", "ID", session.id]);
    session.client.end();
  }

  async #execute(session: Session, words: Words): Promise<void> {
    const { client, hasSubscribed, link, transaction } = session;
    const verb = verbOf(words);
    const timeout = timeoutOf(words);
    if (verb === "QUIT") {
      client.write(ok);
      return this.#close(session);
    }
    if (transaction ? verb.endsWith("SUBSCRIBE") : hasSubscribed && (timeout || verb === "MULTI")) {
      throw this.#refuse(session, "a subscription together with a transaction or a blocking command");
    }
    if (client.isTest && verb === "CONFIG" && verbOf(words.slice(1)) === "SET") {
      this.#configuration.push(words);
    }
    if (transaction) return this.#inTransaction(session, transaction, words);
    if (verb === "MULTI" && words.length === 1) {
      session.transaction = [];
      return client.write(ok);
    }
    session.hasSubscribed ||= verb.endsWith("SUBSCRIBE");
    const translated = this.#translator.translate(words);
    if (timeout && translated === words) {
      // The server blocks without a limit, and decides who is served first. Only the timeout is virtual.
      const replies = link.ask(words.with(timeout.at, "0"));
      const timeOut = () =>
        session.blocked?.replies === replies && this.#admin.ask(["CLIENT", "UNBLOCK", session.id]);
      const cancelTimeout = timeout.ms > 0 ? this.#enqueueAfter(timeout.ms, timeOut) : undefined;
      session.blocked = { words, replies, cancelTimeout };
      // The command may be served at once and wake others, which must happen before anyone looks at them.
      return void (await this.#isBlocked(session));
    }
    const replies = await link.ask(translated);
    // The server rejects the command itself in the same way as its substitute, but by the right name.
    const isRejected =
      !verb.startsWith("EVAL") && /^-ERR (Wrong number of|Can't execute)/.test(`${replies[0]?.raw}`);
    this.#reply(session, isRejected ? await link.ask(words) : replies);
    // Most polls find nothing.
    if (replies[0]?.items.length) await this.#stampDeliveries(session, words);
  }

  /** The server has given the entries that `XREADGROUP` has delivered its real time, in the session's database. */
  async #stampDeliveries({ link }: Session, words: Words): Promise<void> {
    if (verbOf(words) !== "XREADGROUP") return;
    await link.ask(this.#translator.translate([stampVerb, ...words.slice(1)]));
  }

  async #inTransaction(
    session: Session,
    queue: NonNullable<Session["transaction"]>,
    words: Words,
  ): Promise<void> {
    if (verbOf(words) === "EXEC" || (verbOf(words) === "DISCARD" && words.length === 1)) {
      const all = queue.map((each) => (each.isQueued ? this.#translator.translate(each.words) : each.words));
      session.transaction = undefined;
      this.#reply(session, (await session.link.ask(["MULTI"], ...all, words)).slice(-1));
      for (const each of queue) await this.#stampDeliveries(session, each.words);
      return;
    }
    const replies = await this.#admin.ask(["MULTI"], words, ["DISCARD"]);
    queue.push({ words, isQueued: replies[1]?.type === "+" });
    this.#reply(session, replies.slice(1, 2));
  }

  /** Passes on what the commands of `cause` have led to: woken sessions, messages, deadlines and refusals. */
  async #settle(cause: Session | undefined): Promise<void> {
    for (const session of this.#sessions) {
      const { blocked, hasSubscribed, link } = session;
      if (hasSubscribed) this.#reply(session, await link.ask());
      if (blocked === undefined || (await this.#isBlocked(session))) continue;
      blocked.cancelTimeout?.();
      session.blocked = undefined;
      this.#reply(session, await blocked.replies);
      await this.#stampDeliveries(session, blocked.words);
    }
    for (const [, , text = ""] of (await this.#announcements.ask()).map(wordsOf)) {
      const [, atMs, key = ""] = /^(\d+) (.*)/s.exec(text) ?? [];
      if (atMs === undefined) throw this.#refuse(cause, text);
      // A key lives through the millisecond of its deadline.
      this.#enqueueAfter(Number(atMs) + 1 - this.#run.wallMs, () => this.#expire(key, Number(atMs)));
    }
  }

  /** Waits until the server has either answered the session or blocked it. */
  async #isBlocked({ id, link }: Session): Promise<boolean> {
    while (link.isWaiting) {
      if (/ flags=\w*b/.test(`${(await this.#admin.ask(["CLIENT", "LIST", "ID", id]))[0]?.text}`)) {
        return true;
      }
    }
    return false;
  }

  /** The server would notify subscribers of a `del`, so the script notifies them instead. */
  async #expire(key: string, atMs: number): Promise<void> {
    const name = "notify-keyspace-events";
    const [setting] = await this.#admin.ask(["CONFIG", "GET", name], ["CONFIG", "SET", name, ""]);
    const flags = String(setting?.items[1]?.text);
    const deletion = ["EVAL", scripts().expire, "0", key, String(atMs + offsetMs), flags];
    await this.#admin.ask(deletion, ["CONFIG", "SET", name, flags]);
  }

  #reply(session: Session, replies: readonly Value[]): void {
    // A read-only script cannot announce its refusal.
    const [, refused] = refusalPattern.exec(errorIn(replies)?.text ?? "") ?? [];
    if (refused !== undefined) throw this.#refuse(session, refused);
    const change =
      session.hasSubscribed && replies.findLast(({ items }) => items[0]?.text.endsWith("subscribe"));
    if (change) session.subscriptions = Number(change.items[2]?.text);
    const bytes = (session.hasSubscribed ? inStableOrder(replies) : replies.map(({ raw }) => raw)).join("");
    if (bytes !== "") session.client.write(Buffer.from(this.#translator.restoreHashes(bytes), "latin1"));
  }

  #refuse(session: Session | undefined, what: string): QuorateError {
    return this.#run.refuse(`Redis got ${what}`, refusalRemedy, session?.client.lastSite?.());
  }
}
