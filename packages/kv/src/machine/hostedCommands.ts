/**
 * Stores the commands of application-defined machines. The server runs them afterwards (see `MachineRun`).
 *
 * No other state depends on what a machine does. A node that cannot run a machine therefore keeps serving the store,
 * and only stores the machine's commands, in memory and in snapshots. A node that has the code applies them when it
 * loads such a snapshot. Offline rebuilds and backups also only store these commands. The leader writes images to
 * the log, which replace the stored commands.
 */
import type { Notice } from "@quorate/base/pure";
import {
  bytesOf,
  type CommandOf,
  type CommandResult,
  type MachineResult,
  warningOf,
} from "@quorate/protocol";
import { responseRefusal } from "./exactlyOnce.ts";
import { bytesIn, emptyMachine, type HostedMachine, replaceBase, storeCommand } from "./state/machines.ts";
import { type ApplyContext, rejected, type StoreState } from "./state/store.ts";

const unknownText = "The command is committed, but its result is unknown.";
const unknownBytes = bytesOf(unknownText);

export function runMachineCommand(
  context: ApplyContext,
  { name, version, minVersion, maxResultBytes, data }: CommandOf<"machineCommand">,
): CommandResult {
  const { state, index, sender } = context;
  const lowest = minVersion ?? state.machines.get(name)?.version ?? 1;
  if (version < lowest) return rejected("outdatedMachine", lowest);
  const refusal = responseRefusal(context, maxResultBytes);
  if (refusal !== undefined) return refusal;
  const { session = 0, sequence = 0 } = sender ?? {};
  const isAtomic = state.version >= 2 || undefined;
  const command = { version, maxResultBytes, data, index, session, sequence, isAtomic };
  const machine = hostedMachine(state, name);
  machine.version = Math.max(machine.version, version);
  const result = unknownResult(maxResultBytes, machineProblem(state, name, version)?.message);
  storeCommand(machine, command, result);
  return result;
}

/** The result of a command that has not run. Without a `problem`, the node still expects to run it. */
export function unknownResult(reservedBytes: number, problem: string | undefined): MachineResult {
  const message = problem === undefined ? unknownBytes : bytesOf(`${unknownText} ${problem}`);
  return { kind: "machineResult", failed: true, data: message.subarray(0, reservedBytes), reservedBytes };
}

export function isPendingResult({ failed, data }: MachineResult): boolean {
  return failed && data.length === unknownBytes.length && data.every((byte, at) => byte === unknownBytes[at]);
}

/** Collects the pieces of an image. A node that loaded a snapshot between two pieces ignores the image. */
export function addImagePiece(
  { state, term }: ApplyContext,
  { leaderTerm, name, offset, pieceOffset, bytes, data }: CommandOf<"machineImage">,
): undefined {
  const machine = state.machines.get(name);
  if (machine === undefined || leaderTerm !== term) return;
  if (pieceOffset === 0) machine.incoming = { offset, pieces: [] };
  const { incoming } = machine;
  if (incoming?.offset === offset && bytesIn(incoming) === pieceOffset) incoming.pieces.push(data);
  if (pieceOffset + data.length < bytes) return;
  machine.logged = { offset, bytes };
  machine.incoming = undefined;
  if (incoming?.offset !== offset || bytesIn(incoming) !== bytes) return;
  // The leader may be the node that is wrong. Its state counts only if a majority has kept accepting commands with it.
  if (offset < (machine.divergedAt ?? -Infinity) + state.thresholds.imageIntervalBytes) return;
  if (replaceBase(machine, incoming)) Object.assign(machine, { failure: undefined, divergedAt: undefined });
}

/** Returns the named machine, and creates it if necessary. */
export function hostedMachine({ machines }: StoreState, name: string): HostedMachine {
  const machine = machines.get(name) ?? emptyMachine();
  machines.set(name, machine);
  return machine;
}

/** Returns a message if this node cannot serve `version` of the machine. */
export function machineProblem(state: StoreState, name: string, version: number): Notice | undefined {
  const machine = state.machines.get(name);
  const needed = Math.max(version, machine?.version ?? 1);
  if ((state.machineCode.get(name)?.version ?? 0) < needed) {
    return warningOf({ code: "MACHINE_MISSING", machine: name, version: needed });
  }
  return machine && haltNotice(name, machine);
}

export function haltNotice(name: string, machine: HostedMachine): Notice | undefined {
  if (machine.failure === undefined) return undefined;
  const code = machine.divergedAt === undefined ? "MACHINE_HALTED" : "MACHINE_DIVERGED";
  return warningOf({ code, machine: name, failure: machine.failure });
}
