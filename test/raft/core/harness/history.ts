/**
 * Checks Raft's safety properties at each event against the whole history. Comparing only current states is
 * unreliable: two published specifications have such "invariants" that legal Raft states violate.
 */
import {
  cachedEntries,
  type Entry,
  type Index,
  type MemberId,
  type RaftState,
  type Term,
  termAt,
} from "@quorate/raft";
import { type Cluster, type Node, nameOf } from "./cluster.ts";

interface Committed {
  readonly term: Term;
  readonly text: string;
  /** The lowest term in which any node considered the entry committed. */
  readonly commitTerm: Term;
}

interface Before {
  bootCount: number;
  term: Term;
  vote: MemberId | undefined;
  role: RaftState["role"];
  commitIndex: Index;
  lastIndex: Index;
  matches: Map<string, number>;
}

export interface History {
  readonly leaders: Map<Term, MemberId>;
  /** Maps (index, term) to the entry and the previous term. By induction, a match implies equal prefixes. */
  readonly entries: Map<string, string>;
  readonly votes: Map<string, MemberId>;
  readonly committed: Committed[];
  readonly before: Map<MemberId, Before>;
  readonly minReadIndexes: Map<string, number>;
  /** The entries already checked, per node. */
  readonly checked: Map<MemberId, WeakSet<Entry>>;
  readonly seen: Set<string>;
}

export function recordHistory(cluster: Cluster): History {
  const history: History = {
    leaders: new Map(),
    entries: new Map(),
    votes: new Map(),
    committed: [],
    before: new Map(),
    minReadIndexes: new Map(),
    checked: new Map(),
    seen: new Set(),
  };
  cluster.observe = (node) => check(cluster, history, node);
  return history;
}

/** A cheap assertion, because it runs millions of times. */
function must(holds: boolean, description: string, data: () => unknown = () => ""): asserts holds {
  if (!holds) throw new Error(`${description} ${JSON.stringify(data())}`);
}

function check(cluster: Cluster, history: History, node: Node): void {
  const { state } = node;
  const last = history.before.get(node.id);
  const before = last?.bootCount === state.bootCount ? last : undefined;
  checkOrder(node, last, before);
  checkLogMatching(history, node);
  checkVote(history, state);
  if (state.role === "leader" && (before?.role !== "leader" || before.term !== state.currentTerm)) {
    checkElection(history, node);
  }
  checkCommit(cluster, history, node, before);
  checkReads(history, node);
  history.before.set(node.id, {
    bootCount: state.bootCount,
    term: state.currentTerm,
    vote: state.vote,
    role: state.role,
    commitIndex: state.commitIndex,
    lastIndex: state.log.lastIndex,
    matches: new Map(
      [...(state.leaderState?.peers ?? [])].map(([id, peer]) => [`${id}/${peer.epoch}`, peer.match]),
    ),
  });
}

/** Checks that terms and indexes never decrease and are consistent, and that a leader only appends. */
function checkOrder({ state, disk }: Node, last: Before | undefined, before: Before | undefined): void {
  const { log, leaderState, currentTerm, commitIndex } = state;
  if (last !== undefined && last.bootCount < state.bootCount)
    must(currentTerm >= disk.term, "a restart keeps the term");
  must(commitIndex <= log.lastIndex, "commit ≤ last");
  must(state.disk.durableIndex <= log.lastIndex, "durable ≤ last");
  for (const peer of leaderState?.peers.values() ?? []) {
    must(peer.match < peer.next && peer.next <= log.lastIndex + 1, "match < next ≤ last + 1", () => peer);
    const was = before?.term === currentTerm ? before.matches.get(`${peer.id}/${peer.epoch}`) : undefined;
    must(peer.match >= (was ?? 0), "match never decreases within an epoch", () => peer);
  }
  must((leaderState !== undefined) === (state.role === "leader"), "only the leader has leader state");
  if (before === undefined) return;
  must(currentTerm >= before.term, "the term never decreases");
  must(commitIndex >= before.commitIndex, "the commit index never decreases");
  const stayed = before.role === "leader" && state.role === "leader" && before.term === currentTerm;
  must(!stayed || log.lastIndex >= before.lastIndex, "a leader only appends");
}

function textOf(entry: Entry): string {
  return `${entry.kind}:${String.fromCharCode(...entry.data)}`;
}

/** If two logs hold an entry with the same index and term, they are equal up to it. */
function checkLogMatching(history: History, { id, state }: Node): void {
  const checked = history.checked.get(id) ?? new WeakSet();
  history.checked.set(id, checked);
  const { tail, head } = state.log;
  for (let at = tail.length - 1; at >= head; at -= 1) {
    const entry = tail[at]!;
    const key = `${entry.index}/${entry.term}`;
    const value = `${termAt(state.log, (entry.index - 1) as Index)}<${textOf(entry)}`;
    const known = history.entries.get(key) ?? value;
    history.entries.set(key, value);
    must(known === value, `log matching at ${key}`, () => ({ known, value }));
    if (checked.has(entry)) return;
    checked.add(entry);
  }
}

/** A node votes at most once per term, even across crashes. */
function checkVote(history: History, { options, currentTerm, vote, disk }: RaftState): void {
  if (disk.durable.vote === undefined) return;
  const key = `${options.self}/${disk.durable.term}`;
  const known = history.votes.get(key);
  if (known === undefined) history.votes.set(key, disk.durable.vote);
  else must(disk.durable.vote === known, `one vote in term ${disk.durable.term}`, () => known);
  if (currentTerm === disk.durable.term)
    must(vote === disk.durable.vote, "a vote does not change within its term");
}

/** Each term has one leader, which has all entries committed in older terms. */
function checkElection(history: History, { id, state }: Node): void {
  const { currentTerm } = state;
  const known = history.leaders.get(currentTerm);
  must(known === undefined || known === id, `one leader in term ${currentTerm}`, () => [known, id]);
  history.leaders.set(currentTerm, id);
  history.seen.add("election");
  for (const [at, entry] of history.committed.entries()) {
    if (entry.commitTerm >= currentTerm) continue;
    must(termAt(state.log, (at + 1) as Index) === entry.term, `leader of ${currentTerm} has ${at + 1}`);
  }
}

/** All nodes commit the same entries. A leader commits only an entry of its own term that is durable on a quorum. */
function checkCommit(cluster: Cluster, history: History, node: Node, before: Before | undefined): void {
  const { state } = node;
  const { commitIndex, currentTerm, log } = state;
  const was = before?.commitIndex ?? 0;
  if (commitIndex <= was) return;
  for (let index = was + 1; index <= commitIndex; index += 1) {
    const at = index as Index;
    const term = termAt(log, at)!;
    const entry = cachedEntries(state, at, at, 1)?.[0] ?? node.disk.entries[index - 1]!;
    const known = history.committed[index - 1];
    const commitTerm = Math.min(currentTerm, known?.commitTerm ?? currentTerm) as Term;
    if (known !== undefined) {
      must(term === known.term && textOf(entry) === known.text, `all commit the same at ${index}`);
    }
    history.committed[index - 1] = { term, text: textOf(entry), commitTerm };
  }
  if (state.role !== "leader") return;
  const term = termAt(log, commitIndex);
  must(term === currentTerm, "a leader commits by counting in its own term only");
  let holders = 0;
  for (const { disk } of cluster.nodes.values())
    if (disk.entries[commitIndex - 1]?.term === term) holders += 1;
  must(holders > cluster.nodes.size / 2, `${commitIndex} is durable on a quorum`);
}

/** Records the start of a read, which must observe every entry committed so far. */
export function noteRead(history: History, name: string, id: number): void {
  history.minReadIndexes.set(`${name}/${id}`, history.committed.length);
}

function checkReads(history: History, node: Node): void {
  for (const read of node.effects.reads) {
    const key = `${nameOf(node.id)}/${read.id}`;
    const minIndex = history.minReadIndexes.get(key);
    must(minIndex !== undefined, `read ${key} is answered once`);
    history.minReadIndexes.delete(key);
    if (read.kind === "refused") continue;
    must(read.index >= minIndex, `read ${key} sees what was committed`, () => ({ read, minIndex }));
    history.seen.add(read.asLeader ? "read by leader" : "read by follower");
  }
}
