/** The state of the application-defined machines that run inside the store. */
import { type Notice, partitionPoint, type Steps } from "@quorate/base/pure";
import type { CommandOf, MachineResult } from "@quorate/protocol";

export interface LoggedCommand
  extends Pick<CommandOf<"machineCommand">, "version" | "maxResultBytes" | "data"> {
  readonly index: number;
  /** The session that sent the command, or 0 if the command has no session. */
  readonly session: number;
  /** The command's sequence number within its session, or 0 if the command has no session. */
  readonly sequence: number;
  /** If the command fails, it changes nothing. A command from before cluster version 2 keeps its partial changes. */
  readonly isAtomic?: true | undefined;
}

export interface StoredCommand extends LoggedCommand {
  /** The machine's offset after this command. */
  readonly offset: number;
  /**
   * The object that the session stores and the proposer receives. It is filled in and dropped when the command has run.
   * Views and drafts of the store may share it, because its counted size is fixed and a command has only one result.
   */
  result: MachineResult | undefined;
}

/** The application's code for one machine. */
export interface MachineCode {
  readonly version: number;
  readonly minVersion: number | undefined;
  /**
   * Starts the machine from its saved state, which is the concatenation of the pieces in `saved`. If `saved` is empty,
   * starts from the initial state. Throws if the saved state is unreadable.
   */
  start(saved: readonly Uint8Array[]): Steps<MachineInstance>;
  /** Reports that a state differed from a replay, and returns a description. If `wasQueried`, a query is the cause. */
  reportChange(wasQueried: boolean): string;
  /** Describes the trouble that the code has caused on this node. */
  warnings(): readonly Notice[];
}

/** A state whose image has at most this size is cheap to load and to compare. */
export const smallImageBytes = 65_536;

/** This node has no time for the query now. */
export interface QueryRefusal {
  readonly kind: "refused";
  readonly message: string;
}

export type QueryResult = MachineResult | QueryRefusal;

export interface MachineDigest {
  readonly results: number;
  /** 0 if it was not computed. */
  readonly state: number;
}

/** No command may be applied between the steps of `save` or `digest`. */
export interface MachineInstance {
  /**
   * Applies as many commands as fit in one step, at least one, and adds their results to the empty list `results`. If a
   * command fails, its result describes the failure. Throws if a command ran out of stack, memory or time, because
   * another node may complete that command. The instance is then unusable. Stops after a command that sets `isChanged`.
   */
  apply(commands: readonly StoredCommand[], results: MachineResult[]): void;
  /**
   * Calls a query with as many of the `inputs` as fit in one step, at least one, and returns the results in order.
   * Never throws. If a call fails, its result describes the failure, and is the last one.
   */
  query(name: string, inputs: readonly Uint8Array[]): QueryResult[];
  /** Returns undefined and sets `saveFailure` if the state would not survive a snapshot unchanged. */
  save(): Steps<Uint8Array[] | undefined>;
  /** Returns the digests for the corruption check with the given number. Check 0 always hashes the state. */
  digest(check: number): Steps<MachineDigest>;
  /** The number of queries that could have changed the state unnoticed. */
  readonly uncheckedQueries: number;
  /**
   * True if the state may have changes that must not last, of a query or of a failed command. The instance is then
   * unusable. A new one skips that command.
   */
  readonly isChanged: boolean;
  /** Set, with `isChanged`, if a command was seen to have two different effects. It describes the mistake. */
  readonly divergence: string | undefined;
  /** Why the state could not be saved when it was last examined. */
  readonly saveFailure: string | undefined;
}

/** A saved state, and the offset up to which it includes the commands. */
export interface Image {
  readonly offset: number;
  readonly pieces: Uint8Array[];
}

/**
 * The machine's replicated state is `base` followed by `commands`. Nodes may differ in how recent their `base` is. An
 * offset is the total weight of all commands up to some point (see `weightOf`).
 */
export interface HostedMachine {
  /** The highest version of any command. */
  version: number;
  offset: number;
  /** The offset and size of the last image in the log. */
  logged: { readonly offset: number; readonly bytes: number };
  base: Image;
  commands: StoredCommand[];
  /** Why this node halted the machine although it has the code. Not replicated. */
  failure?: string | undefined;
  /** The offset at which this node halted the machine, if it did so because of a divergence. Not replicated. */
  divergedAt?: number | undefined;
  /** The image whose pieces are arriving through the log. Not replicated. */
  incoming?: Image | undefined;
}

/** The memory that a command needs in addition to its data. */
const commandOverheadBytes = 256;

function weightOf({ data }: LoggedCommand): number {
  return commandOverheadBytes + data.length;
}

export function emptyMachine(): HostedMachine {
  return {
    version: 1,
    offset: 0,
    logged: { offset: 0, bytes: 0 },
    base: { offset: 0, pieces: [] },
    commands: [],
  };
}

export function storeCommand(
  machine: HostedMachine,
  command: LoggedCommand,
  result: MachineResult | undefined,
): void {
  const { version, maxResultBytes, data, index, session, sequence, isAtomic } = command;
  const offset = machine.offset + weightOf(command);
  machine.commands.push({
    version,
    maxResultBytes,
    data,
    index,
    session,
    sequence,
    isAtomic,
    offset,
    result,
  });
  machine.offset = offset;
}

/** Returns the number of stored commands that a state at `offset` includes. */
export function commandsUpTo({ commands }: HostedMachine, offset: number): number {
  return partitionPoint(0, commands.length, (at) => (commands[at] as StoredCommand).offset <= offset);
}

/** Replaces the commands that the image includes. Returns false if the machine has an image that is as recent. */
export function replaceBase(machine: HostedMachine, image: Image): boolean {
  if (image.offset <= machine.base.offset) return false;
  machine.commands = machine.commands.slice(commandsUpTo(machine, image.offset));
  machine.base = image;
  return true;
}

/** Returns the size of each machine's image, and the weight of the commands after it. */
export function machineSizes(
  machines: ReadonlyMap<string, HostedMachine>,
): { name: string; version: number; imageBytes: number; commandBytes: number }[] {
  return [...machines].map(([name, { version, base, offset }]) => ({
    name,
    version,
    imageBytes: bytesIn(base),
    commandBytes: offset - base.offset,
  }));
}

/** Splits an image into pieces of at most `maxBytes`. */
export function* piecesOf({ pieces }: Image, maxBytes: number): Iterable<Uint8Array> {
  for (const piece of pieces) {
    for (let at = 0; at < piece.length; at += maxBytes) yield piece.subarray(at, at + maxBytes);
  }
}

export function bytesIn({ pieces }: Pick<Image, "pieces">): number {
  return pieces.reduce((sum, { length }) => sum + length, 0);
}

/** Returns a point-in-time view of the machines. It does not depend on how far their code has run. */
export function machinesView(machines: ReadonlyMap<string, HostedMachine>): Map<string, HostedMachine> {
  const view = new Map<string, HostedMachine>();
  for (const [name, machine] of machines) {
    const { version, offset, logged, base, commands } = machine;
    view.set(name, { version, offset, logged, base, commands: [...commands] });
  }
  return view;
}
