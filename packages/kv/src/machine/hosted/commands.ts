/**
 * Applies the commands of application-defined machines.
 *
 * No other state depends on what a machine does. A node that lacks the machine's code therefore keeps serving the
 * store, and defers the machine's commands. Deferred commands are stored in snapshots. A node that has the code applies
 * them when it loads such a snapshot. Offline recovery and backups also defer these commands.
 */
import { bytesOf, type CommandOf, type MachineResult } from "@quorate/protocol";
import { storeResponse } from "../exactlyOnce.ts";
import { type ApplyContext, mutableSession, type StoreState } from "../state.ts";
import type { HostedMachine, LoggedCommand, MachineCode, MachineInstance } from "./state.ts";

/** The memory that a deferred command needs in addition to its data. */
const deferredOverheadBytes = 256;
const deferredMessage = bytesOf(
  "The command is committed, but its result is unknown. The leader lacks this version of the machine.",
);

export function runMachineCommand(
  { state, index, sender }: ApplyContext,
  { name, version, maxResultBytes, data }: CommandOf<"machineCommand">,
): MachineResult {
  const { session = 0, sequence = 0 } = sender ?? {};
  return applyOrDefer(state, name, { version, maxResultBytes, data, index, session, sequence });
}

function applyOrDefer(state: StoreState, name: string, command: LoggedCommand): MachineResult {
  const machine = hostedMachine(state, name);
  const instance = currentInstance(state, name, command.version);
  if (instance === undefined) {
    deferCommand(machine, command);
    const reservedBytes = command.maxResultBytes;
    return {
      kind: "machineResult",
      failed: true,
      data: deferredMessage.subarray(0, reservedBytes),
      reservedBytes,
    };
  }
  machine.version = Math.max(machine.version, command.version);
  return instance.apply(command);
}

export function deferCommand(machine: HostedMachine, command: LoggedCommand): void {
  machine.deferred.push(command);
  machine.deferredBytes += deferredOverheadBytes + command.data.length;
}

/** Returns the named machine, and creates it if necessary. */
export function hostedMachine({ machines }: StoreState, name: string): HostedMachine {
  const machine = machines.get(name) ?? { base: [], version: 1, deferred: [], deferredBytes: 0 };
  machines.set(name, machine);
  return machine;
}

/** Returns the running machine if this node's code supports `version` and the machine has no deferred commands. */
export function currentInstance(
  state: StoreState,
  name: string,
  version: number,
): MachineInstance | undefined {
  const code = state.machineCode.get(name);
  if (code === undefined || code.version < version) return undefined;
  const machine = state.machines.get(name);
  // Return a temporary instance, because only a command may add a machine to the replicated state.
  if (machine === undefined) return code.start([]);
  if (machine.deferred.length > 0 || code.version < machine.version) return undefined;
  if (Array.isArray(machine.base)) machine.base = code.start(machine.base);
  return machine.base;
}

/**
 * Attaches this node's machine code to a new or restored state, and applies the deferred commands that the code
 * supports.
 */
export function attachMachines(state: StoreState, code: ReadonlyMap<string, MachineCode>): StoreState {
  state.machineCode = code;
  for (const [name, machine] of state.machines) {
    const deferred = machine.deferred.splice(0);
    machine.deferredBytes = 0;
    // Start the machine now, so that an unreadable saved state causes an error during the restore, not during a later
    // request.
    currentInstance(state, name, 1);
    for (const command of deferred) {
      const result = applyOrDefer(state, name, command);
      const session = mutableSession(state, command.session);
      if (session?.responses.has(command.sequence)) storeResponse(state, session, command.sequence, result);
    }
  }
  return state;
}

/** Returns a message if this node cannot serve `version` of the machine. */
export function missingMachine(state: StoreState, name: string, version: number): string | undefined {
  const machine = state.machines.get(name);
  const needed = Math.max(version, machine?.version ?? 1, machine?.deferred[0]?.version ?? 1);
  if ((state.machineCode.get(name)?.version ?? 0) >= needed) return undefined;
  return `This node lacks version ${needed} of the machine ${JSON.stringify(name)}. Restart it with that version in its "machines" option.`;
}
