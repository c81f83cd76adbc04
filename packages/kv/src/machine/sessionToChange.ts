import type { SessionState, StoreState } from "./storeState.ts";

/**
 * Returns a session that is safe to modify, copying it first if a view shares it. So taking a view copies no
 * sessions.
 */
export function mutableSession(state: StoreState, id: number): SessionState | undefined {
  const session = state.sessions.get(id);
  if (session === undefined || session.generation === state.generation) return session;
  const copy: SessionState = {
    ...session,
    generation: state.generation,
    responses: new Map(session.responses),
    acquisitions: new Map(session.acquisitions),
    keys: new Set(session.keys),
  };
  state.sessions.set(id, copy);
  return copy;
}
