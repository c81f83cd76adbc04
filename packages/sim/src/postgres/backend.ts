/** A real connection to a PostgreSQL server. `pg` opens it and authenticates, and then it carries raw messages. */
import type { Duplex } from "node:stream";
import { deferred, errorText, invalidArgument, QuorateError, timers } from "@quorate/base";
import { duration } from "../story/story.ts";
import { requirePg } from "./engine.ts";
import { errorIn, Framer, message, Reply, rowsIn, typeOf } from "./wire.ts";

/** How long virtual time waits for the server. */
const limitMs = 60_000;

/** Resolves with false if `promise` is still pending after `ms` of real time. */
export function settlesWithin(promise: Promise<unknown>, ms: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const timer = timers.setTimeout(() => resolve(false), ms);
    void promise.then(() => resolve(true), reject).then(() => timers.clearTimeout(timer));
  });
}

/** Throws `TIMED_OUT` if virtual time has waited too long for the server. */
export function requirePatience(waitedMs: number): void {
  if (waitedMs < limitMs) return;
  const problem = `The PostgreSQL server has not answered in ${duration(limitMs)} of real time.`;
  throw new QuorateError("TIMED_OUT", `${problem} Look for a slow statement in pg_stat_activity.`);
}

export class Backend {
  readonly url: string;
  readonly pid: number;
  readonly notifications: Buffer[] = [];
  /** The server waits for the data of COPY. */
  isCopying = false;
  readonly #stream: Duplex;
  readonly #pending: Reply[] = [];
  #answered = deferred();
  #failure: Error | undefined;

  static async open(url: URL): Promise<Backend> {
    const client = new (requirePg().Client)({ connectionString: url.href, connectionTimeoutMillis: limitMs });
    try {
      await client.connect();
    } catch (error) {
      client.connection.stream.destroy();
      throw invalidArgument(
        `Cannot connect to PostgreSQL at ${url.host} (${errorText(error)}). Check the server, and the URL of postgres(url).`,
      );
    }
    // `pg` keeps the process id of the backend in a field that its types omit.
    const backend = new Backend(url.href, Reflect.get(client, "processID"), client.connection.stream);
    client.on("error", (error) => backend.#fail(error));
    return backend;
  }

  constructor(url: string, pid: number, stream: Duplex) {
    this.url = url;
    this.pid = pid;
    this.#stream = stream;
    const framer = new Framer();
    // From here on, `pg` must not parse the replies, because it has not sent the requests.
    stream.removeAllListeners("data").on("data", (bytes: Buffer) => {
      for (const each of framer.push(bytes)) {
        this.isCopying = typeOf(each) === "G";
        if (typeOf(each) === "A") this.notifications.push(each);
        else this.#pending[0]?.add(each);
        if (this.#pending[0]?.isComplete) this.#pending.shift();
      }
      if (this.#pending.length === 0) this.#answered.resolve();
    });
  }

  /** Sends requests in one write, and returns the reply to the last. */
  send(...requests: readonly (readonly Buffer[])[]): Reply {
    if (this.#pending.length === 0) this.#answered = deferred();
    for (const request of requests) if (request.length > 0) this.#pending.push(new Reply(request));
    this.#stream.write(Buffer.concat(requests.flat()));
    return this.#pending.at(-1) as Reply;
  }

  /** Resolves when all requests have their replies. */
  async answered(): Promise<void> {
    if (this.#failure === undefined) await this.#answered.promise;
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Runs `text` after the requests `before`, which may fail. None of them may wait for a lock. */
  async query(text: string, ...before: readonly (readonly Buffer[])[]): Promise<(string | null)[][]> {
    const { messages } = this.send(...before, [message("Q", text)]);
    if (!(await settlesWithin(this.answered(), limitMs))) requirePatience(limitMs);
    const error = errorIn(messages);
    if (error === undefined) return rowsIn(messages);
    throw invalidArgument(
      `The server answered ${error}. postgres(url) needs PostgreSQL 15 or later, and a user with CREATEDB.`,
    );
  }

  close(): void {
    this.#stream.destroy();
  }

  #fail(cause: Error): void {
    this.#failure ??= new QuorateError(
      "CLOSED",
      `The connection to the PostgreSQL server was lost: ${cause.message}`,
    );
    this.#answered.resolve();
  }
}
