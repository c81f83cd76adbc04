/**
 * Checks the replicas of a custom state machine. Each entry must produce the same result and state on every
 * node and in every replay, and the user's invariant must hold.
 */

import { inspect } from "node:util";
import { invalidArgument, isError } from "@quorate/base";
import type { Entry, StateMachine } from "@quorate/raft";
import { withoutPrototypes } from "../checker/verdict.ts";
import { requireSynchronous } from "../conditions.ts";
import type { History } from "../invariants/history.ts";
import { errorMessage } from "../world/trace.ts";
import { detectNondeterminism } from "./determinism.ts";
import { type AnyMachineUnderTest, encodeAsJson } from "./machineUnderTest.ts";

/** The outcome of an entry on the first node that applied it. */
interface FirstOutcome {
  readonly by: string;
  readonly atMs: number;
  readonly result: string;
  readonly state: string;
  /** The command's bytes as a map key, or undefined for other entry kinds. */
  readonly command: string | undefined;
}

/** Where and when a command was first applied. */
export interface AppliedAt {
  readonly index: number;
  readonly by: string;
  readonly atMs: number;
}

export class Replicas {
  private readonly subject: AnyMachineUnderTest;
  private readonly history: History;
  private readonly disks = new Map<string, Map<string, unknown>>();
  /** The original commands, keyed by their encoded bytes. */
  private readonly sent = new Map<string, unknown>();
  private readonly seen: FirstOutcome[] = [];
  /** The state before any entry is applied. */
  private initial: Pick<FirstOutcome, "by" | "state"> | undefined;

  constructor(subject: AnyMachineUnderTest, history: History) {
    requireFunction("machine", subject.machine);
    requireFunction("state", subject.state);
    for (const name of ["appliedIndex", "encode", "invariant"] as const) {
      if (subject[name] !== undefined) requireFunction(name, subject[name]);
    }
    this.subject = subject;
    this.history = history;
  }

  /** Creates the replica for a new process. `isFresh` is true if the node's directory is empty. */
  start(node: string, start: number, isFresh: boolean): Replica {
    if (isFresh) this.disks.delete(node);
    const disk = this.disks.get(node) ?? new Map<string, unknown>();
    this.disks.set(node, disk);
    const machine: StateMachine<unknown> = this.subject.machine({ node, start, disk });
    const savedIndex = this.subject.appliedIndex?.(machine) ?? 0;
    const replica = new Replica(this, node, machine, savedIndex);
    this.compareStart(replica);
    return replica;
  }

  encode(command: unknown): Uint8Array {
    const bytes = this.subject.encode?.(command) ?? encodeAsJson(command);
    this.sent.set(keyOf(bytes), command);
    return bytes;
  }

  /** Returns the original command for these bytes. */
  sentAs(bytes: Uint8Array): unknown {
    return this.sent.get(keyOf(bytes));
  }

  /** Returns true if the command encoded as `bytes` was applied at `index`. */
  isAppliedAt(index: number, bytes: Uint8Array): boolean {
    return this.seen[index - 1]?.command === keyOf(bytes);
  }

  /** Returns the applied entries that contain these bytes. */
  entriesOf(bytes: Uint8Array): readonly AppliedAt[] {
    const key = keyOf(bytes);
    return this.seen.flatMap(({ atMs, by, command }, at) =>
      command === key ? [{ index: at + 1, by, atMs }] : [],
    );
  }

  /** Applies the entry and returns the result, formatted for comparison. */
  apply(replica: Replica, entry: Entry): string {
    const { node, savedIndex } = replica;
    const value = this.applied(replica, entry);
    replica.result = value;
    if (entry.kind === "command") replica.commands.push(this.sent.get(keyOf(entry.data)));
    if (entry.index <= savedIndex) return this.skipped(replica, entry);
    if (isPromise(value)) {
      this.history.fail("determinism", `${node} returns a promise from apply, which must be synchronous`);
    }
    const result = formatValue(value);
    this.compare(replica, entry, result);
    if (entry.kind === "command") this.checkInvariant(replica, entry, value);
    return result;
  }

  /** Returns the state, formatted for comparison. */
  stateOf(replica: Replica): string {
    return formatValue(this.subject.state(replica.machine));
  }

  private applied({ machine, node }: Replica, entry: Entry): unknown {
    try {
      return detectNondeterminism(
        () => machine.apply(entry),
        (name) =>
          this.history.fail("determinism", `${node} calls ${name} while it applies entry ${entry.index}`),
      );
    } catch (error) {
      const kind =
        entry.kind === "command" ? `command ${this.described(entry)}` : `${entry.kind}, ${notACommand}`;
      this.history.fail(
        "no unexpected stop",
        `${node} stops: apply throws at entry ${entry.index} (${kind}): ${errorMessage(error)}`,
        error,
      );
      throw error;
    }
  }

  /**
   * Checks that some node has applied the entry at the replica's `savedIndex`. The replica must start with the state
   * that this entry produced.
   */
  private compareStart(replica: Replica): void {
    const { history, seen } = this;
    const { node, savedIndex } = replica;
    if (!Number.isInteger(savedIndex) || savedIndex < 0 || savedIndex > seen.length) {
      history.fail(
        "replica equality",
        `${node} starts with appliedIndex ${savedIndex}, but only ${seen.length} entries have been applied`,
      );
      return;
    }
    const state = this.stateOf(replica);
    if (savedIndex === 0) this.initial ??= { by: node, state };
    const first = savedIndex === 0 ? this.initial : seen[savedIndex - 1];
    history.require(first === undefined || first.state === state, "replica equality", () =>
      savedIndex === 0
        ? `${node} starts with the state ${state}, but ${first?.by} started with ${first?.state}. The log is replayed ` +
          "from the first entry, so either start empty, or skip saved entries and implement appliedIndex"
        : `${node} starts with the state ${state}, saved up to entry ${savedIndex}, but the state at that entry was ` +
          `${first?.state} on ${first?.by}`,
    );
  }

  /**
   * Checks that replaying an entry changes nothing if the saved state already includes that entry. The result of
   * `apply` is ignored, because no client is waiting for it.
   */
  private skipped(replica: Replica, entry: Entry): string {
    const { node, savedIndex } = replica;
    const state = this.stateOf(replica);
    const saved = this.seen[savedIndex - 1];
    this.history.require(
      state === saved?.state,
      "replica equality",
      () =>
        `entry ${entry.index} (${this.described(entry)}) changes the state to ${state} on ${node}, which started with ` +
        `${saved?.state}. That saved state includes all entries up to ${savedIndex}, ` +
        "so replaying them must change nothing",
    );
    return this.seen[entry.index - 1]?.result ?? "";
  }

  private compare(replica: Replica, entry: Entry, result: string): void {
    const { history } = this;
    const { node } = replica;
    const command = entry.kind === "command" ? keyOf(entry.data) : undefined;
    const state = this.stateOf(replica);
    const first = this.seen[entry.index - 1];
    if (first === undefined) {
      this.seen[entry.index - 1] = { by: node, atMs: history.scheduler.nowMs, result, state, command };
      return;
    }
    const where = `entry ${entry.index} (${this.described(entry)})`;
    const again = first.by === node ? `${node} itself before its restart` : first.by;
    history.require(
      first.state === state,
      "replica equality",
      () => `after ${where} the state is ${state} on ${node}, but was ${first.state} on ${again}`,
    );
    history.require(
      first.result === result,
      "state machine safety",
      () => `${where} returns ${result} on ${node}, but returned ${first.result} on ${again}`,
    );
  }

  private checkInvariant(replica: Replica, entry: Entry, result: unknown): void {
    const { invariant } = this.subject;
    const { commands, machine, node } = replica;
    if (invariant === undefined) return;
    const command = this.sent.get(keyOf(entry.data));
    const applied = { command, result, index: entry.index, node, commands };
    const where = `${node}, after entry ${entry.index} (${this.described(entry)})`;
    try {
      if (requireSynchronous(invariant.call(this.subject, machine, applied), "The invariant") !== false)
        return;
      this.history.fail("machine invariant", `${where}, in the state ${this.stateOf(replica)}`);
    } catch (error) {
      this.history.fail(
        "machine invariant",
        `${where}: ${isError(error) ? error.message : formatValue(error)}`,
        error,
      );
    }
  }

  private described({ data, kind }: Entry): string {
    return kind === "command" ? formatCommand(this.sent.get(keyOf(data))) : kind;
  }
}

/** The state machine instance of one process. */
export class Replica implements StateMachine<string> {
  readonly machine: StateMachine<unknown>;
  readonly node: string;
  /** The index of the last entry that the machine had saved when it started. */
  readonly savedIndex: number;
  /** The commands received so far, in order. */
  readonly commands: unknown[] = [];
  appliedIndex = 0;
  /** The result of the last applied entry. */
  result: unknown;
  private readonly replicas: Replicas;

  constructor(replicas: Replicas, node: string, machine: StateMachine<unknown>, savedIndex: number) {
    this.replicas = replicas;
    this.node = node;
    this.machine = machine;
    this.savedIndex = savedIndex;
  }

  /** Applies the entry and returns the result, formatted for comparison. */
  apply(entry: Entry): string {
    const result = this.replicas.apply(this, entry);
    this.appliedIndex = entry.index;
    return result;
  }

  digest(): string {
    return this.replicas.stateOf(this);
  }
}

/** Formats a value on one line without truncation, so that values can be compared as strings. */
export function formatValue(value: unknown): string {
  return inspect(value, {
    depth: Number.POSITIVE_INFINITY,
    maxArrayLength: Number.POSITIVE_INFINITY,
    maxStringLength: Number.POSITIVE_INFINITY,
    breakLength: Number.POSITIVE_INFINITY,
    compact: true,
  });
}

export function formatCommand(command: unknown): string {
  return withoutPrototypes(formatValue(command));
}

const notACommand = "which is not a command; apply must handle entries of every kind";

function requireFunction(name: string, value: unknown): void {
  if (typeof value === "function") return;
  throw invalidArgument(
    `machine.${name} must be a function, but is ${inspect(value)}. See MachineUnderTest.`,
  );
}

function keyOf({ buffer, byteLength, byteOffset }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, byteLength).toString("latin1");
}

function isPromise(value: unknown): boolean {
  return typeof value === "object" && value !== null && "then" in value && typeof value.then === "function";
}
