/**
 * Checks snapshot equivalence. A snapshot covers only committed entries and has the right configuration.
 * Restoring the snapshot gives the same state as applying those entries, and never lowers a state machine's applied
 * index.
 */
import type {
  SnapshotHeader,
  SnapshotStore,
  Snapshotting,
  SnapshotWriter,
  StateMachine,
} from "@quorate/raft";
import type { History, MemberHistory } from "./history.ts";

export class SnapshotChecks {
  readonly #history: History;
  /** Maps the log index of each snapshot to a hash of the state at that index. */
  readonly #states = new Map<number, string>();

  constructor(history: History) {
    this.#history = history;
  }

  /** Wraps a snapshot store with checks. */
  store(inner: SnapshotStore, member: MemberHistory): SnapshotStore {
    const history = this.#history;
    const finished = (header: SnapshotHeader): void => this.#taken(member, header);
    return {
      get kept() {
        return inner.kept;
      },
      get compactableTo() {
        return inner.compactableTo;
      },
      write: async (lastIncluded, configuration) => {
        history.onSnapshot?.("taking", member.member);
        return watched(await inner.write(lastIncluded, configuration), finished);
      },
      receive: (header) => {
        history.onSnapshot?.("receiving", member.member);
        return inner.receive(header);
      },
      read: (header, offset, maxBytes) => inner.read(header, offset, maxBytes),
      retain: (header) => inner.retain(header),
      get space() {
        return inner.space;
      },
      dropOlder: () => inner.dropOlder(),
    };
  }

  /** Wraps a state machine's snapshot methods with checks. */
  machine(
    inner: StateMachine<unknown> & Snapshotting,
    member: MemberHistory,
    digest: () => string,
  ): Snapshotting {
    return {
      sizeBytes: () => inner.sizeBytes?.() ?? 0,
      burstBytes: () => inner.burstBytes?.() ?? 0,
      measure: () => inner.measure?.(),
      view: () => {
        this.viewed(member, digest());
        return inner.view();
      },
      restore: () => {
        const { add, finish } = inner.restore();
        return {
          add,
          finish: () => {
            finish();
            this.restored(member, digest());
          },
        };
      },
    };
  }

  /**
   * Records the state's digest when a snapshot starts. Recording the digest at the end of the snapshot would be too
   * late, because the process can crash just after the snapshot becomes durable. The node would then restore a snapshot
   * that has no recorded digest.
   */
  viewed(member: MemberHistory, digest: string): void {
    if (this.#history.isInLaterCluster(member)) return;
    const index = member.appliedIndex;
    const known = this.#states.get(index);
    if (known === undefined) this.#states.set(index, digest);
    else if (known !== digest) {
      this.#history.fail(
        "snapshot equivalence",
        `${member.member} takes a snapshot at entry ${index} that differs from another member's state at that entry`,
      );
    }
  }

  /** Called when a snapshot is durable. */
  #taken(member: MemberHistory, header: SnapshotHeader): void {
    const history = this.#history;
    if (history.isInLaterCluster(member)) return;
    const { index } = header.lastIncluded;
    history.probe("snapshot taken");
    member.hasOlderSnapshot = member.newestSnapshot > 0;
    member.newestSnapshot = index;
    this.#checkHeader(member, header);
    history.require(
      member.log.length >= index,
      "snapshot equivalence",
      () => `${member.member} has a snapshot at entry ${index}, but its log ends at ${member.log.length}`,
    );
  }

  /** Called when a state machine has been restored, at startup or after an install. */
  restored(member: MemberHistory, digest: string): void {
    const history = this.#history;
    const header = member.restoring;
    member.restoring = undefined;
    if (header === undefined || history.isInLaterCluster(member)) return;
    const { index } = header.lastIncluded;
    history.probe("machine restored from a snapshot");
    this.#checkHeader(member, header);
    history.require(
      this.#states.get(index) === digest,
      "snapshot equivalence",
      () =>
        `${member.member} restores a snapshot at entry ${index} to a state that no member had at that entry`,
    );
    history.require(
      index > member.appliedIndex,
      "snapshot equivalence",
      () =>
        `${member.member} had applied entry ${member.appliedIndex}, but goes back to a snapshot of entry ${index}`,
    );
    member.appliedIndex = index;
    member.newestSnapshot = index;
    member.hasOlderSnapshot = false;
  }

  #checkHeader(member: MemberHistory, { lastIncluded, configuration }: SnapshotHeader): void {
    const history = this.#history;
    const committed = history.committed[lastIncluded.index - 1];
    history.require(
      committed?.term === lastIncluded.term,
      "snapshot equivalence",
      () =>
        `${member.member} has a snapshot at entry ${lastIncluded.index} of term ${lastIncluded.term}, but ` +
        (committed === undefined
          ? "nothing was committed at that index"
          : `an entry of term ${committed.term} was committed`),
    );
    const effective = history.configurationAt(lastIncluded.index);
    history.require(
      effective === undefined || effective.index === configuration.index,
      "snapshot equivalence",
      () =>
        `${member.member} has a snapshot at entry ${lastIncluded.index} with configuration ${configuration.index}, ` +
        `but configuration ${effective?.index} was in force`,
    );
  }
}

function watched(inner: SnapshotWriter, finished: (header: SnapshotHeader) => void): SnapshotWriter {
  return {
    lastIncluded: inner.lastIncluded,
    write: (chunk) => inner.write(chunk),
    async finish() {
      const header = await inner.finish();
      finished(header);
      return header;
    },
    abort: () => inner.abort(),
  };
}
