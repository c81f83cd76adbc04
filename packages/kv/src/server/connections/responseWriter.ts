/** Encodes and sends the responses of one connection, in order, within the node's time budget and memory bound. */

import type { Channel, CloseCode, WorkQueue } from "@quorate/base";
import type { Response, ResponseBody } from "@quorate/protocol";
import { responseBytes, responseFrames } from "@quorate/transport/links";
import type { Account } from "../access/accounts.ts";
import type { Recipient, UnsentResponses } from "./unsentResponses.ts";

export interface WriterPorts {
  readonly channel: Channel;
  readonly queue: WorkQueue;
  /** The queue that sends full batches. Sending them from `queue` would delay the keep-alives of other connections. */
  readonly bulkQueue: WorkQueue;
  readonly unsent: UnsentResponses;
  readonly account: Account;
  readonly close: (code: CloseCode, reason: string) => void;
}

/**
 * The number of microtasks to wait before a flush, so that the responses from one turn of the node share a
 * frame.
 */
const settlingHops = 8;
/** No more responses are added to a batch once it has reached this size, because a batch is encoded in one step. */
const batchBytes = 131_072;

export class ResponseWriter implements Recipient {
  /**
   * True if the client has lost a permission. Only failures and the results of writes are then sent. Those results are
   * safe to send, because the state machine has checked the permissions for each write.
   */
  isRevoked = false;
  readonly #ports: WriterPorts;
  #batches: { readonly responses: Response[]; bytes: number }[] = [];
  #queuedBytes = 0;
  /** The channel's buffered bytes at the last check. */
  #bufferedBytes = 0;
  /** Maps each paused queue to the size of the response that the queue is waiting to send. */
  readonly #blocked: Map<WorkQueue, number> = new Map();
  #isFlushDue = false;
  #isClosed = false;

  constructor(ports: WriterPorts) {
    this.#ports = ports;
  }

  get account(): Account {
    return this.#ports.account;
  }

  hasRoom(bytes: number): boolean {
    const { unsent, channel } = this.#ports;
    return this.#isClosed || unsent.hasRoom(channel.bufferedBytes + this.#queuedBytes, bytes, this.account);
  }

  /** Returns true if a response of `bytes` may be sent now. Otherwise pauses `queue` until there is room. */
  awaitRoom(bytes: number, queue: WorkQueue): boolean {
    if (this.hasRoom(bytes)) return true;
    queue.pause();
    this.#blocked.set(queue, bytes);
    this.#report();
    return false;
  }

  send(id: number, body: ResponseBody): void {
    if (this.#isClosed) return;
    if (this.isRevoked && !["failed", "executed", "executedAll"].includes(body.kind)) return;
    let batch = this.#batches.at(-1);
    if (batch === undefined || batch.bytes >= batchBytes) {
      batch = { responses: [], bytes: 0 };
      this.#batches.push(batch);
    }
    const bytes = responseBytes(body);
    batch.responses.push({ id, body });
    batch.bytes += bytes;
    this.#queuedBytes += bytes;
    this.#ports.unsent.track(this, this.#bufferedBytes + this.#queuedBytes);
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#flushAfter(settlingHops);
  }

  poll(): void {
    for (const [queue, bytes] of this.#blocked.size === 0 ? [] : [...this.#blocked]) {
      if (!this.hasRoom(bytes)) continue;
      this.#blocked.delete(queue);
      queue.resume();
    }
    this.#report();
  }

  disconnect(reason: string): void {
    this.#ports.close("OVERLOADED", reason);
    this.#ports.channel.abort?.();
  }

  close(): void {
    this.#isClosed = true;
    this.#batches = [];
    this.#ports.unsent.forget(this);
    this.poll();
  }

  #flushAfter(hops: number): void {
    if (hops < 0) this.#scheduleFlush();
    // Use a promise, because `queueMicrotask` would create an async resource per call.
    else void Promise.resolve().then(() => this.#flushAfter(hops - 1));
  }

  #scheduleFlush(): void {
    const { queue, bulkQueue } = this.#ports;
    queue.add(() => {
      if ((this.#batches[0]?.bytes ?? 0) < batchBytes) this.#flush();
      else bulkQueue.add(() => this.#flush());
    });
  }

  #flush(): void {
    const batch = this.#batches.shift();
    if (batch === undefined) return;
    this.#noteProgress();
    this.#queuedBytes -= batch.bytes;
    for (const frame of responseFrames(batch.responses)) this.#ports.channel.send(frame);
    this.poll();
    this.#isFlushDue = this.#batches.length > 0;
    if (this.#isFlushDue) this.#scheduleFlush();
  }

  #noteProgress(): void {
    const { bufferedBytes } = this.#ports.channel;
    if (bufferedBytes === 0 || bufferedBytes < this.#bufferedBytes) this.#ports.unsent.progressed(this);
    this.#bufferedBytes = bufferedBytes;
  }

  #report(): void {
    if (this.#isClosed) return;
    const { unsent } = this.#ports;
    this.#noteProgress();
    const bytes = this.#bufferedBytes + this.#queuedBytes;
    if (bytes === 0 && this.#blocked.size === 0) unsent.forget(this);
    else {
      unsent.track(this, bytes);
      unsent.startPolling();
    }
  }
}
