import type { Cancel, Clock, CloseCause, LogFields, Logger, Random, Refusal } from "@quorate/base";
import type { MemberId, PeerHello, PeerMessage, TransportHandlers } from "@quorate/raft";
import { asTerm } from "@quorate/raft";

const deadlineMs = 10_000;

/** Rejects if the promise does not settle in time. */
export async function deadline<T>(promise: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`not done after ${deadlineMs} ms`)), deadlineMs);
  });
  try {
    return await Promise.race([promise, timeout]);
  } finally {
    clearTimeout(timer);
  }
}

/** Polls the condition after each event-loop turn until it is true. */
export async function until(condition: () => boolean, what: string): Promise<void> {
  const endMs = performance.now() + deadlineMs;
  while (!condition()) {
    if (performance.now() > endMs) throw new Error(`Timed out after ${deadlineMs} ms: ${what}`);
    await turn();
  }
}

export function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Runs pending work without advancing virtual time. */
export async function settle(): Promise<void> {
  for (let i = 0; i < 20; i += 1) await turn();
}

export interface VirtualClock extends Clock {
  /** Advances time from timer to timer, and runs pending work after each. */
  advance(durationMs: number): Promise<void>;
  /** Advances time at once, as if the event loop were blocked. Fires the due timers, but runs no other work. */
  block(durationMs: number): void;
  readonly timers: number;
}

export function virtualClock(): VirtualClock {
  let nowMs = 1_000;
  let timers: { dueMs: number; fn: () => void }[] = [];
  return {
    nowMs: () => nowMs,
    bootMs: () => nowMs,
    wallMs: () => nowMs,
    after(delayMs, fn): Cancel {
      const timer = { dueMs: nowMs + delayMs, fn };
      timers.push(timer);
      return () => {
        timers = timers.filter((each) => each !== timer);
      };
    },
    defer: (fn) => void setImmediate(fn),
    async advance(durationMs) {
      const endMs = nowMs + durationMs;
      await settle();
      for (;;) {
        const next = timers.filter(({ dueMs }) => dueMs <= endMs).sort((a, b) => a.dueMs - b.dueMs)[0];
        if (next === undefined) break;
        timers = timers.filter((each) => each !== next);
        nowMs = next.dueMs;
        next.fn();
        await settle();
      }
      nowMs = endMs;
    },
    block(durationMs) {
      nowMs += durationMs;
      const due = timers.filter(({ dueMs }) => dueMs <= nowMs);
      timers = timers.filter((each) => !due.includes(each));
      for (const { fn } of due) fn();
    },
    get timers() {
      return timers.length;
    },
  };
}

export function seededRandom(seed: number): Random {
  let state = seed >>> 0;
  return {
    uint32() {
      state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
      return state;
    },
  };
}

export interface LogLine {
  readonly level: keyof Logger;
  readonly message: string;
  readonly fields: LogFields;
}

export function recordingLogger(): { logger: Logger; lines: LogLine[] } {
  const lines: LogLine[] = [];
  const record = (level: keyof Logger) => (fields: LogFields, message: string) => {
    lines.push({ level, message, fields });
  };
  return {
    logger: { debug: record("debug"), info: record("info"), warn: record("warn"), error: record("error") },
    lines,
  };
}

export function member(node: string, incarnation = 1): MemberId {
  return `${node}.${incarnation.toString(16).padStart(16, "0")}` as MemberId;
}

/** The transport events that a node received, in order. */
export interface TransportEvents {
  connected: MemberId[];
  received: { from: MemberId; sequence: number; messages: readonly PeerMessage[] }[];
  lost: { peer: MemberId; cause: CloseCause }[];
  refusedBy: { node: string; refusal: Refusal }[];
}

export interface NodeSide {
  readonly events: TransportEvents;
  readonly handlers: TransportHandlers;
}

export function nodeSide(hello: () => PeerHello, admit: (peer: PeerHello) => Refusal | undefined): NodeSide {
  const events: TransportEvents = { connected: [], received: [], lost: [], refusedBy: [] };
  return {
    events,
    handlers: {
      hello,
      sequence: () => hello().sequence,
      challenged: () => undefined,
      reached: () => undefined,
      admit,
      connected: (peer) => void events.connected.push(peer.member),
      received: (from, sequence, messages) => void events.received.push({ from, sequence, messages }),
      disconnected: () => undefined,
      lost: (peer, cause) => void events.lost.push({ peer, cause }),
      refusedBy: (node, refusal) => void events.refusedBy.push({ node, refusal }),
    },
  };
}

export function heartbeat(token: number): PeerMessage {
  return { kind: "heartbeat", term: asTerm(3), epoch: 1, commitIndex: 0 as never, token };
}
