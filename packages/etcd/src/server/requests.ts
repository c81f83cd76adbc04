import { Wakeup } from "@quorate/base";
import { codes, EtcdError } from "../errors.ts";
import { maxMessageBytes } from "../wire/fields.ts";

/** Each gRPC message starts with a compression flag and a 32-bit length. */
export const prefixBytes = 5;
/** Small, because an idle stream keeps its last chunk in memory. */
const maxChunkBytes = 1_024;
const empty: Buffer = Buffer.alloc(0);

/**
 * The unread requests of a call. They share one buffer, so that many small frames or messages do not each add memory
 * overhead.
 */
export class Requests {
  bytes = 0;
  #buffer = empty;
  #start = 0;
  #isEnded = false;
  readonly #changed = new Wakeup();
  readonly #waiting: () => void;

  /** `waiting` is called before each wait for more input. */
  constructor(waiting: () => void) {
    this.#waiting = waiting;
  }

  add(chunk: Buffer): void {
    if (this.#start + this.bytes + chunk.length > this.#buffer.length) {
      this.#resize(2 * this.bytes + chunk.length);
    }
    this.bytes += chunk.copy(this.#buffer, this.#start + this.bytes);
    this.#changed.wake();
  }

  end(): void {
    this.#isEnded = true;
    this.#changed.wake();
  }

  discard(): void {
    this.bytes = 0;
    this.#resize(0);
    this.end();
  }

  /** Yields each gRPC message together with its size on the wire. */
  messages(): AsyncGenerator<[Buffer, number]> {
    return this.#read(() => {
      const message = this.#takeMessage();
      if (message !== undefined) return [message, prefixBytes + message.length];
      if (this.#isEnded && this.bytes > 0) throw new EtcdError(codes.unknown, "unexpected EOF");
      return undefined;
    });
  }

  chunks(): AsyncGenerator<Buffer> {
    return this.#read(() =>
      this.bytes > 0 ? this.#take(0, Math.min(this.bytes, maxChunkBytes)) : undefined,
    );
  }

  async *#read<Part>(take: () => Part | undefined): AsyncGenerator<Part> {
    for (let part = take(); part !== undefined || !this.#isEnded; part = take()) {
      if (part !== undefined) yield part;
      else {
        this.#waiting();
        await this.#changed.wait();
      }
    }
  }

  #takeMessage(): Buffer | undefined {
    if (this.bytes < prefixBytes) return undefined;
    const flag = this.#buffer[this.#start];
    const length = this.#buffer.readUInt32BE(this.#start + 1);
    if (length > maxMessageBytes) {
      throw new EtcdError(
        codes.resourceExhausted,
        `grpc: received message larger than max (${length} vs. ${maxMessageBytes})`,
      );
    }
    if (flag !== 0) throw new EtcdError(codes.internal, `grpc: received unexpected payload format ${flag}`);
    return this.bytes < prefixBytes + length ? undefined : this.#take(prefixBytes, length);
  }

  #take(skipped: number, length: number): Buffer {
    this.#start += skipped + length;
    this.bytes -= skipped + length;
    const message = Buffer.from(this.#buffer.subarray(this.#start - length, this.#start));
    if (this.bytes < this.#buffer.length / 4) this.#resize(this.bytes);
    return message;
  }

  #resize(capacity: number): void {
    const buffer = capacity === 0 ? empty : Buffer.allocUnsafe(capacity);
    this.#buffer.copy(buffer, 0, this.#start, this.#start + this.bytes);
    this.#buffer = buffer;
    this.#start = 0;
  }
}
