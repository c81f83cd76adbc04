/**
 * A simulated connection with two channel ends.
 *
 * Client connections behave like TCP. Peer connections can also lose, duplicate and reorder frames, which Raft must
 * tolerate. A received buffer is overwritten after its handler returns, to expose code that keeps a reference to the
 * buffer.
 */

import {
  type Channel,
  type ChannelHandlers,
  type CloseCause,
  type CloseCode,
  unreachable,
} from "@quorate/base";
import { addChecksum, verifyChecksum } from "@quorate/transport/links";
import type { SimulatedProcess } from "../process.ts";
import { quantised, type Scheduler } from "../scheduler.ts";
import type { Trace } from "../trace.ts";
import type { HealMode, Paths } from "./paths.ts";

export interface NetworkContext {
  readonly scheduler: Scheduler;
  readonly trace: Trace;
  readonly paths: Paths;
}

type Packet =
  | { readonly kind: "frame"; readonly bytes: Uint8Array; readonly place: number }
  | {
      readonly kind: "end";
      readonly cause: CloseCause;
      readonly code: CloseCode;
      readonly reason: string;
      readonly place: number;
    };

/** The longest time for which a frame is held back so that the next frame can overtake it. */
const swapWithinMs = 20;

/** The receiver of a slow frame notices each segment, but not more often than this. */
const minProgressMs = 10;
const segmentBytes = 1_460;

/** The byte that overwrites a frame after its handler returns. */
const poisonByte = 0xa5;

export class ChannelEnd implements Channel {
  readonly process: SimulatedProcess;
  readonly host: string;
  isClosed = false;
  /** Set when the connection is made. */
  peer!: ChannelEnd;
  /** The listener that accepted the connection, or undefined if this end dialled. */
  acceptedBy: unknown;
  readonly #wire: NetworkContext;
  readonly #isDatagram: boolean;
  #handlers: ChannelHandlers | undefined;
  #waiting: Packet[] = [];
  /** Packets buffered while the path is cut, as TCP would buffer them. */
  #stuck: Packet[] = [];
  #stuckBytes = 0;
  /** Packets that wait for bandwidth. The first is being transmitted. */
  readonly #queued: Packet[] = [];
  #queuedBytes = 0;
  #lastArrivalMs = 0;
  /** The sequence number of the next packet. */
  #posted = 0;
  /** A packet that is held until the next one has been sent. */
  #swapped: Packet | undefined;
  /** The next expected sequence number on an ordered connection. */
  #expected = 0;
  /** The packets that arrived out of order, by sequence number. */
  readonly #early = new Map<number, Packet>();
  #isClosedHere = false;
  #hasEnded = false;

  constructor(wire: NetworkContext, process: SimulatedProcess, host: string, isDatagram: boolean) {
    this.#wire = wire;
    this.process = process;
    this.host = host;
    this.#isDatagram = isDatagram;
  }

  get bufferedBytes(): number {
    return this.#stuckBytes + this.#queuedBytes;
  }

  get hasStuck(): boolean {
    return this.#stuck.length > 0;
  }

  open(handlers: ChannelHandlers): void {
    if (this.#handlers !== undefined) throw new Error("The channel is already open");
    this.#handlers = handlers;
    for (let left = this.#waiting.length; left > 0; left -= 1) this.#handOverSoon();
  }

  send(frame: Uint8Array): void {
    this.process.countInteraction();
    if (this.isClosed || !this.process.isAlive) return;
    if (frame.length === 0) throw new Error("an empty frame was sent");
    this.#post({ kind: "frame", bytes: frame, place: this.#nextPlace() });
  }

  close(code: CloseCode, reason: string): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#isClosedHere = true;
    this.#endSoon("local", code, reason);
    this.#post({ kind: "end", cause: "remote", code, reason, place: this.#nextPlace() });
  }

  /** Called when the process dies. If `isSilent` is true, the other end is not notified. */
  die(isSilent: boolean): void {
    if (this.isClosed) return;
    this.isClosed = true;
    if (isSilent) return;
    this.#post({
      kind: "end",
      cause: "remote",
      code: "BROKEN",
      reason: "the process ended",
      place: this.#nextPlace(),
    });
  }

  /** Closes this end without notifying the other end, after a reset, a timeout or an error. */
  break(code: CloseCode, reason: string): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#endSoon(code === "BROKEN" ? "remote" : "failed", code, reason);
  }

  /** Called when the path to the peer has been healed. */
  healed(): void {
    const stuck = this.#stuck;
    this.#stuck = [];
    this.#stuckBytes = 0;
    const mode = this.#healMode(stuck);
    switch (mode) {
      case "keep":
        for (const packet of stuck) this.#post(packet);
        return;
      case "drop":
        for (const packet of stuck) if (packet.kind === "end") this.#post(packet);
        return;
      case "reset":
        this.break("BROKEN", "the connection was reset");
        this.peer.break("BROKEN", "the connection was reset");
        break;
      default:
        unreachable(mode);
    }
  }

  /** An ordered connection cannot lose data. If healing would drop its packets, the connection is reset instead. */
  #healMode(stuck: readonly Packet[]): HealMode {
    const { healMode } = this.#wire.paths.link;
    return healMode === "drop" && !this.#isDatagram && stuck.length > 0 ? "reset" : healMode;
  }

  #nextPlace(): number {
    this.#posted += 1;
    return this.#posted - 1;
  }

  #post(packet: Packet): void {
    if (this.#queued.length === 0 && this.#wire.paths.bytesPerMs(this.host, this.peer.host) === Infinity) {
      this.#enterPath(packet);
      return;
    }
    this.#queuedBytes += sizeOf(packet);
    if (this.#queued.push(packet) === 1) this.#transmit(sizeOf(packet));
  }

  /** Sends the rest of the first queued packet. Like a kernel, it continues while the process is paused or dead. */
  #transmit(leftBytes: number): void {
    const { paths, scheduler } = this.#wire;
    const bytesPerMs = paths.bytesPerMs(this.host, this.peer.host);
    const bytes = Math.min(leftBytes, Math.ceil(Math.max(segmentBytes, minProgressMs * bytesPerMs)));
    scheduler.schedule(quantised(bytes / bytesPerMs), undefined, () => {
      this.#queuedBytes -= bytes;
      if (bytes < leftBytes) {
        this.sendReceipt(() => this.peer.sendReceipt());
        return this.#transmit(leftBytes - bytes);
      }
      this.#enterPath(this.#queued.shift() as Packet);
      if (this.#queued[0] !== undefined) this.#transmit(sizeOf(this.#queued[0]));
    });
  }

  sendReceipt(arrived?: () => void): void {
    const { paths, scheduler } = this.#wire;
    const to = this.peer;
    scheduler.schedule(paths.delayMs(), to.process, () => {
      if (to.isClosed || paths.isCut(this.host, to.host) || paths.isClogged(this.host, to.host)) return;
      to.#handlers?.progress?.();
      arrived?.();
    });
  }

  #enterPath(packet: Packet): void {
    const { paths, trace } = this.#wire;
    const to = this.peer;
    if (paths.isCut(this.host, to.host)) {
      this.#stick(packet);
      return;
    }
    if (packet.kind === "end" || !this.#isDatagram) {
      this.#arrive(packet, paths.delayMs(), false);
      return;
    }
    const delaysMs = paths.delaysMs(this.host, to.host);
    if (delaysMs.length === 0) {
      trace.note(this.host, `frame to ${to.host} lost`);
      return;
    }
    if (this.#swapped === undefined && paths.swaps()) {
      this.#holdForSwap(packet);
      return;
    }
    const isRepeated = delaysMs.length > 1;
    for (const delayMs of delaysMs) this.#arrive(packet, delayMs, isRepeated || paths.overtakes());
    if (isRepeated) trace.note(this.host, `frame to ${to.host} repeated`);
    this.#releaseSwapped();
  }

  /** Holds a packet back until the next packet overtakes it, or until `swapWithinMs` has passed. */
  #holdForSwap(packet: Packet): void {
    this.#swapped = packet;
    this.#wire.scheduler.schedule(swapWithinMs, undefined, () => {
      if (this.#swapped === packet) this.#releaseSwapped();
    });
  }

  #releaseSwapped(): void {
    const packet = this.#swapped;
    if (packet === undefined) return;
    this.#swapped = undefined;
    this.#arrive(packet, this.#wire.paths.delayMs(), false);
  }

  #stick(packet: Packet): void {
    this.#stuck.push(packet);
    if (packet.kind === "frame") this.#stuckBytes += packet.bytes.length;
  }

  #arrive(packet: Packet, delayMs: number, overtakes: boolean): void {
    const { scheduler } = this.#wire;
    let atMs = scheduler.nowMs + delayMs;
    if (!overtakes) {
      atMs = Math.max(atMs, this.#lastArrivalMs);
      this.#lastArrivalMs = atMs;
    }
    scheduler.schedule(atMs - scheduler.nowMs, this.peer.process, () => this.#exitPath(packet));
  }

  /** Handles a packet that has reached the end of its network path. */
  #exitPath(packet: Packet): void {
    const { scheduler, paths } = this.#wire;
    const to = this.peer;
    // A cut also blocks packets that were already in flight.
    if (paths.isCut(this.host, to.host)) this.#stick(packet);
    else if (paths.isClogged(this.host, to.host)) {
      paths.whenUnclogged(this.host, to.host, () => {
        scheduler.schedule(0, to.process, () => this.#exitPath(packet));
      });
    } else to.#receive(packet);
  }

  #endSoon(cause: CloseCause, code: CloseCode, reason: string): void {
    this.#wire.scheduler.schedule(0, this.process, () =>
      this.#deliver({ kind: "end", cause, code, reason, place: -1 }),
    );
  }

  #receive(packet: Packet): void {
    if (this.#isDatagram) {
      this.#take(packet);
      return;
    }
    this.#early.set(packet.place, packet);
    for (;;) {
      const next = this.#early.get(this.#expected);
      if (next === undefined) return;
      this.#early.delete(this.#expected);
      this.#expected += 1;
      this.#take(next);
    }
  }

  #take(packet: Packet): void {
    if (this.isClosed) return;
    if (packet.kind === "end") this.isClosed = true;
    this.#deliver(packet);
  }

  #deliver(packet: Packet): void {
    if (this.#hasEnded) return;
    if (this.#handlers === undefined || this.#waiting.length > 0) {
      this.#waiting.push(packet);
      if (this.#handlers !== undefined) this.#handOverSoon();
      return;
    }
    this.#handOver(packet, this.#handlers);
  }

  #handOverSoon(): void {
    this.#wire.scheduler.schedule(0, this.process, () => {
      const packet = this.#waiting.shift();
      if (packet !== undefined && this.#handlers !== undefined) this.#handOver(packet, this.#handlers);
    });
  }

  #handOver(packet: Packet, handlers: ChannelHandlers): void {
    if (this.#hasEnded) return;
    if (packet.kind === "end") {
      this.#hasEnded = true;
      handlers.closed(packet.cause, packet.reason, packet.code);
      return;
    }
    if (this.#isClosedHere) return;
    const bytes = this.#verifiedCopy(packet.bytes);
    if (bytes === undefined) {
      this.#wire.trace.note(this.host, `a frame from ${this.peer.host} is damaged`);
      this.#refuseDamaged();
      return;
    }
    this.#wire.trace.absorb(bytes);
    handlers.frame(bytes);
    bytes.fill(poisonByte);
  }

  /** Returns a copy of the frame. Returns undefined if the production checksum detects that the frame is corrupt. */
  #verifiedCopy(frame: Uint8Array): Uint8Array | undefined {
    const damaged = this.#wire.paths.damaged(() => addChecksum(new Uint8Array(frame)));
    if (damaged === undefined) return new Uint8Array(frame);
    const found = verifyChecksum(Buffer.from(damaged));
    return found === undefined ? undefined : new Uint8Array(found);
  }

  /** Drops a corrupt frame and closes the connection, as the production channel does. */
  #refuseDamaged(): void {
    if (this.isClosed) return;
    const reason = "received a corrupt frame";
    const code = "PROTOCOL_ERROR";
    this.break(code, reason);
    this.#post({ kind: "end", cause: "remote", code, reason, place: this.#nextPlace() });
  }
}

function sizeOf(packet: Packet): number {
  return packet.kind === "frame" ? packet.bytes.length : 0;
}
