/** The state of the application-defined machines that run inside the store. */
import type { CommandOf, MachineResult } from "@quorate/protocol";

export interface LoggedCommand
  extends Pick<CommandOf<"machineCommand">, "version" | "maxResultBytes" | "data"> {
  readonly index: number;
  /** The session that sent the command, or 0 if the command has no session. */
  readonly session: number;
  /** The command's sequence number within its session, or 0 if the command has no session. */
  readonly sequence: number;
}

/** The application's code for one machine. */
export interface MachineCode {
  readonly version: number;
  readonly minVersion: number | undefined;
  /**
   * Starts the machine from its saved state, which is the concatenation of the pieces in `saved`. If `saved` is empty,
   * starts from the initial state. Throws if the saved state is unreadable.
   */
  start(saved: readonly Uint8Array[]): MachineInstance;
  /** Describes the trouble that the code has caused on this node. */
  warnings(): readonly string[];
}

/** This node has no time for the query now. */
export interface QueryRefusal {
  readonly kind: "refused";
  readonly message: string;
}

export interface MachineInstance {
  /**
   * Returns one result per command. If a command fails, its result describes the failure. Throws if a command ran out
   * of stack, memory or time, because another node may complete that command. The instance is then unusable.
   */
  apply(commands: readonly LoggedCommand[]): readonly MachineResult[];
  /** Never throws. If the query fails, the result describes the failure. */
  query(name: string, argument: Uint8Array): MachineResult | QueryRefusal;
  /** Returns undefined and sets `saveFailure` if the state would not survive a snapshot unchanged. */
  save(): Uint8Array | undefined;
  /** Returns the digests for the corruption check with the given number. `state` is 0 if it was not computed. */
  digest(check: number): { readonly results: number; readonly state: number };
  /** Why the state could not be saved when it was last examined. */
  readonly saveFailure: string | undefined;
}

/** A saved state, and the position up to which it includes the commands. */
export interface Image {
  readonly position: number;
  readonly pieces: Uint8Array[];
}

/**
 * The machine's replicated state is `base` followed by `commands`. Nodes may differ in how recent their `base` is. A
 * position is the total weight of all commands up to some point (see `weightOf`).
 */
export interface HostedMachine {
  /** The highest version of any command. */
  version: number;
  position: number;
  /** The position and size of the last image in the log. */
  logged: { readonly position: number; readonly bytes: number };
  base: Image;
  commands: LoggedCommand[];
  /** The running machine, which has applied all commands. Not replicated. */
  instance?: MachineInstance | undefined;
  /** Why this node halted the machine although it has the code. Not replicated. */
  failure?: string | undefined;
  /** The image whose pieces are arriving through the log. Not replicated. */
  incoming?: Image | undefined;
}

/** The memory that a command needs in addition to its data. */
const commandOverheadBytes = 256;

export function weightOf({ data }: LoggedCommand): number {
  return commandOverheadBytes + data.length;
}

/**
 * Replaces the commands of a running machine with its saved state. Returns true if `base` is now up to date. If the
 * state cannot be saved, the commands stay, and reproduce the state exactly.
 */
export function takeImage(machine: HostedMachine): boolean {
  const saved = machine.commands.length > 0 ? machine.instance?.save() : undefined;
  if (saved !== undefined) {
    machine.base = { position: machine.position, pieces: [saved] };
    machine.commands = [];
  }
  return machine.commands.length === 0;
}

/** Splits an image into pieces of at most `maxBytes`. */
export function* piecesOf({ pieces }: Image, maxBytes: number): Iterable<Uint8Array> {
  for (const piece of pieces)
    for (let at = 0; at < piece.length; at += maxBytes) yield piece.subarray(at, at + maxBytes);
}

export function bytesIn({ pieces }: Image): number {
  return pieces.reduce((sum, { length }) => sum + length, 0);
}

/**
 * Returns a point-in-time view of the machines. Running machines are serialized immediately, because application state
 * is not copy-on-write.
 */
export function machinesView(machines: ReadonlyMap<string, HostedMachine>): Map<string, HostedMachine> {
  const view = new Map<string, HostedMachine>();
  for (const [name, machine] of machines) {
    takeImage(machine);
    const { version, position, logged, base, commands } = machine;
    view.set(name, { version, position, logged, base, commands: [...commands] });
  }
  return view;
}
