/** The invariants of the read explorer, which are checked at the end of each turn. */
import { invariant } from "@quorate/base/pure";
import {
  asIndex,
  cachedEntries,
  decodeConfiguration,
  type Effects,
  isJoint,
  type ReadOutcome,
} from "@quorate/raft";
import type { Node, Run } from "./model.ts";

export function checkEffects(run: Run, node: Node, { roleChange, commitIndex, reads }: Effects): void {
  if (roleChange?.role === "leader") checkLeader(run, node, roleChange.term);
  while (node.checkedIndex < commitIndex) checkNextCommit(run, node);
  for (const read of reads) checkRead(run, node, read);
}

function checkLeader({ leaders }: Run, { disk: { id } }: Node, term: number): void {
  const first = leaders.get(term) ?? id;
  invariant(first === id, "a term has one leader", { term, first, id });
  leaders.set(term, id);
}

function checkNextCommit({ committed, reach }: Run, node: Node): void {
  node.checkedIndex += 1;
  const index = asIndex(node.checkedIndex);
  const entry = cachedEntries(node.state, index, index, 1)?.[0] ?? node.disk.entries[index - 1]!;
  const { term } = committed[index - 1] ?? entry;
  invariant(entry.term === term, "all nodes commit the same entry", { id: node.disk.id, index });
  if (index <= committed.length) return;
  committed.push(entry);
  if (entry.kind === "configuration" && isJoint(decodeConfiguration(entry.data)!)) {
    reach("committed joint configuration");
  }
}

function checkRead({ committed, reach }: Run, node: Node, read: ReadOutcome): void {
  const committedBefore = node.reads.get(read.id);
  const data = { id: node.disk.id, read, committedBefore };
  invariant(committedBefore !== undefined, "a read has one outcome", data);
  node.reads.delete(read.id);
  if (read.kind !== "confirmed") return;
  invariant(read.index >= committedBefore, "a read index covers every earlier commit", data);
  invariant(read.index <= committed.length, "a read index is committed", data);
  reach(read.asLeader ? "read at a leader" : "read at a follower");
}
