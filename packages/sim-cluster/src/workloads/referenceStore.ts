import { isDeepStrictEqual } from "node:util";
import { toBytes } from "@quorate/base/pure";
import { applyWithEffects, createStore, type StoreState } from "@quorate/kv/machine";
import {
  type Command,
  type CommandResult,
  decodeProposal,
  type Principal,
  resultField,
} from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import type { History } from "../invariants/history.ts";

/** A command of the log that is not the retry of an earlier one. */
export interface LoggedCommand {
  readonly command: Command;
  readonly result: CommandResult;
  /** The session that sent the command, or 0. */
  readonly session: number;
  /** See `Proposal.timeMs`. */
  readonly timeMs: number;
  readonly principal: Principal | undefined;
  /** The leases that the command changed. */
  readonly leases: ReadonlySet<string>;
}

/** After one of these results, a command has not run, and may still run when it is sent again. */
const refusals: readonly CommandResult["kind"][] = ["denied", "outOfOrder", "responsesFull"];

/**
 * Repeats each command alone, because a node does not show its state between two commands of one entry. This store
 * has the default thresholds and never loads a snapshot, so it also shows whether either changes a result.
 */
export class ReferenceStore {
  readonly store: StoreState = createStore();
  readonly #history: History;
  readonly #executed = new Set<string>();

  constructor(history: History) {
    this.#history = history;
  }

  /** Called for each command, the first time that any node applies it. Returns undefined for a retry. */
  apply(entry: Entry, result: CommandResult): LoggedCommand | undefined {
    const { result: repeated, leases } = applyWithEffects(this.store, entry);
    // Compare the encodings, because a stored response from a snapshot has its properties in another order. This store
    // runs no machines.
    this.#history.require(
      repeated.kind === "machineResult"
        ? result.kind === repeated.kind
        : isDeepStrictEqual(toBytes(resultField, repeated), toBytes(resultField, result)),
      "state machine safety",
      () =>
        `a command of entry ${entry.index} returned ${JSON.stringify(result)}, but not if it is applied alone`,
    );
    const decoded = decodeProposal(entry.data);
    if (decoded.kind !== "proposal") return undefined;
    const { command, origin, timeMs = 0 } = decoded.proposal;
    const { session = 0, sequence = 0 } = origin.kind === "session" ? origin : {};
    if (session !== 0 && this.#executed.has(`${session} ${sequence}`)) return undefined;
    if (!refusals.includes(result.kind)) this.#executed.add(`${session} ${sequence}`);
    this.#history.probe(`command ${command.kind}`);
    return { command, result, session, timeMs, principal: decoded.principal, leases };
  }
}
