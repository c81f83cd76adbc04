/**
 * Takes back a failed command without a rebuild, whose cost grows with the state.
 *
 * The command first runs on a view that records its changes, which are then undone. If it fails there, and fails in the
 * same way on the state itself, it has made the same changes, and the record undoes them again. The trial decides only
 * whether a rebuild is needed, and never the result.
 */
import { messageOf } from "./limitedRun.ts";
import { StateView, type UndoLog } from "./stateView.ts";

/** Takes the error of the real run. Returns true if the state is as it was before the command. */
export type Undo = (error: unknown) => boolean;

/** Leaves the state as it was. Returns undefined unless `apply` fails on the view. */
export function tryCommand(state: unknown, apply: (state: unknown) => unknown): Undo | undefined {
  const view = new StateView(state);
  const log: UndoLog = [];
  const clone = structuredClone;
  let isDifferent = false;
  // A view cannot be cloned. If `apply` catches that error, the two runs can take different paths to the same message.
  globalThis.structuredClone = (value, options) => {
    try {
      return clone(value, options);
    } catch (error) {
      isDifferent = true;
      throw error;
    }
  };
  const outcome = view.run(apply, log);
  globalThis.structuredClone = clone;
  log.reverse();
  for (const undo of log) undo();
  if (outcome.kind !== "threw" || isDifferent) return undefined;
  const differs = view.sample();
  return (error) => {
    for (const undo of log) undo();
    return messageOf(error) === messageOf(outcome.error) && !differs();
  };
}
