/**
 * Makes the `:authority` header of gRPC requests acceptable to Node.js, and keeps trailers away from it. Also finds
 * the end of each slice for `PacedSocket`.
 *
 * etcd ignores that header, and version 3.4 of etcd's Go client sets the header to a whole URL for some calls. A URL is
 * not a valid authority, so Node.js resets the stream. Node.js has no option to turn off this check. Quorate does not
 * use the header's value, so this module overwrites the value in the received bytes before Node.js parses them. See RFC
 * 9113, section 6.2, and RFC 7541, section 6, for the formats.
 */

/** A generator that receives the next byte of input from each `yield`. */
type Parser<Result = void> = Generator<void, Result, number>;

const prefaceBytes = 24;
const dataFrame = 0;
const headersFrame = 1;
const flagsAndStreamBytes = 5;
const paddedFlag = 0x08;
const priorityFlag = 0x20;
const authorityIndex = 1;
/** A header block starts with up to two table size updates, and then the four pseudo-headers. */
const maxFields = 6;
/**
 * An authority with fewer bytes than this is left unchanged, for the following reason. The replacement has one
 * character per encoded byte. Huffman coding lengthens very short addresses such as `[::1]`, so their replacement would
 * be longer than the original. It would take more space in the server's HPACK header table than the client expects. The
 * server would then evict entries that the client still uses.
 */
const minValueBytes = 9;

export class HeaderFilter {
  readonly #parser = this.#frames();
  #chunk: Buffer | undefined;
  #at = 0;
  /** The number of bytes before the next one that the parser receives. */
  #skipped = prefaceBytes;
  /** How many of those bytes are overwritten with `#fill`, starting with the first. */
  #erased = 0;
  #fill = 0;
  /** The number of bytes in the current header block that are neither read nor skipped. */
  #remaining = 0;
  #isData = false;
  #lastStream = 0;

  constructor() {
    this.#parser.next();
  }

  /**
   * Modifies the start of `chunk` in place, and returns the length of that part. It has at most `maxBytes`, apart from
   * the payloads of DATA frames. Malformed input is left for the HTTP/2 implementation of Node.js to report.
   */
  apply(chunk: Buffer, maxBytes: number): number {
    this.#chunk = chunk;
    this.#at = 0;
    for (let room = maxBytes; room > 0 && this.#at < chunk.length; ) {
      const isFree = this.#isData && this.#skipped > 0;
      const skipped = Math.min(this.#skipped, chunk.length - this.#at, isFree ? Infinity : room);
      const erased = Math.min(this.#erased, skipped);
      if (erased > 0) chunk.fill(this.#fill, this.#at, this.#at + erased);
      this.#erased -= erased;
      this.#skipped -= skipped;
      if (skipped === 0) this.#parser.next(chunk[this.#at] as number);
      this.#at += skipped || 1;
      room -= isFree ? flagsAndStreamBytes : skipped || 1;
    }
    this.#chunk = undefined;
    return this.#at;
  }

  *#frames(): Parser {
    for (;;) {
      const length = ((yield) << 16) | ((yield) << 8) | (yield);
      const type = yield;
      this.#isData = type === dataFrame;
      if (type !== headersFrame) {
        this.#skipped = flagsAndStreamBytes + length;
        continue;
      }
      const flags = yield;
      this.#stream((((yield) & 0x7f) << 24) | ((yield) << 16) | ((yield) << 8) | (yield));
      this.#remaining = length;
      this.#skip((flags & paddedFlag ? 1 : 0) + (flags & priorityFlag ? 5 : 0));
      for (let count = 0; count < maxFields && this.#remaining > 0; count += 1) {
        this.#remaining -= 1;
        const first = yield;
        // After its first call, a client refers to most fields with an index of one byte.
        if (first < 0x80 || first === 0xff) yield* this.#field(first);
      }
      this.#skip(this.#remaining);
    }
  }

  /**
   * Node.js can abort if a stream is destroyed while it has both incomplete trailers and unsent output (compare
   * CVE-2026-123863). No etcd request has trailers. A header block that opens no new stream therefore gets an even
   * stream id, which is a connection error (RFC 9113, section 5.1.1).
   */
  #stream(id: number): void {
    if (id > this.#lastStream) this.#lastStream = id;
    else this.#chunk?.writeUInt8(id & 0xfe, this.#at);
  }

  *#field(first: number): Parser {
    const mask = first >= 0x80 ? 0x7f : first >= 0x40 ? 0x3f : first >= 0x20 ? 0x1f : 0x0f;
    const index = yield* this.#integer(first, mask);
    // Neither an indexed field nor a table size update contains a string.
    if (mask === 0x7f || mask === 0x1f) return;
    if (index === 0) yield* this.#string(false);
    yield* this.#string(index === authorityIndex);
  }

  *#string(isAuthority: boolean): Parser {
    const first = yield* this.#byte();
    const length = yield* this.#integer(first, 0x7f);
    if (isAuthority && length >= minValueBytes && length <= this.#remaining) {
      this.#erased = length;
      // Overwrite the authority with "X" characters. The Huffman code of "X" is exactly one byte, 0xfc.
      this.#fill = first & 0x80 ? 0xfc : "X".charCodeAt(0);
    }
    this.#skip(length);
  }

  *#integer(first: number, mask: number): Parser<number> {
    let value = first & mask;
    for (let shift = 0, continues = value === mask; continues && shift < 28; shift += 7) {
      const byte = yield* this.#byte();
      value += (byte & 0x7f) << shift;
      continues = byte >= 0x80;
    }
    return value;
  }

  /** Returns 0 at the end of the header block. */
  *#byte(): Parser<number> {
    if (this.#remaining === 0) return 0;
    this.#remaining -= 1;
    return yield;
  }

  #skip(bytes: number): void {
    const count = Math.min(bytes, this.#remaining);
    this.#remaining -= count;
    this.#skipped += count;
  }
}
