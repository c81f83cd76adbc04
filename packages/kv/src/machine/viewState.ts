import { historyView } from "./history.ts";
import type { StoreState } from "./storeState.ts";

/**
 * Returns a copy-on-write view of the state, from which a snapshot can be written while entries are applied.
 * It costs one reference per slab and history block. Writing the snapshot consumes the view.
 *
 * The fields are listed explicitly, so that the compiler reports a missing one.
 */
export function viewOf(state: StoreState): StoreState {
  const { revision, bytes, digest, limits, pastGrants, graceMs, version, generation } = state;
  const view: StoreState = {
    revision,
    pairs: state.pairs.clone(),
    bytes,
    digest: { ...digest },
    leaseBytes: state.leaseBytes,
    responseBytes: state.responseBytes,
    history: historyView(state.history),
    limits,
    sessions: state.sessions.clone(),
    leases: state.leases.clone(),
    idleLeases: state.idleLeases.clone(),
    pastGrants,
    graceMs,
    version,
    supportedVersion: state.supportedVersion,
    generation,
  };
  state.generation += 1;
  return view;
}
