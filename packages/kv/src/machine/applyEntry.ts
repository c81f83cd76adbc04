/**
 * The replicated state machine: applies one committed entry and returns its result.
 *
 *     entry ─► decode ─► deduplicate ─► run ─► settle lease queues ─► record history ─► result
 *
 * The result depends only on the entry and the state, so even a malformed command has the same result on
 * every node. Applying throws only if the log moves to a version that this release does not support.
 */
import {
  type ByteString,
  type Command,
  type CommandKind,
  type CommandResult,
  decodeProposal,
} from "@quorate/client/protocol";
import { type Change, changeOf, type EndedGrant, type Handlers } from "./change.ts";
import { answerOnce } from "./exactlyOnce.ts";
import { settleQueues } from "./leaseQueues.ts";
import { leaseHandlers } from "./leases.ts";
import { isTooNew, raiseVersion } from "./machineVersion.ts";
import { kvHandlers } from "./pairs.ts";
import { sessionHandlers } from "./sessions.ts";
import { limitStore } from "./storeLimits.ts";
import { type AppliedEntry, bumpRevision, type StoreState } from "./storeState.ts";
import { runTransaction } from "./transaction.ts";
import { recordWrites } from "./writes.ts";

/** The result of an entry, and the changes that waiting requests need to know about. */
export interface Applied {
  readonly result: CommandResult;
  readonly leases: ReadonlySet<ByteString>;
  /** Sessions that ended or whose leases changed. */
  readonly sessions: ReadonlySet<number>;
  readonly ended: readonly EndedGrant[];
  /** The number of sessions that expired. */
  readonly expired: number;
}

const nothing: CommandResult = { kind: "nothing" };
/** Must equal the result on a release that does not know the opcode. */
const unknownCommand: CommandResult = {
  kind: "malformed",
  reason: "The command is malformed: its command is unknown.",
};
const none: ReadonlySet<never> = new Set();
const untouched: Omit<Applied, "result"> = { leases: none, sessions: none, ended: [], expired: 0 };

/** A command without a handler does not compile. */
const handlers: Handlers<CommandKind> = {
  ...kvHandlers,
  ...sessionHandlers,
  ...leaseHandlers,
  transaction: runTransaction,
  limitStore: (change, { limits }) => limitStore(change, limits),
  bumpRevision: ({ state }, { revision }) => bumpRevision(state, revision),
  // The server compares the digests. The state does not change.
  compareStates: () => nothing,
  raiseVersion,
};

/** Applies an entry. The caller must apply each entry exactly once, in log order. */
export function applyEntry(state: StoreState, entry: AppliedEntry): CommandResult {
  return applyAndTell(state, entry).result;
}

export function applyAndTell(state: StoreState, entry: AppliedEntry): Applied {
  if (entry.kind !== "command") return { result: nothing, ...untouched };
  const decoded = decodeProposal(entry.data);
  if (decoded.kind === "malformed") return { result: decoded, ...untouched };
  const { origin, command } = decoded.proposal;
  if (isTooNew(state, command)) return { result: unknownCommand, ...untouched };
  const change = changeOf(state, entry, origin.kind === "anonymous" ? undefined : origin);
  const run = (): CommandResult => {
    const result = runCommand(change, command);
    settleQueues(change);
    recordWrites(change);
    return result;
  };
  const result = origin.kind === "anonymous" ? run() : answerOnce(state, origin, run);
  const { touched: leases, sessions, ended, expired } = change;
  return { result, leases, sessions, ended, expired };
}

function runCommand(change: Change, command: Command): CommandResult {
  const handler = handlers[command.kind] as (change: Change, command: Command) => CommandResult | undefined;
  return handler(change, command) ?? nothing;
}
