/**
 * Describes a custom state machine to the simulator. The simulator runs the machine on the production Raft node, log
 * and transport.
 */
import type { StateMachine } from "@quorate/raft";
import type { Model } from "../checker/model.ts";

/** The context in which a state machine starts. */
export interface MachineStart {
  /** The node's name: a, b, c, … */
  readonly node: string;
  /** The number of times the node has started, beginning at 1. */
  readonly start: number;
  /**
   * Persistent storage for the state machine. It survives restarts, is lost if the node's directory is wiped,
   * and is empty at the start of each run.
   */
  readonly disk: Map<string, unknown>;
}

type Machine = StateMachine<unknown>;

/** A `MachineUnderTest` with any command and machine type. */
// biome-ignore lint/suspicious/noExplicitAny: each machine receives only its own command type.
export type AnyMachineUnderTest = MachineUnderTest<any, any>;

/** The return type of a state machine's `apply`. */
type ResultOf<M extends Machine> = ReturnType<M["apply"]>;

/** A command that a node has just applied. */
export interface AppliedCommand<Command, Result> {
  readonly command: Command;
  readonly result: Result;
  readonly index: number;
  readonly node: string;
  /**
   * All commands passed to this instance of the state machine, ending with `command`. Includes replayed commands whose
   * effects were already in the saved state.
   */
  readonly commands: readonly Command[];
}

export interface MachineUnderTest<Command = unknown, M extends Machine = Machine> {
  /** Creates the state machine each time a node starts. The node then replays the log from the first entry. */
  machine(start: MachineStart): M;
  /**
   * Returns the state on which replicas must agree. States are compared with `util.inspect`, which covers
   * plain data, maps and sets, but not private fields.
   */
  state(machine: M): unknown;
  /**
   * Returns the index of the last entry in the state that the machine loaded from `disk`. Called once per start. The
   * loaded state must equal the state immediately after that entry was applied. Replaying entries up to that index must
   * change nothing. Default: 0.
   */
  appliedIndex?(machine: M): number;
  /** Encodes a command. Commands with equal bytes are considered equal. Default: UTF-8 JSON. */
  encode?(command: Command): Uint8Array;
  /**
   * Called after each command, except replayed commands whose effects are already in the saved state. Return false or
   * throw to report a violation. Must not modify the machine.
   */
  // biome-ignore lint/suspicious/noConfusingVoidType: an invariant may throw instead of returning a value.
  invariant?(machine: M, applied: AppliedCommand<Command, ResultOf<M>>): boolean | void;
  /** If set, the client history is checked for linearizability against this model at the end of each run. */
  // biome-ignore lint/suspicious/noExplicitAny: the model's state type is opaque here.
  readonly model?: Model<any, Command, ResultOf<M>>;
  /**
   * How many times a client resends a command after an unknown outcome. Use this option for machines that deduplicate
   * commands. Regardless of this option, a command that definitely had no effect is retried until the timeout. Default:
   * 0.
   */
  readonly retries?: number;
}

export function encodeAsJson(command: unknown): Uint8Array {
  const text = JSON.stringify(command);
  return new TextEncoder().encode(text ?? "null");
}
