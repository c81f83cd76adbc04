/**
 * Runs each command of a session exactly once, even if it is duplicated or reordered (Raft dissertation,
 * §6.3).
 *
 * A response is stored until the client acknowledges it, and is never evicted. To bound memory, a command is
 * rejected if it is beyond the sequence window or there is no space for its response. Commands of an ended
 * session are rejected too, because they may already have run.
 */
import {
  answerBytes,
  type CommandResult,
  maxSessionAnswerBytes,
  type Origin,
  sessionWindow,
} from "@quorate/client/protocol";
import type { Change } from "./change.ts";
import { sessionToChange } from "./sessionToChange.ts";
import type { SessionState, StoreState } from "./storeState.ts";

export type SessionOrigin = Extract<Origin, { kind: "session" }>;

/** Each session may store this many bytes beyond the total bound, so that it can still delete and release. */
const sessionReserveBytes = 512;

const sessionEnded: CommandResult = { kind: "sessionEnded" };
const alreadyAcknowledged: CommandResult = { kind: "alreadyAcknowledged" };
const beyondWindow: CommandResult = { kind: "beyondWindow" };
const answersFull: CommandResult = { kind: "answersFull" };

export function answerOnce(
  state: StoreState,
  origin: SessionOrigin,
  run: () => CommandResult,
): CommandResult {
  const session = sessionToChange(state, origin.session);
  if (session === undefined) return sessionEnded;
  raiseAcknowledged(state, session, origin.ackedBelow);
  if (origin.sequence < session.ackedBelow) return alreadyAcknowledged;
  const stored = session.answers.get(origin.sequence);
  if (stored !== undefined) return stored;
  if (origin.sequence - session.ackedBelow >= sessionWindow) return beyondWindow;
  const limitBytes = areAnswersFull(state) ? sessionReserveBytes : maxSessionAnswerBytes;
  // The oldest command always runs, because the client cannot acknowledge any response before it has that one.
  if (session.answerBytes >= limitBytes && origin.sequence > session.ackedBelow) return answersFull;
  const answer = run();
  // The client retries `answersFull` with the same sequence. The command may also have ended its own session.
  if (answer.kind === "answersFull" || !state.sessions.has(origin.session)) return answer;
  keepAnswer(state, session, origin.sequence, answer);
  return answer;
}

/** Returns whether the stored responses of all sessions have reached their total bound. */
export function areAnswersFull(state: StoreState): boolean {
  return state.answerBytes >= Math.max(maxSessionAnswerBytes, state.limits.quotaBytes / 4);
}

/** Returns `answersFull` if a command must wait because its response cannot be stored. Call it before any change. */
export function answerRefusal({ state, sender }: Change, answer: CommandResult): CommandResult | undefined {
  const mustWait = sender !== undefined && areAnswersFull(state) && answerBytes(answer) > sessionReserveBytes;
  return mustWait ? answersFull : undefined;
}

export function keepAnswer(
  state: StoreState,
  session: SessionState,
  sequence: number,
  answer: CommandResult,
): void {
  dropAnswer(state, session, sequence);
  session.answers.set(sequence, answer);
  const bytes = answerBytes(answer);
  session.answerBytes += bytes;
  state.answerBytes += bytes;
}

function dropAnswer(state: StoreState, session: SessionState, sequence: number): void {
  const answer = session.answers.get(sequence);
  if (answer === undefined) return;
  session.answers.delete(sequence);
  const bytes = answerBytes(answer);
  session.answerBytes -= bytes;
  state.answerBytes -= bytes;
}

/** Ignores a lower `ackedBelow`, because commands can arrive out of order. */
function raiseAcknowledged(state: StoreState, session: SessionState, ackedBelow: number): void {
  const { answers } = session;
  if (ackedBelow <= session.ackedBelow) return;
  if (ackedBelow - session.ackedBelow <= answers.size) {
    for (let sequence = session.ackedBelow; sequence < ackedBelow; sequence += 1)
      dropAnswer(state, session, sequence);
  } else {
    for (const sequence of answers.keys()) if (sequence < ackedBelow) dropAnswer(state, session, sequence);
  }
  session.ackedBelow = ackedBelow;
}
