import type { Cancel, Clock, WorkQueue } from "@quorate/base";
import {
  type ByteString,
  type CommandOf,
  maxFailedWorkers,
  type QueueRequest,
  type ResponseBody,
} from "@quorate/protocol";
import {
  type Applied,
  createOrderedMap,
  isFull,
  nextMessage,
  type OrderedMap,
  receivableCount,
  type StoreState,
} from "../../machine/index.ts";
import type { QueueMonitor } from "../queueMonitor.ts";
import type { MachineHost } from "../stateMachine.ts";

export type AwaitMessages = Extract<QueueRequest, { kind: "awaitMessages" }>;

/** If a session has not used its turn after this time, its messages are offered to the next waiters. */
const turnMs = 500;
/** A session that neither waits nor holds a message remains a worker for this long, because it may receive again. */
const workerGraceMs = 3_000;
/** The `workers` of a node that does not know them yet. No session has this id, so it stands for some other worker. */
export const unknownWorkers: readonly number[] = [0];

interface Waiter {
  readonly session: number;
  readonly max: number;
  readonly ticket: number;
  /** `response` is undefined if this node is no longer the leader. */
  readonly respond: (response: ResponseBody | undefined) => void;
  readonly cancelTimer: Cancel;
}

interface Line {
  readonly name: ByteString;
  /** Longest wait first. */
  readonly waiters: OrderedMap<Waiter, undefined>;
  readonly bySession: Map<number, Waiter>;
  /** The sessions that were told to receive, and have not done so yet. */
  readonly turns: Map<number, { readonly messages: number; readonly cancelTimer: Cancel }>;
  /** The total of the `messages` of all turns. */
  offered: number;
  /** The number of turns that have passed unused since the last one that was used. */
  missed: number;
  isScheduled: boolean;
  /** Set while a retry is kept from a waiter, because no command tells that the other workers have left. */
  cancelRecheck: Cancel | undefined;
}

/**
 * The sessions that wait for the messages of each queue. The leader wakes them in order, and only as many as there are
 * messages. The lines affect only fairness and cost, because a woken session still has to send `receiveMessages`. They
 * are therefore not replicated, and a dead waiter uses up no attempt of a message.
 */
export class QueueLines {
  readonly #clock: Clock;
  readonly #work: WorkQueue;
  readonly #store: StoreState;
  readonly #monitor: QueueMonitor;
  readonly #lines: Map<ByteString, Line> = new Map();
  #lastTicket = 0;
  #leaderSinceMs: number | undefined;

  constructor(clock: Clock, work: WorkQueue, { store, queues }: MachineHost) {
    this.#clock = clock;
    this.#work = work;
    this.#store = store;
    this.#monitor = queues;
  }

  waiting(name: ByteString): number {
    return this.#lines.get(name)?.waiters.size ?? 0;
  }

  /** Returns the `workers` of a `receiveMessages`: the sessions that wait, hold a message, or just did. */
  workers(name: ByteString): readonly number[] {
    // A leader accepts commands before it has applied the log of earlier terms.
    if (this.#leaderSinceMs === undefined) return unknownWorkers;
    // The waiters of the previous leader need time to find this one.
    const isNewLeader = this.#clock.bootMs() - this.#leaderSinceMs < workerGraceMs;
    const sources = [
      this.#lines.get(name)?.bySession.keys(),
      this.#store.queues.byName.get(name)?.inFlightBySession.keys(),
      this.#monitor.recentSessions(name, this.#clock.wallMs(), isNewLeader ? Infinity : workerGraceMs),
    ];
    const workers: number[] = [];
    for (const sessions of sources) {
      for (const session of sessions ?? []) {
        if (!workers.includes(session) && this.#store.sessions.has(session)) workers.push(session);
        if (workers.length > maxFailedWorkers) return workers;
      }
    }
    return workers;
  }

  /** Calls `respond` once and asynchronously, unless the wait is cancelled first. */
  wait(poll: AwaitMessages, timeoutMs: number, respond: Waiter["respond"]): Cancel {
    const { name, session, max } = poll;
    const line = this.#lineOf(name);
    this.#endTurn(line, session);
    this.#answer(line, line.bySession.get(session), false);
    // Tickets follow the wall clock, so that they keep their order under the next leader.
    this.#lastTicket = Math.max(this.#lastTicket + 1, Math.floor(this.#clock.wallMs()));
    const cancelTimer = this.#clock.after(max === 0 ? 0 : timeoutMs, () => this.#answer(line, waiter, false));
    const waiter: Waiter = { session, max, ticket: poll.ticket || this.#lastTicket, respond, cancelTimer };
    if (max > 0) line.waiters.set(waiter, undefined);
    line.bySession.set(session, waiter);
    return () => void this.#remove(line, waiter);
  }

  /**
   * Wakes a waiter while a send is still being replicated, if the message will be receivable at once. The waiter's
   * receive follows the send in the log. If the send fails, the waiter finds nothing, and keeps its place.
   */
  proposed({ name, delayMs, atMs, orderingKey, deduplication, maxMessages }: CommandOf<"sendMessage">): void {
    const line = this.#lines.get(name);
    const waiter = line?.waiters.minKey();
    if (line === undefined || waiter === undefined || line.offered > 0) return;
    if ((delayMs ?? atMs ?? orderingKey ?? deduplication) !== undefined) return;
    const queue = this.#store.queues.byName.get(name);
    if (queue?.isPaused || isFull(queue, maxMessages)) return;
    this.#offer(line, waiter, 1);
  }

  applied({ queues, proposal }: Applied): void {
    const receiver = proposal?.command.kind === "receiveMessages" ? proposal.origin : undefined;
    for (const name of queues?.keys() ?? []) {
      const line = this.#lines.get(name);
      if (line === undefined) continue;
      if (receiver?.kind === "session" && this.#endTurn(line, receiver.session)) line.missed = 0;
      this.#schedule(line);
    }
  }

  /** Called once the entries of earlier terms are applied. */
  start(): void {
    this.#leaderSinceMs = this.#clock.bootMs();
  }

  /** Sends the waiters to the next leader. */
  end(): void {
    for (const line of this.#lines.values()) {
      for (const session of line.turns.keys()) this.#endTurn(line, session);
      for (const waiter of line.bySession.values()) {
        if (this.#remove(line, waiter)) this.#work.add(() => waiter.respond(undefined));
      }
    }
  }

  #lineOf(name: ByteString): Line {
    const line = this.#lines.get(name) ?? {
      name,
      waiters: createOrderedMap<Waiter, undefined>((a, b) => a.ticket - b.ticket || a.session - b.session),
      bySession: new Map(),
      turns: new Map(),
      offered: 0,
      missed: 0,
      isScheduled: false,
      cancelRecheck: undefined,
    };
    this.#lines.set(name, line);
    this.#schedule(line);
    return line;
  }

  /** Serves the line after the current entry, whose later commands may take the messages. */
  #schedule(line: Line): void {
    if (line.isScheduled) return;
    line.isScheduled = true;
    this.#clock.defer(() => {
      this.#serve(line);
      line.isScheduled = false;
      if (line.bySession.size + line.turns.size === 0) this.#lines.delete(line.name);
    });
  }

  #serve(line: Line): void {
    const receivable = receivableCount(this.#store, line.name);
    // From the second on, each missed turn doubles the offer, so that many dead waiters do not cost one turn each.
    const limit = receivable * 2 ** Math.min(Math.max(0, line.missed - 1), 16);
    line.cancelRecheck?.();
    line.cancelRecheck = undefined;
    let workers: readonly number[] | undefined;
    let waiter = line.waiters.minKey();
    for (; waiter !== undefined && line.offered < limit; waiter = line.waiters.nextHigherKey(waiter)) {
      const { session, max } = waiter;
      workers ??= this.workers(line.name);
      if (nextMessage(this.#store, line.name, { session, workers }) === undefined) {
        line.cancelRecheck ??= this.#clock.after(turnMs, () => this.#schedule(line));
        continue;
      }
      this.#offer(line, waiter, Math.min(max, receivable));
    }
  }

  #offer(line: Line, waiter: Waiter, messages: number): void {
    const cancelTimer = this.#clock.after(turnMs, () => {
      line.missed += 1;
      this.#endTurn(line, waiter.session);
    });
    line.turns.set(waiter.session, { messages, cancelTimer });
    line.offered += messages;
    this.#answer(line, waiter, true);
  }

  #endTurn(line: Line, session: number): boolean {
    const turn = line.turns.get(session);
    if (turn === undefined) return false;
    turn.cancelTimer();
    line.turns.delete(session);
    line.offered -= turn.messages;
    this.#schedule(line);
    return true;
  }

  #answer(line: Line, waiter: Waiter | undefined, isTurn: boolean): void {
    if (waiter === undefined || !this.#remove(line, waiter)) return;
    this.#monitor.pollAnswered(line.name, waiter.session, this.#clock.wallMs());
    this.#work.add(() => waiter.respond({ kind: "queueTurn", isTurn, ticket: waiter.ticket }));
  }

  #remove(line: Line, waiter: Waiter): boolean {
    if (line.bySession.get(waiter.session) !== waiter) return false;
    waiter.cancelTimer();
    line.bySession.delete(waiter.session);
    line.waiters.delete(waiter);
    this.#schedule(line);
    return true;
  }
}
