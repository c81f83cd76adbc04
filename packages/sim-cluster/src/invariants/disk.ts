/**
 * Tracks each member's durable state, and checks log matching and crash recovery.
 *
 * A write is durable once the log store reports that the write has completed. After a crash, the store must return
 * exactly the durable state, with or without the write that was in flight. It is also a violation if the store reports
 * data loss for an undamaged directory.
 */
import {
  type Lifecycle,
  nodeIdOf,
  type Persist,
  type RestoredState,
  type SnapshotHeader,
} from "@quorate/raft";
import { checkVote } from "./elections.ts";
import type { Damage } from "./history.ts";
import { type ChainLink, type History, lastLink, linkAt, type MemberHistory } from "./history.ts";
import { isQuorum } from "./membership.ts";

export function writeStarted(history: History, member: MemberHistory, persist: Persist): void {
  if (member.writing !== undefined) {
    history.fail("persisted before sent", `${member.member} started a write while another was in flight`);
  }
  const { truncateFrom } = persist;
  if (truncateFrom !== undefined) checkTruncation(history, member, persist, truncateFrom);
  const kept = truncateFrom === undefined ? member.log.length : Math.min(member.log.length, truncateFrom - 1);
  let before = linkAt(member.log, kept) as ChainLink;
  for (const entry of persist.entries) {
    if (entry.index !== before.index + 1) {
      history.fail("index order", `${member.member} writes entry ${entry.index} after entry ${before.index}`);
      return;
    }
    before = history.recordEntry(before, entry, member.member, "writes its log");
  }
  if (persist.term < member.term) {
    history.fail("terms only rise", `${member.member} writes term ${persist.term} over ${member.term}`);
  }
  member.writing = persist;
}

/**
 * A committed entry must not be truncated, unless it is rewritten unchanged. This rule does not apply to a member that
 * has not reached the term in which the entry was committed. That member's copy did not count towards the quorum, so a
 * delayed message from an earlier leader may replace the copy.
 */
function checkTruncation(history: History, member: MemberHistory, persist: Persist, from: number): void {
  history.probe("conflict truncated");
  if (member.leadsTerm !== -1) {
    history.fail(
      "leader appends only",
      `${member.member} truncates its log from index ${from} while it leads`,
    );
  }
  const cut = linkAt(member.log, from);
  if (cut !== undefined && persist.entries[0]?.term !== cut.term) overwritten(history, member, cut);
  const committed = history.committed[from - 1];
  if (cut === undefined || cut.hash !== committed?.hash || persist.entries[0]?.term === committed.term) {
    return;
  }
  if (persist.term < committed.commitTerm) {
    history.probe("an uncounted copy of a committed entry was replaced");
    return;
  }
  history.fail(
    "commit agreement",
    `${member.member} truncates the committed entry at ${from} of term ${cut.term}`,
  );
}

/** Records that `member` replaces the entries from `first` to the end of its log. */
function overwritten(history: History, member: MemberHistory, first: ChainLink): void {
  const { index, term } = first;
  const { configuration } = history.configuration ?? {};
  const wasOnQuorum =
    configuration !== undefined &&
    isQuorum(configuration, (id) => history.hasHeld(history.of(id), index, term));
  if (wasOnQuorum) history.probe("Figure 8: an entry that a quorum held was replaced");
  const entry = `entry ${index} of Raft term ${term}${wasOnQuorum ? ", which a majority had stored" : ""}`;
  const later = member.log.length > index ? `, and ${member.log.length - index} more` : "";
  history.trace.tell(`${nodeIdOf(member.member)} overwrites ${entry}${later}`, "raft");
}

export function installStarted(history: History, member: MemberHistory, header: SnapshotHeader): void {
  history.require(
    member.writing === undefined && member.installing === undefined,
    "persisted before sent",
    () => `${member.member} installs a snapshot while a write is in flight`,
  );
  member.installing = header;
}

export function installDurable(history: History, member: MemberHistory): void {
  const header = member.installing;
  if (header === undefined) return;
  member.installing = undefined;
  const { index, term } = header.lastIncluded;
  const isHeld = linkAt(member.log, index)?.term === term;
  const rest = isHeld ? member.log.slice(index) : [];
  const stands = history.committed.slice(0, index);
  const first = member.log.find((link, at) => at < index && link.hash !== stands[at]?.hash);
  if (first !== undefined) overwritten(history, member, first);
  for (const link of stands) history.held(member, link);
  member.log = [...stands, ...rest];
}

export function writeDurable(history: History, member: MemberHistory): void {
  const persist = member.writing;
  if (persist === undefined) return;
  member.writing = undefined;
  applyPersist(history, member, persist);
}

function applyPersist(history: History, member: MemberHistory, persist: Persist): void {
  if (persist.truncateFrom !== undefined) {
    member.log.length = Math.min(member.log.length, persist.truncateFrom - 1);
  }
  for (const entry of persist.entries) {
    const link = history.link(entry.index, entry.term) as ChainLink;
    member.log.push(link);
    history.held(member, link);
  }
  // A vote does not count until it is durable. If a crash interrupts the write, the vote has not been sent yet.
  checkVote(history, member, persist.term, persist.vote);
  member.term = persist.term;
  member.vote = persist.vote;
  member.recoveryTarget = persist.recoveryTarget;
}

/**
 * Checks the state after a restart. If the directory is damaged, data may be missing, but the log store must detect the
 * loss.
 */
export function reopened(
  history: History,
  member: MemberHistory,
  lifecycle: Lifecycle,
  damage: Damage,
): void {
  const isDamaged = damage !== "none";
  const { writing, installing } = member;
  member.writing = undefined;
  member.installing = undefined;
  const isNew = member.term === 0 && member.log.length === 0;
  if (lifecycle.kind !== "initialized") {
    if (isNew || isDamaged) {
      if (lifecycle.kind === "metadataLost") history.probe("membership record lost");
      return;
    }
    history.fail(
      "no false refusal",
      `${member.member} was a member with ${member.log.length} entries, but its log opened as ${lifecycle.kind}`,
    );
    return;
  }
  const { restored } = lifecycle;
  if (
    restored.recoveryTarget !== undefined &&
    member.recoveryTarget === undefined &&
    writing?.recoveryTarget === undefined
  ) {
    history.probe("data loss detected");
    history.require(
      isDamaged,
      "no false refusal",
      () => `${member.member} restarted as recovering, but no data was lost`,
    );
  }
  // For a damaged directory, it is unknown whether the write in flight completed.
  if (!matches(member, restored) && writing !== undefined && !isDamaged) {
    applyPersist(history, member, writing);
    history.probe("write in flight survived the crash");
  } else if (writing !== undefined) history.probe("write in flight was lost");
  if (installing !== undefined) {
    const survived = !matches(member, restored) && !isDamaged;
    if (survived) {
      member.installing = installing;
      installDurable(history, member);
    }
    history.probe(survived ? "snapshot install survived a crash" : "snapshot install lost in a crash");
  }
  if (restored.snapshot !== undefined) history.probe("started from a snapshot");
  const newest = member.newestSnapshot;
  member.newestSnapshot = restored.snapshot?.lastIncluded.index ?? 0;
  if (member.newestSnapshot < newest && !isDamaged) history.probe("fell back to the previous snapshot");
  if (!isDamaged) {
    history.require(
      matches(member, restored),
      "durability",
      () => `${member.member} had ${described(member)}, and opened with ${describedRestored(restored)}`,
    );
  }
  if (damage !== "rolledBack") checkPromises(history, member, restored);
  adoptRestored(history, member, restored);
}

function matches(member: MemberHistory, restored: RestoredState): boolean {
  const last = lastLink(member.log);
  return (
    restored.term === member.term &&
    restored.vote === member.vote &&
    restored.lastIndex === last.index &&
    lastTermOf(restored) === last.term
  );
}

function lastTermOf({ termRuns, lastIncluded }: RestoredState): number {
  return termRuns.at(-1)?.term ?? lastIncluded.term;
}

/**
 * Resets a member to its snapshot. The entries in the snapshot are treated as committed, but the state machine is not
 * restored yet.
 */
export function resetToSnapshot(member: MemberHistory, snapshot: SnapshotHeader | undefined): void {
  member.seenCommit = snapshot?.lastIncluded.index ?? 0;
  member.appliedIndex = 0;
  member.restoring = snapshot;
  member.hasOlderSnapshot = false;
}

/** Called when a member has written its bootstrap record, either for the first time or after losing the record. */
export function initialized(history: History, member: MemberHistory, restored: RestoredState): void {
  member.isInitialized = true;
  resetToSnapshot(member, restored.snapshot);
  checkPromises(history, member, restored);
  adoptRestored(history, member, restored);
}

/**
 * Checks that the term and vote survived a restart. A node whose directory was rolled back is not checked, because it
 * cannot detect the rollback itself. Its peers must detect the rollback and refuse the node.
 */
function checkPromises(history: History, member: MemberHistory, restored: RestoredState): void {
  if (restored.term < member.maxTermSent) {
    history.fail(
      "terms only rise",
      `${member.member} restarts in term ${restored.term}, but has sent messages in term ${member.maxTermSent}`,
    );
  }
  checkVote(history, member, restored.term, restored.vote);
}

/** Adopts the restored state as the member's durable state. */
function adoptRestored(history: History, member: MemberHistory, restored: RestoredState): void {
  member.term = restored.term;
  member.vote = restored.vote;
  member.recoveryTarget = restored.recoveryTarget;
  if (matches(member, restored)) return;
  member.log = history.committed.slice(0, restored.lastIncluded.index);
  for (const [at, run] of restored.termRuns.entries()) {
    const end = restored.termRuns[at + 1]?.firstIndex ?? restored.lastIndex + 1;
    for (let index: number = run.firstIndex; index < end; index += 1) {
      const link = history.link(index, run.term);
      if (link === undefined) {
        history.fail(
          "log matching",
          `${member.member} opened with entry ${index} of term ${run.term}, which was never written`,
        );
        return;
      }
      member.log.push(link);
      history.held(member, link);
    }
  }
}

function described(member: MemberHistory): string {
  const last = lastLink(member.log);
  return `term ${member.term}, vote ${member.vote}, last entry ${last.index} of term ${last.term}`;
}

function describedRestored(restored: RestoredState): string {
  const lastTerm = lastTermOf(restored);
  return `term ${restored.term}, vote ${restored.vote}, last entry ${restored.lastIndex} of term ${lastTerm}`;
}
