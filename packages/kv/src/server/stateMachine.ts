/**
 * Adapts the pure state machine to Raft's `StateMachine` port. Owns the state, which changes only when an
 * entry is applied or a snapshot is restored.
 */
import { type CommandResult, type EntryResult, machineVersion } from "@quorate/protocol";
import {
  type Entry,
  type MachineVersions,
  QuorateError,
  type Snapshotting,
  type StateMachine,
} from "@quorate/raft";
import {
  type Applied,
  applyEach,
  applyWithEffects,
  attachMachines,
  createStore,
  type MachineCode,
  missingMachine,
  restoreContent,
  type StoreState,
  UnsupportedVersionError,
  viewOf,
  writeContent,
} from "../machine/index.ts";

export interface MachineHost {
  readonly store: StoreState;
  readonly machine: StateMachine<CommandResult> & Snapshotting & { readonly versions: MachineVersions };
  /**
   * Requires peers to support `version`, even before a log entry raises the cluster to that version. Pass 1 to withdraw
   * the requirement.
   */
  readonly requireVersion: (version: number) => void;
  /** Called synchronously when an entry opens a session. */
  onSessionOpened: (session: number) => void;
  /** Called synchronously when an entry ends sessions or changes leases. */
  onLeasesChanged: (applied: Applied, index: number) => void;
  /**
   * Called synchronously after each entry. For a batch, it is called once per proposal, each time with the same index.
   */
  onApplied: (entry: Entry) => void;
  /** Called when a snapshot has replaced the whole state. */
  onRestored: () => void;
}

export function createMachineHost(
  known: number = machineVersion,
  machines: ReadonlyMap<string, MachineCode> = new Map(),
): MachineHost {
  const store = attachMachines(createStore(known), machines);
  let requiredVersion = 1;
  const apply = (entry: Entry): CommandResult => {
    const applied = withVersionCheck(() => applyWithEffects(store, entry));
    const { result } = applied;
    if (result.kind === "machineResult" && result.failed) checkDeferredCommands(store);
    if (result.kind === "sessionOpened") host.onSessionOpened(result.session);
    if (applied.sessions.size > 0 || applied.leases.size > 0) host.onLeasesChanged(applied, entry.index);
    host.onApplied(entry);
    return result;
  };
  const host: MachineHost = {
    store,
    machine: {
      versions: {
        known,
        get required() {
          return Math.max(store.version, requiredVersion);
        },
      },
      apply: (entry) => applyEach(entry, apply),
      commandCount: ({ batched }: EntryResult) => batched?.length ?? 1,
      view() {
        const view = viewOf(store);
        return { chunks: () => writeContent(view) };
      },
      restore() {
        const { add, finish } = restoreContent(known);
        return {
          add: (chunk) => withVersionCheck(() => add(chunk)),
          finish() {
            Object.assign(store, attachMachines(finish(), machines));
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

const maxDeferredBytes = 64 * 1024 * 1024;

/**
 * A node that lacks the code of an application-defined machine keeps (defers) that machine's commands in memory. This
 * check stops the node before those commands exhaust its memory.
 */
function checkDeferredCommands(store: StoreState): void {
  for (const [name, { deferredBytes }] of store.machines) {
    if (deferredBytes <= maxDeferredBytes) continue;
    const message = `Over ${maxDeferredBytes} bytes of commands are deferred because this node cannot run them. ${missingMachine(store, name, 1)}`;
    throw new QuorateError("UNSUPPORTED_VERSION", message);
  }
}

/**
 * Runs a function that reads a log or snapshot. Throws `UNSUPPORTED_VERSION` if the data requires a newer
 * release.
 */
export function withVersionCheck<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof UnsupportedVersionError)) throw error;
    throw new QuorateError("UNSUPPORTED_VERSION", `${error.message}.`, { cause: error });
  }
}
