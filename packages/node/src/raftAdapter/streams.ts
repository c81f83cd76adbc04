/** Converts between the streams of an application and the chunks of the snapshot store. */
import { PassThrough, Readable } from "node:stream";
import { type Clock, isBytes, onAbort, propertiesOf, showValue, Wakeup } from "@quorate/base";
import type { RestorationPort } from "@quorate/raft";

const chunkBytes = 65_536;
/** A source that waits for no I/O would otherwise keep the event loop until it has filled a chunk. */
const maxCollectMs = 2;

/** Yields a `SnapshotSource` in chunks of about 64 KiB. Ends the source early if `signal` aborts. */
export async function* chunksOf(
  source: unknown,
  clock: Pick<Clock, "nowMs">,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const pieces = piecesOf(source);
  // Leaving the loop would not interrupt a read that is pending.
  const destroy = (): unknown => (pieces as Partial<Readable>).destroy?.();
  const removeListener = onAbort(signal, destroy);
  if (signal.aborted) destroy();
  // The bytes are copied, because the source may reuse its buffer.
  const buffer = new Uint8Array(chunkBytes);
  const encoder = new PieceEncoder();
  let length = 0;
  let sinceMs = clock.nowMs();
  try {
    for await (const piece of pieces) {
      signal.throwIfAborted();
      let rest = encoder.encode(piece);
      do {
        const part = rest.subarray(0, chunkBytes - length);
        buffer.set(part, length);
        length += part.length;
        rest = rest.subarray(part.length);
        if (length < chunkBytes && clock.nowMs() - sinceMs < maxCollectMs) break;
        yield buffer.slice(0, length);
        length = 0;
        sinceMs = clock.nowMs();
      } while (rest.length > 0);
    }
    signal.throwIfAborted();
    const last = Buffer.concat([buffer.subarray(0, length), encoder.flush()]);
    if (last.length > 0) yield last;
  } finally {
    removeListener();
  }
}

function piecesOf(source: unknown): Iterable<unknown> | AsyncIterable<unknown> {
  if (typeof source === "string" || isBytes(source)) return [source];
  const object = propertiesOf(source);
  if (typeof object.getReader === "function") {
    return Readable.fromWeb(source as ReadableStream, { objectMode: true });
  }
  if (Symbol.asyncIterator in object || Symbol.iterator in object) {
    return source as Iterable<unknown> | AsyncIterable<unknown>;
  }
  throw new TypeError(`It returned ${showValue(source)} instead of a stream, an iterable, a string or bytes`);
}

/** Encodes strings as UTF-8, even if a surrogate pair is split between two of them. */
class PieceEncoder {
  #highSurrogate = "";

  encode(piece: unknown): Uint8Array {
    if (isBytes(piece)) return this.#highSurrogate === "" ? piece : Buffer.concat([this.flush(), piece]);
    if (typeof piece !== "string") {
      throw new TypeError(`A chunk is ${showValue(piece)} instead of a string or bytes`);
    }
    const text = this.#highSurrogate + piece;
    const end = /[\ud800-\udbff]/.test(text.slice(-1)) ? text.length - 1 : text.length;
    this.#highSurrogate = text.slice(end);
    return Buffer.from(text.slice(0, end));
  }

  flush(): Uint8Array {
    const bytes = Buffer.from(this.#highSurrogate);
    this.#highSurrogate = "";
    return bytes;
  }
}

/** Passes the chunks of a snapshot to `consume` as a stream, no faster than they are read. */
export function restorationInto(
  consume: (source: Readable) => Promise<void>,
  signal: AbortSignal,
): RestorationPort {
  const stream = new PassThrough();
  const progress = new Wakeup();
  // The stream is destroyed without an error, because a reader such as `readline` would emit that error unhandled.
  const removeListener = onAbort(signal, () => stream.destroy());
  // Only the reader can cause an error, and `consumed` then rejects.
  for (const event of ["drain", "close", "error"]) stream.on(event, () => progress.wake());
  const consumed = consume(stream).finally(() => {
    removeListener();
    stream.destroy();
  });
  // The next call of `add` or `finish` reports the failure.
  consumed.catch(() => {});
  return {
    async add(chunk) {
      if (stream.destroyed) await consumed;
      else if (!stream.write(Buffer.from(chunk))) await progress.wait();
    },
    finish() {
      stream.end();
      return consumed;
    },
  };
}
