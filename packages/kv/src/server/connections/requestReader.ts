/**
 * Reads and decodes the requests of one connection within the node's time budget.
 *
 * Reading and decoding share a queue, so the socket is read only after all earlier frames are decoded. If a
 * client sends faster than the node decodes, TCP flow control slows the client down.
 */

import { type Clock, type CloseCode, Timer, type Undecoded, type WorkQueue } from "@quorate/base";
import type { Request } from "@quorate/protocol";
import { requestsIn } from "@quorate/transport/links";
import type { Account } from "../access/accounts.ts";

export interface ReaderPorts {
  readonly clock: Clock;
  readonly queue: WorkQueue;
  readonly account: Account;
  readonly sendReceipt: () => void;
  readonly take: (request: Request | Undecoded) => void;
  readonly close: (code: CloseCode, reason: string) => void;
}

/** The start of a frame is always accepted, so that small requests never fail because of other connections. */
const uncountedBytes = 16_384;
/** What a connection can have read when it waits for its turn to send a large frame. `largeFrames` bounds the rest. */
const maxCountedBytes = 131_072;
const largeFrameBytes = 65_536;
/** No client sends a frame of half this size. Only peers need the transport's larger limit. */
const maxFrameBytes = 4_194_304;
/**
 * While other connections wait to send a large frame, the current sender must deliver this many bytes every
 * `largeFrameTimeoutMs`. A slower sender is disconnected.
 */
const minProgressBytes = 65_536;
const largeFrameTimeoutMs = 3_000;
const receiptIntervalMs = 200;

export class RequestReader {
  readonly #ports: ReaderPorts;
  #isReadDue = false;
  #partialBytes = 0;
  #countedBytes = 0;
  #holdsSlot = false;
  readonly #timer: Timer;
  #isClosed = false;

  constructor(ports: ReaderPorts) {
    this.#ports = ports;
    this.#timer = new Timer(ports.clock);
  }

  /** See `ChannelHandlers.readable`. */
  readable(read: () => number): void {
    if (this.#isReadDue) return;
    this.#isReadDue = true;
    const { queue, account, close } = this.#ports;
    queue.add(() => {
      this.#isReadDue = false;
      this.#partialBytes = read();
      this.#count();
      if (this.#partialBytes > maxFrameBytes) {
        close("PROTOCOL_ERROR", `a frame is larger than ${maxFrameBytes} bytes`);
      }
      if (this.#partialBytes <= largeFrameBytes || this.#holdsSlot || this.#isClosed) return;
      this.#holdsSlot = true;
      if (!account.largeFrames.acquire(1, queue)) this.#sendReceipts();
      queue.add(() => this.#startTimeout());
    });
  }

  frame(bytes: Uint8Array): void {
    if (this.#isClosed) return;
    const { queue, take, close } = this.#ports;
    const requests = requestsIn(bytes);
    queue.repeat(() => {
      if (this.#isClosed) return false;
      const { done, value } = requests.next();
      if (done === true) return false;
      if (value !== undefined) {
        take(value);
      } else {
        close(
          "PROTOCOL_ERROR",
          "malformed request frame; the client is faulty or uses another protocol version",
        );
      }
      return true;
    });
    this.#releaseSlot();
  }

  close(): void {
    this.#isClosed = true;
    this.#count();
    this.#releaseSlot();
  }

  /** A frame that has been counted once may finish, so that some uploads make progress at the limit. */
  #count(): void {
    const { account, close } = this.#ports;
    const bytes = this.#isClosed || this.#partialBytes <= uncountedBytes ? 0 : maxCountedBytes;
    if (bytes === this.#countedBytes) return;
    const refusal = bytes > 0 ? account.refusal("partialBytes") : undefined;
    if (refusal !== undefined) close("OVERLOADED", refusal);
    else {
      account.add("partialBytes", bytes - this.#countedBytes);
      this.#countedBytes = bytes;
    }
  }

  /** The node does not read a connection that waits for its turn, so it cannot answer the client's probes. */
  #sendReceipts(): void {
    this.#ports.sendReceipt();
    this.#timer.set(receiptIntervalMs, () => this.#sendReceipts());
  }

  #startTimeout(): void {
    this.#timer.clear();
    if (!this.#holdsSlot) return;
    const { account, close } = this.#ports;
    const expectedBytes = this.#partialBytes + minProgressBytes;
    this.#timer.set(largeFrameTimeoutMs, () => {
      // If input is waiting to be read, this node caused the delay, not the client.
      if (account.largeFrames.hasWaiters && !this.#isReadDue && this.#partialBytes < expectedBytes) {
        close("TIMED_OUT", `a large frame made too little progress in ${largeFrameTimeoutMs} ms`);
      } else {
        this.#startTimeout();
      }
    });
  }

  #releaseSlot(): void {
    if (!this.#holdsSlot) return;
    this.#holdsSlot = false;
    this.#timer.clear();
    // Queue the release, so that it runs after the slot is granted and after the frame is decoded.
    this.#ports.queue.add(() => this.#ports.account.largeFrames.release(1));
  }
}
