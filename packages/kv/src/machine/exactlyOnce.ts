/**
 * Runs the commands of a session exactly once (Raft dissertation, §6.3) and in order, even if they are duplicated or
 * reordered. A command that the client has abandoned cannot run after a later one.
 *
 * A response is stored until the client acknowledges it, and is never evicted. To bound memory, a command is
 * rejected if its sequence number is too far ahead of the acknowledged sequence numbers, or if there is no space for
 * its response. Commands of an ended session are rejected too, because they may already have run.
 */
import { invariant, type Steps } from "@quorate/base/pure";
import {
  type CommandResult,
  maxSessionResponseBytes,
  type Origin,
  resultBytes,
  sessionWindow,
} from "@quorate/protocol";
import { isLimited } from "./access/permissions.ts";
import { charge, exceedsShare, heldBy, limitOf, userShare } from "./quota/accounts.ts";
import { type ApplyContext, mutableSession, type SessionState, type StoreState } from "./state/store.ts";

export type SessionOrigin = Extract<Origin, { kind: "session" }>;

/**
 * When the stored responses reach their total limit or a user's share, each session may still store this many bytes of
 * responses. With this reserve, a client can still delete keys and release leases.
 */
const sessionReserveBytes = 512;

const sessionEnded: CommandResult = { kind: "sessionEnded" };
const alreadyAcknowledged: CommandResult = { kind: "alreadyAcknowledged" };
const outOfOrder: CommandResult = { kind: "outOfOrder" };
const responsesFull: CommandResult = { kind: "responsesFull" };

export function* deduplicate(
  context: ApplyContext,
  origin: SessionOrigin,
  run: Steps<CommandResult>,
): Steps<CommandResult> {
  const { state } = context;
  const session = mutableSession(state, origin.session);
  // An aliased session (which represents an etcd lease) must not acquire Quorate leases or store responses. Such a
  // session survives a restore from a backup, whereas no Quorate lease or stored response may survive a restore.
  if (session === undefined || session.alias !== undefined) return sessionEnded;
  raiseAcknowledged(state, session, origin.ackedBelow);
  if (origin.sequence < session.ackedBelow) return alreadyAcknowledged;
  const stored = session.responses.get(origin.sequence);
  if (stored !== undefined) return stored;
  if (origin.sequence < session.lastSequence) return alreadyAcknowledged;
  if ((origin.after ?? 0) > Math.max(session.lastSequence, session.ackedBelow - 1)) return outOfOrder;
  if (origin.sequence - session.ackedBelow >= sessionWindow) return outOfOrder;
  const limitBytes = areResponsesFull(context) ? sessionReserveBytes : maxSessionResponseBytes;
  // The limit does not apply to the oldest unacknowledged command. The client needs that command's response before it
  // can acknowledge any later response.
  if (session.responseBytes >= limitBytes && origin.sequence > session.ackedBelow) return responsesFull;
  const response = yield* run;
  // Do not store `responsesFull`, because the client retries the command with the same sequence number.
  // Also store nothing if the command ended its own session.
  if (response.kind === "responsesFull" || !state.sessions.has(origin.session)) return response;
  storeResponse(state, session, origin.sequence, response);
  return response;
}

/** Returns whether the stored responses have reached their total limit, or the sender's share of it. */
export function areResponsesFull(context: ApplyContext): boolean {
  const { state } = context;
  if (exceedsShare(context, "responseBytes", 1)) return true;
  const limit = limitOf(state, "responseBytes");
  let bytes = state.responseBytes;
  if (bytes < limit) return false;
  // The reserves of many sessions can take a user above its share. That must not make other users wait.
  for (const user of state.access.users.values()) {
    if (isLimited(user)) bytes -= Math.max(0, heldBy(state, "responseBytes", user.id) - limit * userShare);
  }
  return bytes >= limit;
}

/**
 * Returns `responsesFull` if a command must wait because its response of `bytes` cannot be stored. Call this function
 * before the command changes the state.
 */
export function responseRefusal(context: ApplyContext, bytes: number): CommandResult | undefined {
  const mustWait = context.sender !== undefined && bytes > sessionReserveBytes && areResponsesFull(context);
  return mustWait ? responsesFull : undefined;
}

export function storeResponse(
  state: StoreState,
  session: SessionState,
  sequence: number,
  response: CommandResult,
): void {
  dropResponse(state, session, sequence);
  session.responses.set(sequence, response);
  session.lastSequence = Math.max(session.lastSequence, sequence);
  countResponses(state, session, resultBytes(response));
}

function dropResponse(state: StoreState, session: SessionState, sequence: number): void {
  const response = session.responses.get(sequence);
  if (response === undefined) return;
  session.responses.delete(sequence);
  countResponses(state, session, -resultBytes(response));
}

/** Drops all responses, and treats them as acknowledged, so that none of their commands can run again. */
export function dropResponses(state: StoreState, session: SessionState): void {
  session.ackedBelow = Math.max(session.ackedBelow, session.lastSequence + 1);
  session.responses.clear();
  session.lastSequence = 0;
  countResponses(state, session, -session.responseBytes);
}

function countResponses(state: StoreState, session: SessionState, bytes: number): void {
  session.responseBytes += bytes;
  state.responseBytes += bytes;
  invariant(
    session.responses.size === 0 ? session.responseBytes === 0 : session.responseBytes > 0,
    "a session has response bytes exactly if it has responses",
  );
  invariant(state.responseBytes >= session.responseBytes, "the store's response bytes include the session's");
  charge(state, "responseBytes", session.owner, bytes);
}

/**
 * Drops the acknowledged responses. Ignores an `ackedBelow` that is lower than the session's current value, because
 * commands can arrive out of order.
 */
function raiseAcknowledged(state: StoreState, session: SessionState, ackedBelow: number): void {
  const { responses } = session;
  if (ackedBelow <= session.ackedBelow) return;
  if (ackedBelow - session.ackedBelow <= responses.size) {
    for (let sequence = session.ackedBelow; sequence < ackedBelow; sequence += 1) {
      dropResponse(state, session, sequence);
    }
  } else {
    for (const sequence of responses.keys()) {
      if (sequence < ackedBelow) dropResponse(state, session, sequence);
    }
  }
  session.ackedBelow = ackedBelow;
  if (responses.size === 0) session.lastSequence = 0;
}
