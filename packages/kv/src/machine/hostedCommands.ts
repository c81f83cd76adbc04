/**
 * Applies the commands of application-defined machines.
 *
 * No other state depends on what a machine does. A node that cannot run a machine therefore keeps serving the store,
 * and only stores the machine's commands, in memory and in snapshots. A node that has the code applies them when it
 * loads such a snapshot. Offline rebuilds and backups also only store these commands. The leader writes images to
 * the log, which replace the stored commands.
 */
import { errorText } from "@quorate/base/pure";
import { bytesOf, type CommandOf, type CommandResult, type MachineResult } from "@quorate/protocol";
import { responseRefusal, storeResponse } from "./exactlyOnce.ts";
import {
  bytesIn,
  type HostedMachine,
  type Image,
  type LoggedCommand,
  type MachineCode,
  type MachineInstance,
  weightOf,
} from "./hostedState.ts";
import { type ApplyContext, mutableSession, rejected, type StoreState } from "./state.ts";

export function runMachineCommand(
  context: ApplyContext,
  { name, version, minVersion, maxResultBytes, data }: CommandOf<"machineCommand">,
): CommandResult {
  const { state, index, sender } = context;
  const lowest = minVersion ?? state.machines.get(name)?.version ?? 1;
  if (version < lowest) return rejected({ revision: lowest }, "outdatedMachine");
  const refusal = responseRefusal(context, maxResultBytes);
  if (refusal !== undefined) return refusal;
  const { session = 0, sequence = 0 } = sender ?? {};
  const command = { version, maxResultBytes, data, index, session, sequence };
  const machine = hostedMachine(state, name);
  machine.version = Math.max(machine.version, version);
  machine.position += weightOf(command);
  machine.commands.push(command);
  const problem = (): string | undefined => machineProblem(state, name, version);
  if (problem() !== undefined) machine.instance = undefined;
  const result = applyRunning(machine, command) ?? resume(state, name, machine);
  if (result !== undefined) return result;
  const message = bytesOf(`The command is committed, but its result is unknown. ${problem()}`);
  const reservedBytes = maxResultBytes;
  return { kind: "machineResult", failed: true, data: message.slice(0, reservedBytes), reservedBytes };
}

/**
 * If the command is interrupted, discards the half-changed state. The caller then tries once more from the image,
 * because a pause of the whole process can also exceed the time limit.
 */
function applyRunning(machine: HostedMachine, command: LoggedCommand): MachineResult | undefined {
  try {
    return machine.instance?.apply([command])[0];
  } catch {
    machine.instance = undefined;
    return undefined;
  }
}

/**
 * Starts the machine from its image and applies the stored commands, if this node can. Returns the result of the
 * last command.
 */
function resume(state: StoreState, name: string, machine: HostedMachine): MachineResult | undefined {
  const code = state.machineCode.get(name);
  if (code === undefined || machineProblem(state, name, 1) !== undefined) return undefined;
  let results: readonly MachineResult[];
  try {
    const instance = code.start(machine.base.pieces);
    results = instance.apply(machine.commands);
    machine.instance = instance;
  } catch (error) {
    machine.failure = errorText(error);
    return undefined;
  }
  for (const [at, result] of results.entries()) {
    const { session: id, sequence } = machine.commands[at] as LoggedCommand;
    const session = mutableSession(state, id);
    if (session?.responses.has(sequence)) storeResponse(state, session, sequence, result);
  }
  return results.at(-1);
}

/** Collects the pieces of an image. A node that loaded a snapshot between two pieces ignores the image. */
export function addImagePiece(
  { state, term }: ApplyContext,
  { leaderTerm, name, position, offset, bytes, data }: CommandOf<"machineImage">,
): undefined {
  const machine = state.machines.get(name);
  if (machine === undefined || leaderTerm !== term) return;
  if (offset === 0) machine.incoming = { position, pieces: [] };
  const { incoming } = machine;
  if (incoming?.position === position && bytesIn(incoming) === offset) incoming.pieces.push(data);
  if (offset + data.length < bytes) return;
  machine.logged = { position, bytes };
  machine.incoming = undefined;
  if (incoming?.position !== position || bytesIn(incoming) !== bytes) return;
  if (position <= machine.base.position) return;
  replaceBase(machine, incoming);
  // A running instance keeps its own state, so that the corruption check still finds a difference.
  if (machine.instance !== undefined) return;
  machine.failure = undefined;
  resume(state, name, machine);
}

function replaceBase(machine: HostedMachine, image: Image): void {
  let { position } = machine.base;
  machine.commands = machine.commands.filter((command) => {
    position += weightOf(command);
    return position > image.position;
  });
  machine.base = image;
}

/** Returns the named machine, and creates it if necessary. */
export function hostedMachine({ machines }: StoreState, name: string): HostedMachine {
  const machine = machines.get(name) ?? {
    version: 1,
    position: 0,
    logged: { position: 0, bytes: 0 },
    base: { position: 0, pieces: [] },
    commands: [],
  };
  machines.set(name, machine);
  return machine;
}

/** Returns the running machine if this node can serve `version` of it. */
export function currentInstance(
  state: StoreState,
  name: string,
  version: number,
): MachineInstance | undefined {
  if (machineProblem(state, name, version) !== undefined) return undefined;
  const machine = state.machines.get(name);
  // Return a temporary instance, because only a command may add a machine to the replicated state.
  return machine === undefined ? state.machineCode.get(name)?.start([]) : machine.instance;
}

/** Attaches this node's machine code to a new or restored state, and starts the machines that the code supports. */
export function attachMachines(state: StoreState, code: ReadonlyMap<string, MachineCode>): StoreState {
  state.machineCode = code;
  for (const [name, machine] of state.machines) resume(state, name, machine);
  return state;
}

/** Returns a message if this node cannot serve `version` of the machine. */
export function machineProblem(state: StoreState, name: string, version: number): string | undefined {
  const machine = state.machines.get(name);
  const needed = Math.max(version, machine?.version ?? 1);
  if ((state.machineCode.get(name)?.version ?? 0) < needed)
    return `This node lacks version ${needed} of the machine ${JSON.stringify(name)}. Restart it with that version in its "machines" option.`;
  if (machine?.failure === undefined) return undefined;
  return `This node halted the machine ${JSON.stringify(name)}. ${machine.failure} Correct the code and restart the node.`;
}
