/** The state of the application-defined machines that run inside the store. */
import type { CommandOf, MachineResult } from "@quorate/protocol";

export interface LoggedCommand extends Omit<CommandOf<"machineCommand">, "kind" | "name"> {
  readonly index: number;
  /** The session that sent the command, or 0 if the command has no session. */
  readonly session: number;
  /** The command's sequence number within its session, or 0 if the command has no session. */
  readonly sequence: number;
}

/** The application's code for one machine. */
export interface MachineCode {
  readonly version: number;
  /**
   * Starts the machine from its saved state, which is the concatenation of the pieces in `saved`. If `saved` is empty,
   * starts from the initial state.
   */
  start(saved: readonly Uint8Array[]): MachineInstance;
}

export interface MachineInstance {
  /** Never throws. If the command fails, the result describes the failure. */
  apply(command: LoggedCommand): MachineResult;
  /** Never throws. If the query fails, the result describes the failure. */
  query(name: string, argument: Uint8Array): MachineResult;
  /** Throws `STATE_MACHINE_FAILED` if the state is not plain data. */
  save(): Uint8Array;
  /** The error message of the last `save`, if that call failed. */
  readonly saveFailure?: string | undefined;
}

/**
 * The machine's replicated state is `base` followed by the `deferred` commands. Nodes may differ in how many commands
 * they have deferred.
 */
export interface HostedMachine {
  /** The running machine, or the pieces of its saved state. */
  base: MachineInstance | Uint8Array[];
  /** The highest version of any command that has been applied to `base`. */
  version: number;
  /**
   * Commands that this node has not applied. The node lacks the code for the first command, and the later commands must
   * wait for that command.
   */
  readonly deferred: LoggedCommand[];
  deferredBytes: number;
}

export function savedPieces({ base }: HostedMachine): Uint8Array[] {
  return Array.isArray(base) ? base : [base.save()];
}

/**
 * Returns a point-in-time view of the machines. Running machines are serialized immediately, because application state
 * is not copy-on-write.
 */
export function machinesView(machines: ReadonlyMap<string, HostedMachine>): Map<string, HostedMachine> {
  const view = new Map<string, HostedMachine>();
  for (const [name, machine] of machines)
    view.set(name, { ...machine, base: savedPieces(machine), deferred: [...machine.deferred] });
  return view;
}
