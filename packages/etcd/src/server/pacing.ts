/**
 * Limits the time that HTTP parsing takes per turn of the event loop. By default, Node.js parses all the input that has
 * arrived on a socket. A few hundred kilobytes of small requests would then block the node for longer than an election
 * timeout.
 *
 * The node's scheduler cannot measure this work, because most of it runs in callbacks after the parser has returned.
 */

import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { nextTick, timers } from "@quorate/base";
import { readBufferOf } from "@quorate/transport/internal";

const budgetMs = 5;
/**
 * The size of a slice, which is the input that a parser receives at a time. One slice holds at most about 100 requests.
 */
export const sliceBytes = 1_024;
/**
 * The estimated time to parse one slice. A paused parser reads its slice later, when the time cannot be measured, so
 * this estimate is counted instead.
 */
const deferredSliceMs = 0.25;
/** Large responses are written in parts, so that `bytesWritten` shows whether the client is reading. */
const writeBytes = 65_536;
const stalledMs = 10_000;

/** Passes the input of the sockets to their parsers in round-robin order, one slice at a time. */
export class Pacer {
  readonly #ready = new Set<PacedSocket>();
  #spentMs = 0;
  #isRunning = false;
  #reset: Promise<void> | undefined;

  add(socket: PacedSocket): void {
    this.#ready.add(socket);
    if (!this.#isRunning) void this.#run();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    // Start in the next tick, because `add` may have been called by a parser that is still running.
    await afterTick();
    for (const socket of this.#ready) {
      if (this.#spentMs >= budgetMs) await this.#reset;
      this.#ready.delete(socket);
      const startMs = performance.now();
      if (!socket.feed()) continue;
      this.#ready.add(socket);
      await afterTick();
      this.#spentMs += performance.now() - startMs + (socket.readableLength > 0 ? deferredSliceMs : 0);
      this.#reset ??= new Promise((resolve) => timers.setImmediate(resolve)).then(() => {
        this.#reset = undefined;
        this.#spentMs = 0;
      });
    }
    this.#isRunning = false;
  }
}

function afterTick(): Promise<void> {
  return new Promise((resolve) => nextTick(resolve));
}

/** Wraps a socket and paces the input that an HTTP server reads from it. The wrapper and the socket close together. */
export class PacedSocket extends Duplex {
  /** Returns the length of the next slice of `input`. A protocol may add the bytes that cannot start a request. */
  measureSlice = (input: Buffer): number => Math.min(input.length, sliceBytes);
  readonly #socket: Socket;
  readonly #pacer: Pacer;
  #attachParser: (() => void) | undefined;
  /** The rest of the last chunk that was read from the socket. */
  #rest: Buffer | null = null;

  /** `attachParser` is called before the first slice is read. Its running time counts towards `budgetMs`. */
  constructor(socket: Socket, pacer: Pacer, attachParser: () => void) {
    super({ readableHighWaterMark: 1 });
    this.#socket = socket;
    this.#pacer = pacer;
    this.#attachParser = attachParser;
    const destroy = (): void => void this.destroy();
    socket.on("error", destroy).on("close", destroy);
    socket.on("readable", () => pacer.add(this));
    // Close the connection if its parser has stopped reading. After a protocol error, an HTTP/2 session may stop
    // reading but stay open. A session that does not read never notices that the client has disconnected.
    socket.setTimeout(stalledMs).on("timeout", () => {
      if (this.readableLength > 0 && this.writableLength === 0) destroy();
    });
    this.on("finish", destroy);
    pacer.add(this);
  }

  /** Passes one slice to the parser. Returns false if there is no input, or if the previous slice is still unread. */
  feed(): boolean {
    if (this.#socket.destroyed || this.readableLength > 0) return false;
    if (this.#attachParser !== undefined) {
      this.#attachParser();
      this.#attachParser = undefined;
      return true;
    }
    const input = this.#rest ?? (this.#socket.read() as Buffer | null);
    // Buffer one chunk at a time. While the parser is paused, the socket could otherwise keep thousands of tiny chunks.
    readBufferOf(this.#socket).highWaterMark = 1;
    if (input === null) return false;
    const length = this.measureSlice(input);
    this.#rest = length < input.length ? input.subarray(length) : null;
    this.push(input.subarray(0, length));
    return true;
  }

  override _read(): void {
    this.#pacer.add(this);
  }

  override _writev(chunks: { chunk: Buffer }[], written: (error?: Error | null) => void): void {
    const rest = chunks.map(({ chunk }) => chunk).reverse();
    const writeNext = (error?: Error | null): void => {
      const parts: Buffer[] = [];
      for (let room = writeBytes; room > 0 && rest.length > 0; ) {
        const chunk = rest.pop() as Buffer;
        if (chunk.length > room) rest.push(chunk.subarray(room));
        parts.push(chunk.subarray(0, room));
        room -= chunk.length;
      }
      if (error) this.destroy();
      else if (parts.length === 0) written();
      else this.#socket.write(Buffer.concat(parts), rest.length === 0 ? writeNext : writeLater);
    };
    const writeLater = (error?: Error | null): void => void timers.setImmediate(writeNext, error);
    writeNext();
  }

  override _destroy(_error: Error | null, destroyed: () => void): void {
    this.#socket.destroy();
    destroyed();
  }
}
