/**
 * Checks the instances of a custom state machine. Each entry must produce the same result and state on every
 * node and in every replay. A restart or a snapshot must bring that state back.
 */

import { inspect } from "node:util";
import { requireFunction } from "@quorate/base";
import type { CommandEntry } from "@quorate/node/raftAdapter";
import { type AnyMachineUnderTest, type History, hashBytes, type World } from "@quorate/sim-cluster";
import { withoutPrototypes } from "@quorate/sim-cluster/linearizability";
import { Run } from "../nodejs/runtime/run.ts";

/** The outcome of an entry on the first node that applied it. */
interface FirstOutcome {
  readonly by: string;
  readonly result: string;
  readonly state: string;
  /** The command's bytes as a map key. */
  readonly command: string;
}

/** Where and when a command was first applied. */
export interface AppliedEntry {
  readonly command: unknown;
  readonly index: number;
  readonly node: string;
  readonly atMs: number;
}

export const stateChangedProbe = "command changed a machine's state";

export class CheckedInstances {
  readonly subject: AnyMachineUnderTest;
  readonly history: History;
  readonly run: Run;
  /** The index of each position that a machine has received. */
  readonly positions: Map<string, number> = new Map();
  /** Where each node was killed, if that was within a call of its machine. */
  readonly interruptions: Map<string, string> = new Map();
  /** Disposes of the instances whose processes are alive. */
  readonly disposals: Set<() => Promise<void>> = new Set();
  /** In the order of the log. The last one may have thrown. */
  readonly entries: AppliedEntry[] = [];
  readonly restores: Omit<AppliedEntry, "command">[] = [];
  /** True if the machine is asynchronous or has resources, such as timers, that only a run can manage. */
  needsRun = false;
  usesDirectory = false;
  /** The hashes of the snapshots during which the state changed. */
  readonly #overlaps = new Set<number>();
  /** The original commands, keyed by their encoded bytes. */
  readonly #sent = new Map<string, unknown>();
  /** Has holes for the entries that are not commands. */
  readonly #seen: FirstOutcome[] = [];
  /** The state before any entry is applied. */
  #initial: Pick<FirstOutcome, "by" | "state"> | undefined;

  constructor(subject: AnyMachineUnderTest, world: World, history: History) {
    for (const name of ["machine", "state", "encode", "invariant"] as const) {
      const isOmitted = subject[name] === undefined && (name === "encode" || name === "invariant");
      if (!isOmitted) requireFunction(subject[name], `machine.${name}`);
    }
    this.subject = subject;
    this.history = history;
    this.run = new Run(world);
  }

  encode(command: unknown): Uint8Array {
    const bytes = encodeCommand(this.subject, command);
    this.#sent.set(keyOf(bytes), command);
    return bytes;
  }

  /** Returns the original command for these bytes. */
  sentAs(bytes: Uint8Array): unknown {
    return this.#sent.get(keyOf(bytes));
  }

  /** Returns true if the command encoded as `bytes` was applied at `index`. */
  isAppliedAt(index: number, bytes: Uint8Array): boolean {
    return this.#seen[index - 1]?.command === keyOf(bytes);
  }

  applying(node: string, { data, index }: CommandEntry): void {
    if (index <= (this.entries.at(-1)?.index ?? 0)) return;
    this.entries.push({ command: this.sentAs(data), index, node, atMs: this.history.scheduler.nowMs });
  }

  commandsUpTo(index: number): readonly unknown[] {
    return this.#seen.slice(0, index).flatMap(({ command }) => [this.#sent.get(command)]);
  }

  describe({ data, index }: CommandEntry): string {
    return `entry ${index} (${formatCommand(this.sentAs(data))})`;
  }

  #stateAt(index: number): Pick<FirstOutcome, "by" | "state"> | undefined {
    return this.#seen.slice(0, index).findLast(Boolean) ?? this.#initial;
  }

  /** Checks that a machine starts with the state that belongs to its position. */
  started(node: string, state: string, position: string | null | undefined, isOnDisk: boolean): void {
    const index = position ? this.positions.get(position) : 0;
    // The adapter refuses a position that it has not given out.
    if (index === undefined) return;
    this.#initial ??= { by: node, state };
    const first = this.#stateAt(index);
    const interruption = this.interruptions.get(node);
    this.interruptions.delete(node);
    this.history.require(first?.state === state, "replica equality", () =>
      isOnDisk
        ? `${node} starts with the state ${state}, but lastApplied() returns ` +
          `${index === 0 ? "nothing, and the empty state is" : `entry ${index}, after which the state was`} ` +
          `${first?.state}. ${interruption === undefined ? "" : `${node} was killed ${interruption}. `}` +
          "Store the position and the data in one atomic write, and include the position in the snapshot"
        : `${node} starts with the state ${state}, but ${first?.by} started with ${first?.state}. The log is replayed ` +
          "after a restart, so either start empty, or implement lastApplied()",
    );
  }

  /** Records that commands changed the state while this snapshot was read. */
  overlapped(index: number, content: Uint8Array): void {
    this.history.probe("command applied during a machine's snapshot");
    this.#overlaps.add(hashBytes(index, content));
  }

  /** Checks that a snapshot has brought back the state of its entry. */
  restored(
    node: string,
    { index, content }: { readonly index: number; readonly content: Uint8Array },
    before: string,
    state: string,
  ): void {
    const first = this.#stateAt(index);
    const over =
      before === this.#initial?.state
        ? ""
        : ` over ${before ? `the state ${before}` : "an interrupted restore"}`;
    const overlap = this.#overlaps.has(hashBytes(index, content))
      ? "Commands were applied while the snapshot was read, so check that snapshot() copies the state before it calls resume(). "
      : "";
    this.history.require(
      first?.state === state,
      "snapshot equivalence",
      () =>
        `${node} restores the snapshot of entry ${index}${over} and gets ${state}, but the state at that entry was ` +
        `${first?.state}. ${overlap}snapshot() must save the whole state, and restore() must replace all of it`,
    );
  }

  /** Checks that a command has the same result and effect as on the first node that applied it. */
  applied(node: string, entry: CommandEntry, result: string, state: string): void {
    const { history } = this;
    const command = keyOf(entry.data);
    this.positions.set(entry.position, entry.index);
    const first = this.#seen[entry.index - 1];
    if (first === undefined) {
      if (state !== this.#initial?.state) history.probe(stateChangedProbe);
      this.#seen[entry.index - 1] = { by: node, result, state, command };
      return;
    }
    const where = this.describe(entry);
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
}

/** Formats a value on one line without truncation, so that values can be compared as strings. */
export function formatValue(value: unknown): string {
  return inspect(value, {
    depth: Infinity,
    maxArrayLength: Infinity,
    maxStringLength: Infinity,
    breakLength: Infinity,
    compact: true,
  });
}

export function formatCommand(command: unknown): string {
  return withoutPrototypes(formatValue(command));
}

function keyOf({ buffer, byteLength, byteOffset }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, byteLength).toString("latin1");
}

export function encodeCommand(subject: AnyMachineUnderTest, command: unknown): Uint8Array {
  return subject.encode?.(command) ?? new TextEncoder().encode(JSON.stringify(command) ?? "null");
}
