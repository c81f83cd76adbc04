/** Counts one request of any kind towards `etcdCalls` and `etcdBytes`, for as long as it stays in memory. */
import type { Cancel, InFlightList } from "@quorate/base";
import type { Account } from "../backend.ts";

/** The limit on requests that their accounts have no room for. Each stays in memory until its response is read. */
const maxUnpaid = 128;
/** A request counts once more for each of this many bytes of headers. */
const headerBytesPerCall = 2_048;

export class Charge {
  /** Undefined as long as the request counts towards the memory of an anonymous connection. */
  account: Account | undefined;
  bytes = 0;
  /** True if a call releases the charge, because its work can outlast the response. */
  isCall = false;
  readonly headerBytes: number;
  readonly #unpaid: Set<Charge>;
  readonly #discard: () => void;
  readonly #unlist: Cancel;
  #calls = 0;

  constructor(headerBytes: number, list: InFlightList<Charge>, unpaid: Set<Charge>, discard: () => void) {
    this.#unlist = list.add(this);
    this.headerBytes = headerBytes;
    this.#unpaid = unpaid;
    this.#discard = discard;
  }

  /** Idempotent. */
  release(): void {
    this.#unlist();
    this.moveTo(undefined);
  }

  addBytes(bytes: number): void {
    this.bytes += bytes;
    this.account?.add("etcdBytes", bytes);
  }

  /** Returns false if `account` has no room for another call. The request may then be discarded at any time. */
  moveTo(account: Account | undefined): boolean {
    this.#unpaid.delete(this);
    this.account?.add("etcdCalls", -this.#calls);
    this.account?.add("etcdBytes", -this.bytes);
    this.account = account;
    const hasRoom = account?.refusal("etcdCalls") === undefined;
    this.#calls = hasRoom ? 1 + Math.floor(this.headerBytes / headerBytesPerCall) : 0;
    account?.add("etcdCalls", this.#calls);
    account?.add("etcdBytes", this.bytes);
    if (!hasRoom && this.#unpaid.add(this).size > maxUnpaid) {
      const [oldest = this] = this.#unpaid;
      this.#unpaid.delete(oldest);
      oldest.#discard();
    }
    return hasRoom;
  }
}
