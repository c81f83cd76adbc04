/**
 * Adapts the pure state machine to Raft's `StateMachine` port. Owns the state, which changes only when an
 * entry is applied or a snapshot is restored.
 */

import { QuorateError, release, type Steps } from "@quorate/base";
import {
  type CommandResult,
  decodeBatch,
  decodeProposal,
  type EntryResult,
  latestClusterVersion,
} from "@quorate/protocol";
import {
  type ClusterVersions,
  type Entry,
  type Features,
  type FeatureVersions,
  formatFeatures,
  type Snapshotting,
  type StateMachine,
} from "@quorate/raft";
import {
  type AccessState,
  type Applied,
  applyEach,
  applyInSteps,
  applyWithEffects,
  bytesIn,
  createStore,
  draftOf,
  type MachineCode,
  restoreContent,
  type StoreState,
  type StoreThresholds,
  UnsupportedVersionError,
  viewOf,
  writeContent,
} from "../machine/index.ts";
import { isSlow } from "./costs/table.ts";
import { MachineRuns } from "./machines/machineRuns.ts";
import { QueueMonitor } from "./queueMonitor.ts";

export interface MachineHost {
  readonly store: StoreState;
  readonly queues: QueueMonitor;
  readonly runs: MachineRuns;
  readonly machine: StateMachine<CommandResult> & Snapshotting & { readonly versions: ClusterVersions };
  readonly features: Features;
  /**
   * Requires peers to support `version`, even before a log entry raises the cluster to that version. Pass 1 to withdraw
   * the requirement.
   */
  readonly requireVersion: (version: number) => void;
  /** Adds an observer for the lifetime of the host. */
  observe(observer: MachineObserver): void;
}

/** Observers are called synchronously. None may depend on its position among the others. */
export interface MachineObserver {
  /**
   * Called if users or roles have changed, before `applied` or `restored` is called on any observer. No observer can
   * therefore pass a change to a client that has lost the permission to see it.
   */
  accessChanged?(before: AccessState): void;
  /** Called after each entry. For a batch, it is called once per proposal, each time with the same index. */
  applied?(applied: Applied, entry: Entry): void;
  /** Called when a snapshot has replaced the whole state. */
  restored?(): void;
}

export function createMachineHost(
  known: number = latestClusterVersion,
  machines: ReadonlyMap<string, MachineCode> = new Map(),
  thresholds?: StoreThresholds,
): MachineHost {
  const store = Object.assign(createStore(known, thresholds), { machineCode: machines });
  const features = machineFeatures(store);
  const runs = new MachineRuns(store, features.check);
  let requiredVersion = 1;
  const queues = new QueueMonitor(store);
  const observers = new Observers(store);
  const drafts = new Drafts(store);
  const apply = (entry: Entry): CommandResult => {
    const applied = drafts.publish(entry) ?? withVersionCheck(() => applyWithEffects(store, entry));
    const { result } = applied;
    // An image has the result `nothing`.
    if (result.kind === "machineResult" || result.kind === "nothing") features.check();
    queues.applied(applied);
    const command = applied.proposal?.command;
    if (command?.kind === "machineCommand" || command?.kind === "machineImage") {
      runs.get(command.name)?.wake();
    }
    observers.applied(applied, entry);
    return result;
  };
  return {
    store,
    queues,
    runs,
    features,
    machine: {
      versions: {
        known,
        get required() {
          return Math.max(store.version, requiredVersion);
        },
      },
      validate: (data) => validateEntry(store, data),
      apply: (entry) => applyEach(entry, apply),
      prepare: (entry) => (isSlow(store, entry) ? drafts.prepare(entry) : runs.prepare(entry)),
      caughtUp: () => runs.caughtUp(),
      commandCount: ({ batched }: EntryResult) => batched?.length ?? 1,
      sizeBytes: () =>
        store.bytes + store.leaseBytes + store.responseBytes + store.history.bytes + machineBytes(store),
      // The leader writes the machines' images to the log.
      burstBytes: () => machineBytes(store),
      measure: () => runs.takeImages(),
      view() {
        runs.takeImages();
        const view = viewOf(store);
        return { chunks: () => writeContent(view) };
      },
      restore() {
        const { add, finish } = restoreContent(known, thresholds);
        return {
          add: (chunk) => withVersionCheck(() => add(chunk)),
          finish() {
            Object.assign(store, finish(), { machineCode: machines });
            runs.restored();
            features.check();
            observers.restored();
          },
        };
      },
    },
    requireVersion(version) {
      requiredVersion = version;
    },
    observe: (observer) => observers.add(observer),
  };
}

class Observers {
  readonly #store: StoreState;
  readonly #all: MachineObserver[] = [];
  #access: AccessState;

  constructor(store: StoreState) {
    this.#store = store;
    this.#access = store.access;
  }

  add(observer: MachineObserver): void {
    this.#all.push(observer);
  }

  applied(applied: Applied, entry: Entry): void {
    this.#checkAccess();
    for (const observer of this.#all) observer.applied?.(applied, entry);
  }

  restored(): void {
    this.#checkAccess();
    for (const observer of this.#all) observer.restored?.();
  }

  #checkAccess(): void {
    const before = this.#access;
    this.#access = this.#store.access;
    if (before !== this.#access) for (const observer of this.#all) observer.accessChanged?.(before);
  }
}

/**
 * An entry that cannot be decoded would stop every member for good. The leader therefore decodes the final bytes of
 * each entry, even though it has checked the client's command, or has encoded the command itself.
 */
function validateEntry({ version }: StoreState, data: Uint8Array): string | undefined {
  for (const proposal of decodeBatch(data) ?? [data]) {
    const decoded = decodeProposal(proposal);
    if (decoded.kind === "malformed") return decoded.reason;
    if (decoded.version > version) {
      return `The command needs cluster version ${decoded.version}, not ${version}.`;
    }
  }
  return undefined;
}

/** Applies a slow entry to a copy of the state, so that readers see none of its changes until they see all of them. */
class Drafts {
  readonly #store: StoreState;
  #ready: { readonly entry: Entry; readonly draft: StoreState; readonly applied: Applied } | undefined;

  constructor(store: StoreState) {
    this.#store = store;
  }

  *prepare(entry: Entry): Steps {
    const draft = draftOf(this.#store);
    this.#ready = { entry, draft, applied: yield* applyInSteps(draft, entry) };
  }

  /** Replaces the state with the draft, if the entry has one. */
  publish(entry: Entry): Applied | undefined {
    if (this.#ready?.entry !== entry) return undefined;
    const { draft, applied } = this.#ready;
    this.#ready = undefined;
    // A snapshot may have raised the generation between two steps.
    Object.assign(this.#store, draft, { generation: this.#store.generation });
    return applied;
  }
}

/** Assumes that each command since a machine was last saved has added its own size to the state. */
function machineBytes({ machines }: StoreState): number {
  let bytes = 0;
  for (const { base, offset } of machines.values()) bytes += bytesIn(base) + offset - base.offset;
  return bytes;
}

/** Presents the application-defined machines to Raft. Call `check` after they may have changed. */
function machineFeatures(store: StoreState): Features & { check(): void } {
  const listeners: (() => void)[] = [];
  let reported = "";
  const offered = (): FeatureVersions => {
    const usable = [...store.machineCode].filter(([name]) => store.machines.get(name)?.failure === undefined);
    return new Map(usable.map(([name, { version }]) => [name, version]));
  };
  const used = (): FeatureVersions =>
    new Map([...store.machines].map(([name, { version }]) => [name, version]));
  return {
    offered,
    used,
    observe: (listener) => void listeners.push(listener),
    check() {
      if (store.machines.size === 0) return;
      const current = `${formatFeatures(offered())} ${formatFeatures(used())}`;
      if (current === reported) return;
      reported = current;
      for (const listener of listeners) listener();
    },
  };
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
    throw new QuorateError("UNSUPPORTED_VERSION", `${error.message} This is Quorate ${release}.`, {
      cause: error,
    });
  }
}
