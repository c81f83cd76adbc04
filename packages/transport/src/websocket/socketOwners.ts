/** Finds the account that opened a local TCP connection, in the socket tables of Linux. See proc_net_tcp(5). */
import { readFileSync } from "node:fs";
import { type FileHandle, open, stat } from "node:fs/promises";
import type { Socket } from "node:net";
import { endianness } from "node:os";
import {
  type Clock,
  type Deferred,
  deferred,
  monotonicMs,
  sleep,
  systemClock,
  timers,
  withTimeout,
} from "@quorate/base";

export type Connection = Pick<Socket, "localAddress" | "localPort" | "remoteAddress" | "remotePort">;

export type Owner =
  | { readonly kind: "account"; readonly uid: number }
  /** The caller's socket is closed or not listed, or its account has no id in this user namespace. */
  | { readonly kind: "unknown" }
  /** This system lists no sockets at all. */
  | { readonly kind: "unsupported" };

interface Lookup {
  readonly connection: Connection;
  readonly owner: Deferred<Owner>;
  misses: number;
}

/** The kernel lists a table page by page, and can skip a row if another socket closes meanwhile. */
const maxMisses = 5;
/** The handshakes that follow a thousand answers in one turn of the event loop would delay the heartbeats. */
const answersPerTurn = 16;
const maxRestMs = 250;
const tables = ["self/net/tcp", "self/net/tcp6"];
/**
 * Captures the local address and port, the remote address and port, and the uid of a socket that a process still has
 * open. It is established, or has only finished sending. A closed socket has the inode 0, and can have the uid 0.
 */
const openRow = /: (\w+):(\w{4}) (\w+):(\w{4}) 0[145] \S+ \S+ \S+ +(\d+) +\S+ [1-9]/g;

export class SocketOwners {
  readonly #read: (path: string) => Promise<string>;
  #waiting: Lookup[] = [];
  #isReading = false;
  #unmappedUid: number | undefined;

  /** `read` returns the text of a file below /proc, or "" if this system does not provide it. */
  constructor(read: (path: string) => Promise<string> = readProcFile) {
    this.#read = read;
  }

  /** Returns the owner of the other end of an accepted connection. Rejects if a table cannot be read at present. */
  of(connection: Connection): Promise<Owner> {
    const owner = deferred<Owner>();
    this.#waiting.push({ connection, owner, misses: 0 });
    if (!this.#isReading) void this.#serve();
    return owner.promise;
  }

  /** A lookup waits for the next read, because an earlier one may show a previous user of the same port. */
  async #serve(): Promise<void> {
    this.#isReading = true;
    while (this.#waiting.length > 0) {
      const lookups = new Set(this.#waiting.splice(0));
      const startMs = monotonicMs();
      try {
        await this.#search(lookups);
      } catch (error) {
        for (const { owner } of lookups) owner.reject(error);
      }
      // In a burst, reading without a pause would take a whole processor from the nodes and their callers.
      const restMs = Math.min(3 * (monotonicMs() - startMs), maxRestMs);
      if (this.#waiting.length >= answersPerTurn) await sleep(systemClock(), restMs);
    }
    this.#isReading = false;
  }

  async #search(lookups: Set<Lookup>): Promise<void> {
    this.#unmappedUid ??= await this.#readUnmappedUid();
    let hasRows = false;
    for (const path of tables) {
      const table = await this.#read(path);
      hasRows ||= table.includes(":");
      for (const [lookup, uid] of findRows(table, lookups)) {
        lookups.delete(lookup);
        lookup.owner.resolve(uid === this.#unmappedUid ? { kind: "unknown" } : { kind: "account", uid });
        if (lookups.size % answersPerTurn === 1) await new Promise((resolve) => timers.setImmediate(resolve));
      }
      if (lookups.size === 0) return;
    }
    for (const lookup of lookups) {
      // A working table has at least the row of the listener.
      if (!hasRows) lookup.owner.resolve({ kind: "unsupported" });
      else if (++lookup.misses < maxMisses) this.#waiting.push(lookup);
      else lookup.owner.resolve({ kind: "unknown" });
    }
  }

  /** Returns the uid that a user namespace shows for all accounts that it does not map, or -1 if it maps all. */
  async #readUnmappedUid(): Promise<number> {
    const map = await this.#read("self/uid_map");
    if (map === "" || map.includes(" 4294967295")) return -1;
    return Number((await this.#read("sys/kernel/overflowuid")) || 65_534);
  }
}

/** Yields the uid of each caller that has a row. In that row, the local end is the remote end of the connection. */
function* findRows(table: string, lookups: ReadonlySet<Lookup>): Generator<[Lookup, number]> {
  const byPort = new Map<number | undefined, Lookup[]>();
  for (const lookup of lookups) {
    const { remotePort } = lookup.connection;
    byPort.set(remotePort, [...(byPort.get(remotePort) ?? []), lookup]);
  }
  for (const [, from = "", fromPort, to = "", toPort, uid] of table.matchAll(openRow)) {
    for (const lookup of byPort.get(Number(`0x${fromPort}`)) ?? []) {
      const { localAddress = "", localPort, remoteAddress = "" } = lookup.connection;
      const isMatch =
        localPort === Number(`0x${toPort}`) &&
        isSameAddress(to, localAddress) &&
        isSameAddress(from, remoteAddress);
      if (isMatch) yield [lookup, Number(uid)];
    }
  }
}

/** A table shows an address as 32-bit words in the byte order of the host. An IPv6 socket can have an IPv4 address. */
function isSameAddress(words: string, address: string): boolean {
  const bytes = Buffer.from(words, "hex");
  if (endianness() === "LE") bytes.swap32();
  if (bytes.length === 4) return bytes.join(".") === address;
  const groups = bytes.toString("hex").replace(/.{4}(?!$)/g, "$&:");
  const ipv6 = address.includes(":") ? address : `::ffff:${address}`;
  return new URL(`http://[${groups}]`).host === URL.parse(`http://[${ipv6}]`)?.host;
}

/** Android and sandboxes deny access. Any other error, such as `EMFILE`, could be the work of a caller. */
const absentCodes: ReadonlySet<unknown> = new Set(["ENOENT", "EACCES", "EPERM", "ERR_ACCESS_DENIED"]);

/** A hung disk or the application can occupy the thread pool. The node must then still accept connections. */
const maxPoolWaitMs = 500;
let clock: Clock | undefined;

async function readProcFile(path: string): Promise<string> {
  clock ??= systemClock();
  try {
    const reading = open(`/proc/${path}`).then((file) => readPages(file).finally(() => file.close()));
    // A large table is slow too. Reading that in this thread would delay the heartbeats, so test the pool first.
    for (;;) {
      const text = await withTimeout(clock, maxPoolWaitMs, reading);
      if (text !== undefined) return text;
      const isServed = await withTimeout(clock, maxPoolWaitMs, stat("/proc"));
      if (isServed === undefined) return readFileSync(`/proc/${path}`, "latin1");
    }
  } catch (error) {
    if (absentCodes.has((error as NodeJS.ErrnoException).code)) return "";
    throw error;
  }
}

/**
 * One `read` returns at most a page of 27 rows, and each takes a turn of the event loop. One `readv` continues for as
 * long as the kernel fills its buffers, so these are smaller than a page.
 */
async function readPages(file: FileHandle): Promise<string> {
  const buffer = Buffer.allocUnsafe(128 * 2_048);
  const parts = Array.from({ length: 128 }, (_, at) => buffer.subarray(at * 2_048, (at + 1) * 2_048));
  let text = "";
  for (;;) {
    const { bytesRead } = await file.readv(parts);
    if (bytesRead === 0) return text;
    text += buffer.toString("latin1", 0, bytesRead);
  }
}

/** All listeners of a process share their reads. */
export const socketOwners: SocketOwners = new SocketOwners();
