/** Shares the one session of PGlite. Connections take turns by transaction. */
import { type Cancel, emitWarning, invalidArgument } from "@quorate/base";
import { brief, duration } from "../story/story.ts";
import { abort, dropEverything, type Engine, type EngineRequest, type Peer, setSeed } from "./engine.ts";
import { type Exchange, startPglite } from "./pgliteInstance.ts";
import { assignmentsOf, quoted, type Statement, unquoted } from "./sql.ts";
import { createSubstitutes } from "./substitutes.ts";
import { timeoutErrors } from "./timeouts.ts";
import { errorIn, Fields, message, rowsIn, typeOf } from "./wire.ts";

/** What a connection would have in a session of its own. */
interface SessionState {
  /** The SQL that restores its settings. */
  settings: string;
  /** The settings that it has changed. `pg_settings` does not list those of an application. */
  readonly changed: Set<string>;
  readonly channels: Set<string>;
}

/** The transaction that has the session of PGlite. */
interface Turn {
  readonly peer: Peer;
  readonly statements: Statement[];
  stopWatching?: Cancel | undefined;
}

const remedy = "Use postgres(url) with the address of a PostgreSQL server.";
/** How long a transaction may stay idle while another connection waits. */
const maxIdleMs = 20_000;
/** PGlite has no autovacuum, and dropped tables leave rows in the catalogs. */
const runsPerVacuum = 50;

/** The statements whose effect would stay in the one session, each with what the connections would share. */
const sharedState: readonly (readonly [RegExp, string])[] = [
  [/\bpg_(try_)?advisory_lock(_shared)? ?\(/, "session-level advisory locks"],
  [
    /\b(create (or replace |local |global )?temp(orary)?|into temp(orary)? table) (?!.*on commit drop)/,
    "temporary tables",
  ],
  [/^(prepare|deallocate|discard all)\b/, "the statements of PREPARE"],
  [/^declare .* with hold\b/, "cursors WITH HOLD"],
  [/^create .*\bset_config ?\([^;]*, ?false ?\)/, "the settings that a function changes"],
  [
    /(;|\bbegin|\bthen) (listen|set(?! local | constraints | transaction )) /,
    "what a function or block sets or listens to",
  ],
  [/^set session authorization\b/, "the session's user"],
];

/** Gives the database a name like that on a server. `ALTER DATABASE` cannot rename the current one. */
const rename = "UPDATE pg_database SET datname = 'quorate_sim_0' WHERE datname = current_database()";
const dropRoles = `DO $$ DECLARE name text; BEGIN
  FOR name IN SELECT rolname FROM pg_roles WHERE oid >= 16384
  LOOP EXECUTE format('DROP OWNED BY %1$I; DROP ROLE %1$I', name); END LOOP;
END $$`;

/** Returns the SQL that gives the session exactly these settings. */
function restoring(settings: ReadonlyMap<string, string>): string {
  const calls = [...settings].map(([name, value]) => `set_config(${quoted(name)}, ${quoted(value)}, false)`);
  return `RESET ROLE; RESET ALL; SELECT ${calls.join()}`;
}

/** Gives the prepared statements of each connection their own names. */
function withPrefix(bytes: Buffer, prefix: string): Buffer {
  const type = typeOf(bytes);
  // Parse and Bind always name a statement. Describe and Close name a statement or a portal.
  const isAboutStatement = "DC".includes(type) && typeOf(bytes.subarray(5)) === "S";
  if (!isAboutStatement && !"PB".includes(type)) return bytes;
  const at = type === "B" ? bytes.indexOf(0, 5) + 1 : 5 + Number(isAboutStatement);
  // The unnamed statement must stay unnamed.
  return bytes[at] === 0
    ? bytes
    : message(type, bytes.subarray(5, at), Buffer.from(prefix), bytes.subarray(at));
}

export class PgliteEngine implements Engine {
  version = "";
  readonly #exchange: Exchange;
  readonly #sessions = new Map<Peer, SessionState>();
  #turn: Turn | undefined;
  #settings = "";
  #wallMs = Date.now();
  #runs = 0;
  #lastWriter: Peer | undefined;
  #hasPreventedOverlap = false;

  static async start(): Promise<Engine> {
    const engine = new PgliteEngine(await startPglite());
    engine.version = String(await engine.#query(`${rename}; ${createSubstitutes}; SHOW server_version`));
    return engine;
  }

  constructor(exchange: Exchange) {
    this.#exchange = exchange;
  }

  refusal({ code }: Statement, { status }: Peer): string | undefined {
    if (/^copy .* from stdin\b/.test(code)) return `PGlite cannot wait for the data. ${remedy}`;
    const readsSequence = status === "idle" && /^(?!create|do).*\b(currval|lastval) ?\(/.test(code);
    const shared = readsSequence
      ? "the last value of a sequence"
      : sharedState.find(([pattern]) => pattern.test(code))?.[1];
    return shared && `PGlite has one session, so all connections would share ${shared}. ${remedy}`;
  }

  admits(peer: Peer): boolean {
    const turn = this.#turn;
    if (turn === undefined || turn.peer === peer) return true;
    const { run } = peer;
    this.#hasPreventedOverlap ||= peer.isService;
    turn.stopWatching ??= run.world.scheduler.schedule(maxIdleMs, undefined, () => {
      const problem = `PGlite runs one transaction at a time, and one has kept the others waiting for ${duration(maxIdleMs)}`;
      const cause = `after ${brief(turn.statements.at(-1)?.text, 100)}`;
      // A fault, such as a pause, can explain the wait.
      if (run.story.faults > 0) run.story.note("", `${problem}, unlike with postgres(url)`);
      else turn.peer.refuse(`${problem} ${cause}`, `It may need one of them, or never end. ${remedy}`);
      // Its client may wait for ever on another connection, which would not stop all others on a server.
      if (run.hasSilence) turn.peer.expire(timeoutErrors.idle_in_transaction_session_timeout);
    });
    return false;
  }

  overlapsWrite(peer: Peer): boolean {
    // Only a search is expected to find the races between the writers.
    this.#hasPreventedOverlap ||= peer.run.isSearch && (this.#lastWriter ?? peer) !== peer;
    this.#lastWriter = peer;
    return false;
  }

  async send(peer: Peer, { messages, preparations, statements }: EngineRequest): Promise<void> {
    this.#wallMs = peer.run.wallMs;
    const session = this.#sessions.get(peer) ?? (await this.#open(peer));
    await this.#apply(session);
    const earlier = this.#endTurn();
    const turn = { peer, statements: [...earlier, ...statements] };
    this.#turn = turn;
    for (const preparation of preparations) await this.#exchange(preparation, this.#wallMs);
    const reply = await this.#exchange(
      messages.map((each) => withPrefix(each, `${peer.id}:`)),
      this.#wallMs,
    );
    peer.finish(reply.filter((each) => typeOf(each) !== "A"));
    if (peer.status === "idle") {
      this.#endTurn();
      await this.#saveSettings(peer, session, turn.statements);
      if (peer.hasCommitted) await this.#saveChannels(session, turn.statements);
    }
    // PGlite notifies its one session, so the engine passes each notification on to the connections that listen.
    for (const notification of reply.filter((each) => typeOf(each) === "A")) {
      const fields = new Fields(notification, 9);
      const channel = fields.string();
      const renamed = message("A", peer.id, channel, fields.take());
      for (const [listener, { channels }] of this.#sessions) {
        if (channels.has(channel)) listener.notify(renamed);
      }
    }
  }

  async disconnect(peer: Peer): Promise<void> {
    this.#sessions.delete(peer);
    if (this.#turn?.peer !== peer) return;
    this.#endTurn();
    await this.#exchange(abort, this.#wallMs);
    await this.#query("ROLLBACK");
  }

  async reset(): Promise<void> {
    for (const peer of this.#sessions.keys()) await this.disconnect(peer);
    this.#settings = "";
    this.#lastWriter = undefined;
    await this.#query("DISCARD ALL");
    await this.#query(`RESET ROLE; ${dropEverything}; ${dropRoles}`);
    if (++this.#runs % runsPerVacuum === 0) await this.#query("VACUUM");
  }

  async retire(hasPassed: boolean): Promise<boolean> {
    if (hasPassed && this.#hasPreventedOverlap) {
      emitWarning(
        "QUORATE_SERIAL_TRANSACTIONS",
        "PGlite ran the transactions and statements of the service one at a time. The test therefore could not look " +
          `for lost updates, deadlocks, or races within one statement, such as a job that is claimed twice. ${remedy}`,
      );
    }
    this.#hasPreventedOverlap = false;
    return true;
  }

  async #open(peer: Peer): Promise<SessionState> {
    const session: SessionState = {
      settings: restoring(peer.settings),
      changed: new Set(),
      channels: new Set(),
    };
    this.#sessions.set(peer, session);
    await this.#query(setSeed(peer));
    return session;
  }

  async #apply({ settings }: SessionState): Promise<void> {
    if (settings !== this.#settings) await this.#query(settings);
    this.#settings = settings;
  }

  #endTurn(): readonly Statement[] {
    const { statements = [], stopWatching } = this.#turn ?? {};
    stopWatching?.();
    this.#turn = undefined;
    return statements;
  }

  /**
   * Reads back the settings after a transaction that may have changed one, because other connections will reset them.
   */
  async #saveSettings(peer: Peer, session: SessionState, statements: readonly Statement[]): Promise<void> {
    const lasting = statements
      .flatMap(assignmentsOf)
      .filter(({ isLocal, name }) => !isLocal && name !== "transaction" && name !== "constraints");
    if (lasting.length === 0) return;
    for (const { name } of lasting) session.changed.add(name);
    const unlisted = [...peer.settings.keys(), ...session.changed].filter((name) => name.includes("."));
    const rows = await this.#query(`
      SELECT name, setting FROM pg_settings WHERE source = 'session' AND name !~ '^transaction_'
      UNION ALL SELECT name, current_setting(name) FROM unnest(ARRAY[${[...unlisted, "role"].map(quoted)}]) name
      WHERE current_setting(name, true) <> ''`);
    session.settings = restoring(new Map([...peer.settings, ...(rows as [string, string][])]));
    this.#settings = "";
  }

  /** Follows `LISTEN` and `UNLISTEN`. The one session listens to the channels of all connections. */
  async #saveChannels({ channels }: SessionState, statements: readonly Statement[]): Promise<void> {
    for (const { text } of statements) {
      const [, isRemoval, name] = /^(un)?listen\b ?(.+)/i.exec(text) ?? [];
      if (name === undefined) continue;
      if (name === "*") channels.clear();
      else channels[isRemoval ? "delete" : "add"](name.startsWith('"') ? unquoted(name) : name.toLowerCase());
      const wanted = [...this.#sessions.values()].flatMap((session) => [...session.channels]);
      await this.#query(wanted.map((channel) => `LISTEN "${channel.replaceAll('"', '""')}"`).join(";"));
    }
  }

  async #query(text: string): Promise<(string | null)[][]> {
    const reply = await this.#exchange([message("Q", text)], this.#wallMs);
    const error = errorIn(reply);
    if (error !== undefined) throw invalidArgument(`PGlite cannot prepare a session (${error}). ${remedy}`);
    return rowsIn(reply);
  }
}
