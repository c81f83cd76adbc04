/**
 * Adapts the pure state machine to Raft's `StateMachine` port. Owns the state, which changes only when an
 * entry is applied or a snapshot is restored.
 */
import { type CommandResult, machineVersion } from "@quorate/client/protocol";
import type { Entry, MachineVersions, Snapshotting, StateMachine } from "@quorate/raft";
import {
  type Applied,
  applyWithEffects,
  createStore,
  restoreContent,
  type StoreState,
  viewOf,
  writeContent,
} from "../machine/index.ts";
import { withVersionCheck } from "./readingState.ts";

export interface MachineHost {
  readonly store: StoreState;
  readonly machine: StateMachine<CommandResult> & Snapshotting & { readonly versions: MachineVersions };
  /** Requires peers to support `version`, ahead of the entry that raises it. Pass 1 to withdraw the requirement. */
  readonly requireVersion: (version: number) => void;
  /** Called synchronously when an entry opens a session. */
  onSessionOpened: (session: number) => void;
  /** Called synchronously when an entry ends sessions or changes leases. */
  onLeasesChanged: (applied: Applied) => void;
  /** Called synchronously after each entry. */
  onApplied: (entry: Entry) => void;
  /** Called when a snapshot has replaced the whole state. */
  onRestored: () => void;
}

export function createMachineHost(known: number = machineVersion): MachineHost {
  const store = createStore(known);
  let requiredVersion = 1;
  const host: MachineHost = {
    store,
    machine: {
      versions: {
        known,
        get required() {
          return Math.max(store.version, requiredVersion);
        },
      },
      apply(entry: Entry): CommandResult {
        const applied = withVersionCheck(() => applyWithEffects(store, entry));
        const { result } = applied;
        if (result.kind === "sessionOpened") host.onSessionOpened(result.session);
        if (applied.sessions.size > 0 || applied.leases.size > 0) host.onLeasesChanged(applied);
        host.onApplied(entry);
        return result;
      },
      view() {
        const view = viewOf(store);
        return { chunks: () => writeContent(view) };
      },
      restore() {
        const { add, finish } = restoreContent(known);
        return {
          add: (chunk) => withVersionCheck(() => add(chunk)),
          finish() {
            Object.assign(store, finish());
            host.onRestored();
          },
        };
      },
    },
    requireVersion(version) {
      requiredVersion = version;
    },
    onSessionOpened: () => {},
    onLeasesChanged: () => {},
    onApplied: () => {},
    onRestored: () => {},
  };
  return host;
}
