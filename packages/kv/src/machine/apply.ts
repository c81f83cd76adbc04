/**
 * The replicated state machine: applies one committed entry and returns its result.
 *
 *     entry ─► decode ─► authorize ─► deduplicate ─► run ─► grant to waiters ─► record history ─► result
 *
 * The result depends only on the entry and the state. Applying an entry throws only if the entry needs a later release,
 * or if an invariant fails. A failed invariant stops every node, so neither a command nor a snapshot that `sections`
 * accepts may be able to cause one.
 */

import type { Steps } from "@quorate/base/pure";
import {
  type ByteString,
  type Command,
  type CommandKind,
  type CommandResult,
  decodeBatch,
  decodeProposal,
  type EntryResult,
  type Proposal,
} from "@quorate/protocol";
import { recountForbidden } from "./access/forbidden.ts";
import { accessHandlers } from "./access/handlers.ts";
import { isLimited, proposalDenial, userOf } from "./access/permissions.ts";
import { deduplicate } from "./exactlyOnce.ts";
import { addImagePiece, runMachineCommand } from "./hostedCommands.ts";
import { advanceKeyClock } from "./keyExpiry.ts";
import { runTransaction } from "./keys/transaction.ts";
import { kvHandlers, recordWrites, removePair } from "./keys/writes.ts";
import { leaseHandlers } from "./lease/handlers.ts";
import { currentTermOf } from "./lease/reads.ts";
import { endDeadSessions, sessionHandlers } from "./lease/sessions.ts";
import { grantToWaiters } from "./lease/waiters.ts";
import { maintenanceHandlers } from "./maintenance.ts";
import { queueHandlers } from "./queue/handlers.ts";
import { chargeKeys, sharedKeyBytes } from "./quota/accounts.ts";
import { refundHeadroom } from "./quota/headroom.ts";
import { setLimits } from "./quota/limits.ts";
import {
  type AppliedEntry,
  type ApplyContext,
  bumpRevision,
  createContext,
  type EndedGrant,
  finish,
  type Handlers,
  holdsLease,
  type StoreState,
} from "./state/store.ts";
import { raiseVersion, undecodable } from "./version.ts";

/** The result of an entry, and the changes that the server needs in order to answer pending requests. */
export interface Applied {
  readonly result: CommandResult;
  readonly leases: ReadonlySet<ByteString>;
  /** Sessions that ended or whose leases changed. */
  readonly sessions: ReadonlySet<number>;
  readonly ended: readonly EndedGrant[];
  /** The number of sessions that expired. */
  readonly expired: number;
  /** See `ApplyContext.queues`. */
  readonly queues?: ReadonlyMap<ByteString, ByteString> | undefined;
  readonly proposal?: Proposal;
  /** The application-defined machine that the command was sent to. */
  readonly machine?: string | undefined;
}

const nothing: CommandResult = { kind: "nothing" };
const none: ReadonlySet<never> = new Set();
const untouched: Omit<Applied, "result"> = { leases: none, sessions: none, ended: [], expired: 0 };

type AnyHandler = (context: ApplyContext, command: Command) => CommandResult | undefined;

/** The compiler reports an error if a command has no handler here. */
const handlers: Handlers<Exclude<CommandKind, "transaction" | "endDeadSessions">> = {
  ...kvHandlers,
  ...sessionHandlers,
  ...leaseHandlers,
  ...queueHandlers,
  advanceKeyClock,
  ...accessHandlers,
  ...maintenanceHandlers,
  machineCommand: runMachineCommand,
  machineImage: addImagePiece,
  setLimits: (context, { limits }) => setLimits(context, limits),
  bumpRevision: ({ state }, { revision }) => bumpRevision(state, revision),
  // The server compares the digests. The state does not change.
  checkHash: () => nothing,
  raiseVersion,
};

/** Applies an entry. The caller must apply each entry exactly once, in log order. */
export function applyEntry(state: StoreState, entry: AppliedEntry): EntryResult {
  return applyEach(entry, (each) => applyWithEffects(state, each).result);
}

/** Calls `apply` with the entry. If the entry is a batch, calls `apply` once for each proposal instead. */
export function applyEach<Entry extends AppliedEntry>(
  entry: Entry,
  apply: (entry: Entry) => CommandResult,
): EntryResult {
  const proposals = entry.kind === "command" ? decodeBatch(entry.data) : undefined;
  if (proposals === undefined) return apply(entry);
  return { kind: "nothing", batched: proposals.map((data) => apply({ ...entry, data })) };
}

/** Applies an entry that is not a batch. */
export function applyWithEffects(state: StoreState, entry: AppliedEntry): Applied {
  return finish(applyInSteps(state, entry));
}

/** Like `applyWithEffects`. If other code runs between the steps, pass a copy of the state (see `draftOf`). */
export function* applyInSteps(state: StoreState, entry: AppliedEntry): Steps<Applied> {
  if (entry.kind !== "command") return { result: nothing, ...untouched };
  const decoded = decodeProposal(entry.data);
  if (decoded.kind === "malformed") throw undecodable(entry.index, decoded);
  const { origin, command, timeMs } = decoded.proposal;
  const context = createContext(state, entry, origin.kind === "anonymous" ? undefined : origin, timeMs);
  if (decoded.principal !== undefined) {
    // Authorize first. Otherwise deduplication could reveal or discard the responses of another user's session.
    const user = userOf(state.access, decoded.principal);
    if (user === undefined || proposalDenial(state, user, decoded.proposal) !== undefined) {
      return { result: { kind: "denied" }, ...untouched };
    }
    context.user = user.id;
    context.isLimited = isLimited(user);
  }
  const run = runCommand(context, command);
  const result = yield* origin.kind === "anonymous" ? run : deduplicate(context, origin, run);
  const { touched: leases, sessions, ended, expired, queues } = context;
  const machine = command.kind === "machineCommand" ? command.name : undefined;
  return { result, leases, sessions, ended, expired, queues, proposal: decoded.proposal, machine };
}

function* runCommand(context: ApplyContext, command: Command): Steps<CommandResult> {
  // The fence comes first, because any other condition is irrelevant to a client that has lost its lease.
  if ("fence" in command && command.fence !== undefined && !holdsLease(context.state, command.fence)) {
    return { kind: "staleFence", term: currentTermOf(context.state, command.fence.name) };
  }
  const { bytes, access } = context.state;
  const keyBytes = sharedKeyBytes(context.state);
  let result: CommandResult | undefined;
  if (command.kind === "transaction") result = yield* runTransaction(context, command);
  else if (command.kind === "endDeadSessions") yield* endDeadSessions(context, command);
  else result = (handlers[command.kind] as AnyHandler)(context, command);
  if (context.state.access !== access) yield* recountForbidden(context.state, access);
  for (const keys of context.orphans) {
    for (const [at, key] of keys.keysArray().entries()) {
      if (at % context.state.thresholds.keysPerStep === 0) yield;
      removePair(context, key);
    }
  }
  chargeKeys(context, keyBytes);
  refundHeadroom(context, bytes);
  grantToWaiters(context);
  recordWrites(context);
  return result ?? nothing;
}
