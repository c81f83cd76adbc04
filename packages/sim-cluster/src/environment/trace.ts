/**
 * The trace hashes every event and keeps the most recent lines for failure reports. Two runs with the same seed must
 * give the same hash. Lines are formatted lazily, because formatting costs more than running the events.
 */

import { escapeControls, isError } from "@quorate/base";
import type { Event, MemberId, PeerMessage, RaftState } from "@quorate/raft";
import type {
  IntervalKind,
  OperationKind,
  Outcome,
  RecordedFault,
  RecordedLine,
} from "../viewer/browser/recording.ts";
import { hashBytes, hashName, hashNumber, hashText } from "./hash.ts";
import type { Scheduler } from "./scheduler.ts";

interface Noted {
  atMs: number;
  who: string;
  what: string | TraceLine;
}

/** An immutable line that is formatted on demand. */
export interface TraceLine {
  /** Returns `hash`, updated with all the data that appears in the formatted line. */
  hash(hash: number): number;
  format(): string;
}

export class Trace {
  /** The number of lines so far. */
  count = 0;
  observer: RunObserver | undefined;
  onFault: ((message: string) => void) | undefined;
  #hash = 0x811c9dc5;
  /** A ring buffer whose oldest line is at `count % kept`. Its objects are reused to avoid allocation. */
  readonly #ring: Noted[] = [];
  readonly #kept: number;
  readonly #scheduler: Scheduler;
  readonly #listener: ((line: string) => void) | undefined;

  constructor(scheduler: Scheduler, kept: number, listener?: (line: string) => void) {
    this.#scheduler = scheduler;
    this.#kept = kept;
    this.#listener = listener;
  }

  /** Adds a line. `who` names a node, a client or a part of the simulator. */
  note(who: string, what: string | TraceLine): void {
    const atMs = this.#scheduler.nowMs;
    const before = hashName(hashNumber(this.#hash, atMs * 8), who);
    this.#hash = typeof what === "string" ? hashText(before, what) : what.hash(before);
    if (this.#kept > 0) this.#keep(atMs, who, what);
    this.count += 1;
    this.#listener?.(textOf({ atMs, who, what }));
  }

  /** Adds the line of a fault. `label` is its short form for the viewer's timeline. */
  fault(label: string, message: string = label): void {
    this.note("##", message);
    this.onFault?.(message);
    this.observer?.faulted({ label, message });
  }

  /** Adds a line to the story of the run, which is not part of the trace. */
  tell(text: string, kind: RecordedLine["kind"] = "client"): void {
    this.observer?.told(kind, text);
  }

  /** Adds what the simulator itself does to both the trace and the story. */
  announce(kind: "fault" | "phase", text: string): void {
    this.note("##", text);
    this.tell(text, kind);
  }

  #keep(atMs: number, who: string, what: string | TraceLine): void {
    const place = this.#ring[this.count % this.#kept];
    if (place === undefined) this.#ring.push({ atMs, who, what });
    else {
      place.atMs = atMs;
      place.who = who;
      place.what = what;
    }
  }

  /** Adds bytes to the hash without adding a line. */
  absorb(bytes: Uint8Array): void {
    this.#hash = hashBytes(this.#hash, bytes);
  }

  hashText(): string {
    return (hashNumber(this.#hash, this.count) >>> 0).toString(16).padStart(8, "0");
  }

  lastLines(): readonly string[] {
    const from = this.count % this.#kept;
    const last = [
      ...this.#ring.slice(this.count < this.#kept ? this.count : from),
      ...this.#ring.slice(0, from),
    ];
    return last.map(textOf);
  }
}

function textOf({ atMs, who, what }: Noted): string {
  const text = typeof what === "string" ? what : what.format();
  return escapeControls(`${atMs.toFixed(3).padStart(12)}  ${who.padEnd(4)} ${text}`);
}

/**
 * Receives the events of a run through the trace. An observer must not modify its arguments, consume
 * randomness or write to the trace, so that recording does not change the trace hash.
 */
export interface RunObserver {
  /**
   * Called after the Raft core of `node` handles `event`. Also called when the core starts, in which case `event` is
   * undefined.
   */
  stepped(node: string, state: RaftState, event?: Event): void;
  sent(from: MemberId, to: MemberId, message: PeerMessage): void;
  /**
   * Records the start of an interval, such as a fault. If the interval concerns a network path, `node` is the source
   * and `other` is the destination. Paths to and from clients are not recorded.
   */
  began(kind: IntervalKind, node: string, other?: string): void;
  ended(kind: IntervalKind, node: string, other?: string): void;
  faulted(fault: Omit<RecordedFault, "atMs">): void;
  told(kind: RecordedLine["kind"], text: string): void;
  /** Records the start of an operation. Call the returned function once with the outcome. */
  operated(client: string, kind: OperationKind, detail: string): (outcome: Outcome) => void;
}

/** Formats an error without its stack, because a trace must not depend on source locations. */
export function errorMessage(error: unknown): string {
  if (!isError(error)) return String(error);
  const code = "code" in error ? `${String(error.code)}: ` : "";
  return `${code}${error.message}`;
}
