/**
 * Reads and decodes the requests of one connection within the node's time budget.
 *
 * Reading and decoding share a queue, so the socket is read only after all earlier frames are decoded. If a
 * client sends faster than the node decodes, TCP flow control slows the client down.
 */

import type { Cancel, Clock } from "@quorate/base";
import type { Request } from "@quorate/protocol";
import type { WorkQueue } from "@quorate/raft";
import { requestsIn } from "@quorate/transport/links";
import type { Semaphore } from "../semaphore.ts";

export interface ReaderPorts {
  readonly clock: Clock;
  readonly queue: WorkQueue;
  /** Limits how many connections of the node hold a large frame in memory. */
  readonly largeFrames: Semaphore;
  readonly take: (request: Request) => void;
  readonly close: (reason: string) => void;
}

const largeFrameBytes = 65_536;
/** No client sends a frame of half this size. Only peers need the transport's larger limit. */
const maxFrameBytes = 4_194_304;
/**
 * While other connections wait to send a large frame, the current sender must deliver this many bytes every
 * `largeFrameTimeoutMs`. A slower sender is disconnected.
 */
const minProgressBytes = 262_144;
const largeFrameTimeoutMs = 3_000;

export class RequestReader {
  readonly #ports: ReaderPorts;
  #isReadDue = false;
  #partialBytes = 0;
  #holdsSlot = false;
  #cancelTimeout: Cancel | undefined;
  #isClosed = false;

  constructor(ports: ReaderPorts) {
    this.#ports = ports;
  }

  /** See `ChannelHandlers.readable`. */
  readable(read: () => number): void {
    if (this.#isReadDue) return;
    this.#isReadDue = true;
    const { queue, largeFrames, close } = this.#ports;
    queue.add(() => {
      this.#isReadDue = false;
      this.#partialBytes = read();
      if (this.#partialBytes > maxFrameBytes) close(`a frame is larger than ${maxFrameBytes} bytes`);
      if (this.#partialBytes <= largeFrameBytes || this.#holdsSlot || this.#isClosed) return;
      this.#holdsSlot = true;
      largeFrames.acquire(1, queue);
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
      if (value !== undefined) take(value);
      else close("malformed request frame; the client is faulty or uses another protocol version");
      return true;
    });
    this.#releaseSlot();
  }

  close(): void {
    this.#isClosed = true;
    this.#releaseSlot();
  }

  #startTimeout(): void {
    if (!this.#holdsSlot) return;
    const { clock, largeFrames, close } = this.#ports;
    const expectedBytes = this.#partialBytes + minProgressBytes;
    this.#cancelTimeout = clock.after(largeFrameTimeoutMs, () => {
      // If input is waiting to be read, this node caused the delay, not the client.
      if (largeFrames.hasWaiters && !this.#isReadDue && this.#partialBytes < expectedBytes)
        close(`a large frame made too little progress in ${largeFrameTimeoutMs} ms`);
      else this.#startTimeout();
    });
  }

  #releaseSlot(): void {
    if (!this.#holdsSlot) return;
    this.#holdsSlot = false;
    this.#cancelTimeout?.();
    // Queue the release, so that it runs after the slot is granted and after the frame is decoded.
    this.#ports.queue.add(() => this.#ports.largeFrames.release(1));
  }
}
