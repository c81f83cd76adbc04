/**
 * Remembers which leases were changed by recent log entries, so that a watch on a prefix of lease names does not have
 * to scan all leases. The list is local to a node. If the list does not go back far enough, the client lists the
 * leases instead.
 */
import {
  type ByteString,
  defaultListLimit,
  type LeaseReport,
  maxPageBytes,
  type ResponseBody,
} from "@quorate/protocol";
import { getLease, type StoreState } from "../../machine/index.ts";

/** Bounds the memory of the list and the work of one request. */
const maxRecords = 16_384;

export class RecentLeaseChanges {
  readonly #appliedIndex: () => number;
  #records: { readonly index: number; readonly name: ByteString }[] = [];
  /** The list has all changes after this index. Undefined until `record` or `namesAfter` is called. */
  #floor: number | undefined;

  constructor(appliedIndex: () => number) {
    this.#appliedIndex = appliedIndex;
  }

  /** Must be called for each entry that changes leases. */
  record(index: number, names: Iterable<ByteString>): void {
    this.#floor ??= index - 1;
    for (const name of names) this.#records.push({ index, name });
    if (this.#records.length <= maxRecords) return;
    this.#floor = this.#records.splice(0, this.#records.length - maxRecords / 2).at(-1)?.index;
  }

  /** Must be called when a snapshot has replaced the state. */
  clear(): void {
    this.#records = [];
    this.#floor = undefined;
  }

  /**
   * Returns the names of the leases that changed after `index`, or undefined if the list does not go back that far.
   * For a new watch, `index` is 0 and the result is undefined.
   */
  namesAfter(index: number, prefix: ByteString): ReadonlySet<ByteString> | undefined {
    this.#floor ??= this.#appliedIndex();
    if (index === 0 || index < this.#floor) return undefined;
    const recent = this.#records.slice(this.#records.findLastIndex((record) => record.index <= index) + 1);
    // For a long prefix, this comparison is many times faster than `startsWith`.
    return new Set(recent.map(({ name }) => name).filter((name) => name.slice(0, prefix.length) === prefix));
  }

  /**
   * Builds the response to `awaitLeases`. If the changes exceed one page, the response has no leases and `complete` is
   * false.
   */
  changesAfter(store: StoreState, index: number, prefix: ByteString): ResponseBody {
    const incomplete = {
      kind: "leaseChanges",
      leases: [],
      complete: false,
      changed: this.#appliedIndex(),
    } as const;
    const names = this.namesAfter(index, prefix);
    if (names === undefined || names.size > defaultListLimit) return incomplete;
    const leases: LeaseReport[] = [...names].map((name) => getLease(store, name));
    const dataBytes = leases.reduce((sum, { data }) => sum + data.length, 0);
    return dataBytes > maxPageBytes ? incomplete : { ...incomplete, leases, complete: true };
  }
}
