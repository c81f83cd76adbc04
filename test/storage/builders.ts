import {
  asIndex,
  asTerm,
  type BootstrapRecord,
  type Entry,
  type EntryKind,
  type Identity,
  type LogStore,
  type MemberId,
  memberId,
  type NodeId,
  type Persist,
  votersOnly,
} from "@quorate/raft";

export const nodeA: NodeId = "a" as NodeId;
export const nodeB: NodeId = "b" as NodeId;

export function member(name: string, digit = "0"): MemberId {
  return memberId(name as NodeId, digit.repeat(16));
}

export function entry(
  index: number,
  term: number,
  text = `${index}@${term}`,
  kind: EntryKind = "command",
): Entry {
  return { index: asIndex(index), term: asTerm(term), kind, data: new TextEncoder().encode(text) };
}

export function bootstrapRecordOf({ nodeId, incarnation }: Identity, clusterDigit = "c"): BootstrapRecord {
  const own = { id: memberId(nodeId, incarnation), address: "ws://127.0.0.1:7101" };
  const other = { id: member("b"), address: "ws://127.0.0.1:7102" };
  return { clusterId: clusterDigit.repeat(32), configuration: votersOnly([own, other]) };
}

let sequence = 0;

export interface PersistFields {
  readonly term: number;
  readonly vote?: MemberId;
  readonly truncateFrom?: number;
  readonly entries?: readonly Entry[];
  readonly recoveryTarget?: Persist["recoveryTarget"];
}

export function persist({ term, vote, truncateFrom, entries = [], recoveryTarget }: PersistFields): Persist {
  sequence += 1;
  return {
    sequence,
    term: asTerm(term),
    vote,
    recoveryTarget,
    truncateFrom: truncateFrom === undefined ? undefined : asIndex(truncateFrom),
    entries,
  };
}

/** Returns entries 1..`lastIndex`, formatted as `index@term kind text`. */
export async function logOf(store: LogStore, lastIndex: number): Promise<readonly string[]> {
  if (lastIndex === 0) return [];
  const entries = await store.read(asIndex(1), asIndex(lastIndex), Number.MAX_SAFE_INTEGER);
  return entries.map(textOf);
}

export function textOf({ index, term, kind, data }: Entry): string {
  return `${index}@${term} ${kind} ${new TextDecoder().decode(data)}`;
}
