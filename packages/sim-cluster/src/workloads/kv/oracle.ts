/**
 * Checks that the responses to clients are consistent with the order of the log.
 *
 * Every write stores a unique number, called its serial. An acknowledged write takes effect once, at the reported
 * revision. A failed write never takes effect, and a write with an unknown outcome takes effect at most once. A read
 * sees everything that any client observed before the read began.
 */
import { unreachable } from "@quorate/base";
import { type Command, type CommandResult, type Condition, decodeProposal } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import type { History } from "../../invariants/history.ts";

/** The lowest revision that a read of a key may return. */
export interface ReadFloor {
  readonly revision: number;
}

interface Effect {
  readonly revision: number;
  readonly index: number;
}

export class StoreOracle {
  readonly #history: History;
  /** The key of every write that has started, indexed by serial. */
  readonly #begun = new Map<number, string>();
  /** The keys that the workload writes. Other keys belong to other workloads. */
  readonly keys: Set<string> = new Set();
  /** The writes that changed the store, by serial. */
  readonly #effects = new Map<number, Effect>();
  readonly #serialAt = new Map<number, number>();
  readonly #acknowledged = new Map<number, number>();
  readonly #failed = new Set<number>();
  readonly #floors = new Map<string, number>();
  /** The newest revision of each key according to the log. */
  readonly #newest = new Map<string, number>();
  #storeRevision = 0;
  /** The revision that the cluster took from the clock, or 0. No write has this revision or a lower one. */
  firstRevision = 0;
  /** The highest revision that any client has observed. */
  #highestObserved = 0;

  constructor(history: History) {
    this.#history = history;
  }

  /** Called when a client is about to write. */
  begins(key: string, serial: number): void {
    this.#begun.set(serial, key);
    this.keys.add(key);
  }

  /** Checks an entry the first time that any node applies it. Returns the serial if a write took effect. */
  applied(entry: Entry, result: unknown): number | undefined {
    if (entry.kind !== "command") return undefined;
    const response = result as CommandResult;
    const { kind } = response;
    const isWrite = kind === "put" || kind === "transacted" || (kind === "deleted" && response.existed);
    if (!isWrite && kind !== "conflict") return undefined;
    const decoded = decodeProposal(entry.data);
    const write = decoded.kind === "proposal" ? this.#writeOf(decoded.proposal.command) : undefined;
    if (write === undefined) return undefined;
    const { key, serial, condition } = write;
    if (response.kind === "conflict") {
      this.#refused(serial, this.#newest.get(key) ?? 0, response.modRevision, condition);
    } else if (response.revision <= this.#storeRevision) {
      this.#repeated(serial, response.revision);
    } else {
      this.#tookEffect(serial, response.revision, entry.index, this.#newest.get(key) ?? 0, condition);
      this.#newest.set(key, kind === "deleted" ? 0 : response.revision);
      return serial;
    }
    return undefined;
  }

  /** Returns the revision at which a write took effect, or 0. */
  revisionOf(serial: number): number {
    return this.#effects.get(serial)?.revision ?? 0;
  }

  /** Recognizes the puts, deletes and transactions of the workload. */
  #writeOf(command: Command): { key: string; serial: number; condition: Condition } | undefined {
    const op = command.kind === "transaction" ? command.onSuccess[0] : command;
    if ((op?.kind !== "put" && op?.kind !== "delete") || !this.keys.has(op.key)) return undefined;
    const serial = op.kind === "put" ? serialOf(op.value) : deletionOf(op.key);
    return { key: op.key, serial, condition: "condition" in op ? op.condition : { kind: "none" } };
  }

  /** Records the store's revision after a command. Only a command that names a revision may make it jump. */
  revisionIs(revision: number, command?: Command): void {
    const isStart = command?.kind === "startRevision" && this.#storeRevision === 0;
    if (isStart) this.firstRevision = command.revision;
    if (isStart || command?.kind === "raiseRevision") {
      this.#storeRevision = Math.max(this.#storeRevision, command.revision);
    }
    if (revision === this.#storeRevision) return;
    this.#history.require(
      revision === this.#storeRevision + 1,
      "linearizable reads",
      () => `an entry changed the revision from ${this.#storeRevision} to ${revision}, not by exactly 1`,
    );
    this.#storeRevision = revision;
  }

  #tookEffect(serial: number, revision: number, index: number, before: number, condition: Condition): void {
    const history = this.#history;
    const earlier = this.#effects.get(serial);
    if (earlier !== undefined) {
      history.fail(
        "exactly once",
        `write ${serial} took effect at ${earlier.revision} (entry ${earlier.index}) and at ${revision} (entry ${index})`,
      );
    }
    history.require(
      this.#begun.has(serial),
      "exactly once",
      () => `write ${serial} took effect at ${revision}, but no client sent it`,
    );
    history.require(
      revision === this.#storeRevision + 1,
      "linearizable reads",
      () => `write ${serial} changed the revision from ${this.#storeRevision} to ${revision}`,
    );
    history.require(
      isMet(condition, before),
      "linearizable reads",
      () =>
        `write ${serial} took effect at ${revision} on the condition ${formatCondition(condition)}, though the key was at ${before}`,
    );
    this.#effects.set(serial, { revision, index });
    this.#storeRevision = revision;
    this.#serialAt.set(revision, serial);
  }

  /** A retry must return the result of the first attempt and change nothing. */
  #repeated(serial: number, revision: number): void {
    this.#history.probe("retry deduplicated");
    const first = this.#effects.get(serial)?.revision;
    this.#history.require(
      first === revision,
      "exactly once",
      () =>
        `a retry of write ${serial} returned revision ${revision}, but the first attempt returned ${first}`,
    );
  }

  #refused(serial: number, newest: number, reported: number, condition: Condition): void {
    this.#history.probe("conditional write refused");
    // Also accept an older revision. A retry returns the result of the first attempt, and the key may have changed
    // since that attempt.
    const isCurrent = reported === newest && !isMet(condition, newest);
    const isOlder = reported < newest && !isMet(condition, reported);
    this.#history.require(
      isCurrent || isOlder,
      "linearizable reads",
      () =>
        `write ${serial} on the condition ${formatCondition(condition)} was refused with revision ${reported}, ` +
        `though the key was at ${newest}`,
    );
  }

  /** Returns the lowest revision of `key` that an operation starting now may see. */
  floor(key: string): ReadFloor {
    return { revision: this.#floors.get(key) ?? 0 };
  }

  get observedRevision(): number {
    return this.#highestObserved;
  }

  /** Returns the serial of the write at a revision, if any. */
  serialOf(revision: number): number | undefined {
    return this.#serialAt.get(revision);
  }

  /** The highest revision applied on any node. */
  get revision(): number {
    return this.#storeRevision;
  }

  writeAt(revision: number): { readonly serial: number; readonly key: string } | undefined {
    const serial = this.#serialAt.get(revision);
    const key = serial === undefined ? undefined : this.#begun.get(serial);
    return serial === undefined || key === undefined ? undefined : { serial, key };
  }

  /** A historical read must return the newest write to the key at or before `revision`. */
  checkHistoricalRead(client: string, key: string, revision: number, serial: unknown): void {
    let at = revision;
    while (at > this.firstRevision && this.writeAt(at)?.key !== key) at -= 1;
    const written = this.#serialAt.get(at);
    this.#history.require(
      serial === written,
      "linearizable reads",
      () =>
        `${client} read ${serial === undefined ? "nothing" : `the value of write ${String(serial)}`} in ${key} as of revision ` +
        `${revision}, but the key then held ${written === undefined ? "nothing" : `the value of write ${written}`}`,
    );
  }

  wrote(client: string, key: string, serial: number, revision: number, observedBefore: number): void {
    this.#acknowledged.set(serial, revision);
    this.#history.require(
      this.#serialAt.get(revision) === serial,
      "durability",
      () =>
        `${client} received revision ${revision} for write ${serial}, ` +
        `but that revision is write ${this.#serialAt.get(revision)}`,
    );
    this.#history.require(
      revision > observedBefore,
      "linearizable reads",
      () =>
        `${client} wrote revision ${revision}, but revision ${observedBefore} was observed before the write began`,
    );
    this.#observe(key, revision);
  }

  writeFailed(serial: number): void {
    this.#failed.add(serial);
  }

  /**
   * Checks the result of a read. `revision` is the key's modRevision, or 0 if the key is absent. `serial` is the key's
   * value. `serial` is undefined if the key is absent, or if the client learned the revision from a conflict error.
   */
  read(client: string, key: string, floor: ReadFloor, revision: number, serial: number | undefined): void {
    this.#history.require(
      revision >= floor.revision,
      "linearizable reads",
      () =>
        `${client} read ${key} at revision ${revision}, but revision ${floor.revision} was observed before the read began`,
    );
    if (revision !== 0) this.#checkNoPhantom(client, key, revision, serial);
    this.#observe(key, revision);
  }

  /** Checks that the value was written to this key at this revision. */
  #checkNoPhantom(client: string, key: string, revision: number, serial: number | undefined): void {
    const written = this.#serialAt.get(revision);
    const home = written === undefined ? undefined : this.#begun.get(written);
    this.#history.require(
      written !== undefined && (serial === undefined || serial === written) && home === key,
      "linearizable reads",
      () =>
        `${client} read ${serial === undefined ? "" : `the value of write ${serial} in `}${key} at revision ${revision}, ` +
        `but that revision has ${written === undefined ? "no write" : `write ${written} to ${home}`}`,
    );
  }

  /** Checks all writes at the end of a run. `state` maps each key to its revision on a node that has caught up. */
  checkFinalState(state?: ReadonlyMap<string, number>): void {
    for (const [serial, revision] of this.#acknowledged) {
      const effect = this.#effects.get(serial);
      this.#history.require(
        effect?.revision === revision,
        "durability",
        () =>
          `write ${serial} was acknowledged at revision ${revision}, ` +
          `but took effect at ${effect?.revision ?? "no revision"}`,
      );
    }
    for (const serial of this.#failed) {
      this.#history.require(
        !this.#effects.has(serial),
        "exactly once",
        () => `write ${serial} took effect, but its client received a definite failure`,
      );
    }
    if (state === undefined) return;
    for (const [key, revision] of this.#newest) {
      this.#history.require(
        (state.get(key) ?? 0) === revision,
        "durability",
        () =>
          `${key} ends at revision ${state.get(key) ?? 0}, but its last write was at revision ${revision}`,
      );
    }
  }

  #observe(key: string, revision: number): void {
    this.#floors.set(key, Math.max(this.#floors.get(key) ?? 0, revision));
    this.#highestObserved = Math.max(this.#highestObserved, revision);
  }
}

function isMet(condition: Condition, revision: number): boolean {
  switch (condition.kind) {
    case "none":
      return true;
    case "absent":
      return revision === 0;
    case "revision":
      return revision === condition.revision;
    default:
      return unreachable(condition);
  }
}

function formatCondition(condition: Condition): string {
  return condition.kind === "revision" ? `revision ${condition.revision}` : condition.kind;
}

/** A delete has no value. It removes the key `d/N`, which only write N creates, and has the serial -N. */
export function deletionOf(key: string): number {
  return -Number(key.slice("d/".length));
}

/** Parses a stored value, which is a serial encoded as JSON text. */
function serialOf(value: Uint8Array): number {
  let serial = 0;
  for (const byte of value) serial = serial * 10 + (byte - 0x30);
  return serial;
}
