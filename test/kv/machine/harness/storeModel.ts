/** A simple, slow reference model of the store, with one plain Map per revision. */

import { unreachable } from "@quorate/base";
import type { AppliedEntry } from "@quorate/kv/machine";
import {
  type Command,
  type CommandResult,
  type Compare,
  type CompareOperator,
  type KeyCompare,
  type OpOf,
  type Proposal,
  type StoredKeyValue,
  sessionWindow,
  type Transaction,
  type TransactionOp,
  type TransactionOpResult,
  textOfByteString,
} from "@quorate/protocol";

type Pairs = ReadonlyMap<string, StoredKeyValue>;
type Writes = Map<string, { value: Uint8Array; format: StoredKeyValue["format"] } | undefined>;

const relations: Record<CompareOperator, (a: number, b: number) => boolean> = {
  "=": (a, b) => a === b,
  "!=": (a, b) => a !== b,
  "<": (a, b) => a < b,
  ">": (a, b) => a > b,
  "<=": (a, b) => a <= b,
  ">=": (a, b) => a >= b,
};

/** Returns NaN unless the value is a decimal number. */
function numberOf(value: Uint8Array): number {
  const text = Buffer.from(value).toString("latin1");
  return /^-?\d([\d.eE+-]*\d)?$/.test(text) ? Number(text) : Number.NaN;
}

export class StoreModel {
  /** The state at each revision. */
  readonly states: Pairs[] = [new Map()];
  readonly sessions = new Map<number, { responses: Map<number, CommandResult>; ackedBelow: number }>();
  /** The number of revisions to retain. */
  #historyRevisions = 100_000;
  oldestRevision = 0;
  /** Why the current transaction is refused. */
  #refusal: string | undefined;

  get revision(): number {
    return this.states.length - 1;
  }

  get now(): Pairs {
    return this.states.at(-1) as Pairs;
  }

  apply(entry: AppliedEntry, { origin, command }: Proposal): CommandResult {
    if (origin.kind === "anonymous") return this.#run(entry, command);
    const session = this.sessions.get(origin.session);
    if (session === undefined) return { kind: "sessionEnded" };
    session.ackedBelow = Math.max(session.ackedBelow, origin.ackedBelow);
    if (origin.sequence < session.ackedBelow) return { kind: "alreadyAcknowledged" };
    if (!session.responses.has(origin.sequence) && origin.sequence < Math.max(...session.responses.keys())) {
      return { kind: "alreadyAcknowledged" };
    }
    if (origin.sequence >= session.ackedBelow + sessionWindow) return { kind: "outOfOrder" };
    const answer = session.responses.get(origin.sequence) ?? this.#run(entry, command);
    session.responses.set(origin.sequence, answer);
    return answer;
  }

  #run(entry: AppliedEntry, command: Command): CommandResult {
    switch (command.kind) {
      case "openSession":
        this.sessions.set(entry.index, { responses: new Map(), ackedBelow: 1 });
        return { kind: "sessionOpened", session: entry.index };
      case "closeSession":
      case "expireSession": {
        if (command.kind === "expireSession" && command.term !== entry.term) return { kind: "nothing" };
        return { kind: "sessionClosed", existed: this.sessions.delete(command.session) };
      }
      case "put":
      case "delete":
        return this.#runSingle(command);
      case "transaction":
        return this.#transact(command);
      case "setLimits": {
        this.#historyRevisions = command.limits.historyRevisions ?? this.#historyRevisions;
        this.#cut();
        const rest = { historyBytes: 8_388_608, quotaBytes: 67_108_864 };
        return { kind: "limitsSet", limits: { historyRevisions: this.#historyRevisions, ...rest } };
      }
      default:
        throw new Error(`The model does not support ${command.kind}`);
    }
  }

  #runSingle(command: Extract<Command, { kind: "put" | "delete" }>): CommandResult {
    const { key, condition } = command;
    const mod = this.now.get(key)?.modRevision ?? 0;
    const holds =
      condition.kind === "none" ||
      (condition.kind === "absent" && mod === 0) ||
      (condition.kind === "revision" && condition.revision === mod);
    if (!holds) return { kind: "conflict", modRevision: mod };
    if (command.kind === "put") {
      this.#write(new Map([[key, command]]));
      return { kind: "put", revision: this.revision };
    }
    if (mod > 0) this.#write(new Map([[key, undefined]]));
    return { kind: "deleted", revision: this.revision, existed: mod > 0 };
  }

  #transact(command: Transaction): CommandResult {
    const writes: Writes = new Map();
    this.#refusal = undefined;
    const branch = this.#branch(command, writes);
    if (this.#refusal !== undefined) return { kind: "malformed", reason: this.#refusal };
    if (writes.size > 0) this.#write(writes);
    return { kind: "transacted", revision: this.revision, ...branch };
  }

  #branch({ compares, onSuccess, onFailure }: Transaction, writes: Writes) {
    const succeeded = compares.every((compare) => this.#holds(compare));
    return { succeeded, results: (succeeded ? onSuccess : onFailure).map((op) => this.#op(op, writes)) };
  }

  #holds(compare: Compare): boolean {
    if (compare.kind === "holds") throw new Error("The model does not support leases");
    const pairs = inRange(this.now, { from: compare.key, to: compare.to ?? `${compare.key}\0` });
    return (pairs.length > 0 ? pairs : [undefined]).every((pair) => this.#holdsFor(compare, pair));
  }

  #holdsFor(compare: KeyCompare, pair: StoredKeyValue | undefined): boolean {
    if (compare.kind === "alias") throw new Error("The model does not support aliases");
    const { operator } = compare;
    if (compare.kind !== "value") return relations[operator](pair?.[compare.kind] ?? 0, compare.number);
    const wanted = compare.format === "json" ? numberOf(compare.value) : Number.NaN;
    const isNumeric = !Number.isNaN(wanted);
    if (pair === undefined) {
      return isNumeric ? relations[operator](0, wanted) : compare.format !== undefined && operator === "!=";
    }
    const cannot = `Cannot compare the key ${JSON.stringify(textOfByteString(pair.key))} with`;
    if (isNumeric && Number.isNaN(numberOf(pair.value))) {
      this.#refusal ??= `${cannot} the number ${wanted}, because its value is not a number.`;
    }
    if (compare.format === "text" && pair.format === "json" && /[<>]/.test(operator)) {
      this.#refusal ??= `${cannot} a string using ${operator}, because its value is JSON.`;
    }
    return isNumeric
      ? relations[operator](numberOf(pair.value), wanted)
      : relations[operator](Buffer.compare(pair.value, compare.value), 0);
  }

  #op(op: TransactionOp, writes: Writes): TransactionOpResult {
    const pairs = this.#after(writes);
    switch (op.kind) {
      case "put": {
        writes.set(op.key, op);
        const previous = op.previous && pairs.get(op.key);
        return { kind: "put", ...(previous && { previous }) };
      }
      case "increment":
        throw new Error("The model does not cover increments.");
      case "get":
        return { kind: "got", pair: pairs.get(op.key) };
      case "delete":
      case "deleteRange": {
        const previous = inRange(
          pairs,
          op.kind === "delete" ? { from: op.key, to: `${op.key}\0` } : op.range,
        );
        const isInside =
          op.kind === "delete" ||
          (op.range.from >= "quorate/" && op.range.to <= "quorate0" && op.range.to !== "");
        if (!isInside && previous.some(({ key }) => key.startsWith("quorate/"))) {
          this.#refusal ??= `The range includes the records of Quorate's recipes, under "quorate/". Delete a narrower range.`;
        }
        for (const { key } of previous) writes.set(key, undefined);
        return { kind: "deleted", count: previous.length, ...(op.previous && { previous }) };
      }
      case "list":
        return listed(inRange(pairs, op.range), op);
      case "transaction":
        return { kind: "nested", ...this.#branch(op, writes) };
      default:
        return unreachable(op);
    }
  }

  /** Lists a range at any revision, in byte order. */
  list(revision: number, range: { from: string; to: string }): StoredKeyValue[] {
    return inRange(this.states[revision] as Pairs, range);
  }

  #after(writes: Writes): Pairs {
    const revision = this.states.length;
    const next = new Map(this.now);
    for (const [key, write] of writes) {
      const before = next.get(key);
      next.delete(key);
      if (write === undefined) continue;
      next.set(key, {
        key,
        value: write.value,
        format: write.format,
        createRevision: before?.createRevision ?? revision,
        modRevision: revision,
        version: (before?.version ?? 0) + 1,
      });
    }
    return next;
  }

  #write(writes: Writes): void {
    this.states.push(this.#after(writes));
    this.#cut();
  }

  #cut(): void {
    this.oldestRevision = Math.max(this.oldestRevision, this.revision - this.#historyRevisions);
  }
}

function inRange(pairs: Pairs, { from, to }: { from: string; to: string }): StoredKeyValue[] {
  return [...pairs.values()]
    .filter(({ key }) => key >= from && (to === "" || key < to))
    .sort((a, b) => (a.key < b.key ? -1 : 1));
}

function listed(all: StoredKeyValue[], op: OpOf<"list">): TransactionOpResult {
  const {
    sortBy,
    minModRevision = 0,
    maxModRevision = 1e9,
    minCreateRevision = 0,
    maxCreateRevision = 1e9,
  } = op;
  const kept = all
    .filter(({ modRevision }) => modRevision >= minModRevision && modRevision <= maxModRevision)
    .filter(
      ({ createRevision }) => createRevision >= minCreateRevision && createRevision <= maxCreateRevision,
    );
  const sign = op.reverse ? -1 : 1;
  if (sortBy === "value") kept.sort((a, b) => sign * Buffer.compare(a.value, b.value));
  else if (sortBy !== undefined) kept.sort((a, b) => sign * (a[sortBy] - b[sortBy]));
  else if (op.reverse) kept.reverse();
  const pairs = kept
    .slice(0, op.limit)
    .map((pair) => (op.keysOnly ? { ...pair, value: new Uint8Array(0) } : pair));
  return {
    kind: "listed",
    pairs,
    more: op.limit > 0 && pairs.length < kept.length,
    ...(op.count && { count: all.length }),
  };
}
