/**
 * Describes a custom state machine to the simulator. The simulator runs the machine on the production Raft node, log
 * and transport. Only the types are here, because the options of a run mention them. `@quorate/sim` runs the machine.
 */
import type { MachineDefinition } from "@quorate/client";
import type { StateMachine } from "@quorate/node/raftAdapter";
import type { Model } from "./linearizability/model.ts";

/** The context in which a state machine starts. */
export interface MachineStart {
  /** The node's name: n1, n2, … */
  readonly node: string;
  /** The number of times the node has started, beginning at 1. */
  readonly start: number;
  /**
   * Persistent storage for the state machine. It survives restarts, is lost if the node's directory is wiped,
   * and is empty at the start of each run. Each write is atomic and stores a copy of its value. The node can crash
   * between any two writes.
   */
  readonly disk: Map<string, unknown>;
  /**
   * A temporary directory for real files, which is created on first use. It survives restarts, and is removed if the
   * node's directory is wiped and after the run.
   */
  readonly directory: string;
}

type Machine = StateMachine<unknown>;

/** A `MachineUnderTest` with any command and machine type. */
// biome-ignore lint/suspicious/noExplicitAny: each machine receives only its own command type.
export type AnyMachineUnderTest = MachineUnderTest<any, any>;

/** The return type of a state machine's `apply`. */
type ResultOf<M extends Machine> = Awaited<ReturnType<M["apply"]>>;

// biome-ignore lint/suspicious/noConfusingVoidType: an invariant may throw instead of returning a value.
type Holds = boolean | void;

/** A command that a node has just applied. */
export interface AppliedCommand<Command, Result> {
  readonly command: Command;
  readonly result: Result;
  readonly index: number;
  readonly node: string;
  /** All commands that the cluster has applied up to this entry, ending with `command`. */
  readonly commands: readonly Command[];
}

export interface MachineUnderTest<Command = unknown, M extends Machine = Machine> {
  /**
   * Creates the state machine each time a node starts. When the node's process ends, the simulator calls the first of
   * `Symbol.asyncDispose`, `Symbol.dispose` and `close` that the machine has.
   */
  machine(start: MachineStart): M | PromiseLike<M>;
  /**
   * Returns the state on which replicas must agree. States are compared with `util.inspect`, which covers
   * plain data, maps and sets, but not private fields. May be asynchronous.
   */
  state(machine: M): unknown;
  /** Encodes a command. Commands with equal bytes are considered equal. Default: UTF-8 JSON. */
  encode?(command: Command): Uint8Array;
  /** Called after each command. Return false or throw to report a violation. Must not modify the machine. */
  invariant?(machine: M, applied: AppliedCommand<Command, ResultOf<M>>): Holds | PromiseLike<Holds>;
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

export interface DefinitionUnderTest<State, Command, Result> {
  /** The definition that `join({ machines })` takes. */
  readonly machine: MachineDefinition<State, Command, Result, unknown>;
  /** Called after each command. To report a violation, return false or throw. Must not modify the state. */
  // biome-ignore lint/suspicious/noConfusingVoidType: an invariant may throw instead of returning a value.
  invariant?(state: State, applied: AppliedCommand<Command, Result>): boolean | void;
  /** The queries run after each command. For each query that takes an argument, list the values to try. */
  readonly queryArguments?: Readonly<Record<string, readonly unknown[]>>;
  /** If set, the client history is checked for linearizability against this model at the end of each run. */
  // biome-ignore lint/suspicious/noExplicitAny: the model's state type is opaque here.
  readonly model?: Model<any, Command, Result>;
}

// biome-ignore lint/suspicious/noExplicitAny: each machine receives only its own state and commands.
export type AnyDefinitionUnderTest = DefinitionUnderTest<any, any, any>;
