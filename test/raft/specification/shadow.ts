/**
 * Checks that the cores refine the specification. Each step must equal at most three actions, and the
 * specification must allow every sent message.
 *
 * Network faults need no action, because the history of sent messages is never discarded.
 */
import type { MemberId, Message } from "@quorate/raft";
import { type Cluster, type Node, nameOf, type QueuedMessage } from "../core/harness/cluster.ts";
import { type AbstractNode, abstractOf, entryText, same, storedOf, termOfText } from "./abstractState.ts";
import { actions, type Context } from "./actions.ts";

const maxActions = 3;

export interface Shadow {
  readonly voters: readonly MemberId[];
  readonly nodes: Map<MemberId, AbstractNode>;
  /** The leader of each term and its append-only log. */
  readonly leaders: Map<number, { readonly id: MemberId; log: readonly string[]; commitIndex: number }>;
  /** By node and term. */
  readonly candidacies: Map<string, { readonly lastIndex: number; readonly lastTerm: number }>;
  readonly votes: Map<string, MemberId>;
  /** The message that the next turn receives. */
  receiving: QueuedMessage | undefined;
  /** How often each action occurred, including stuttering steps. */
  readonly counts: Map<string, number>;
}

export function followCluster(cluster: Cluster): Shadow {
  const nodes = new Map([...cluster.nodes.values()].map((node) => [node.id, abstractOf(node)]));
  const shadow: Shadow = {
    voters: [...nodes.keys()],
    nodes,
    leaders: new Map(),
    candidacies: new Map(),
    votes: new Map(),
    receiving: undefined,
    counts: new Map(),
  };
  cluster.observe = (node) => observe(shadow, node);
  return shadow;
}

function observe(shadow: Shadow, node: Node): void {
  const { receiving } = shadow;
  shadow.receiving = undefined;
  const before = shadow.nodes.get(node.id)!;
  const after = abstractOf(node);
  const message = receiving?.message;
  const leaderLog = shadow.leaders.get(message?.term ?? 0)?.log ?? [];
  const context = { self: node.id, voters: shadow.voters, from: receiving?.from, message, leaderLog };
  // A new leader appends its buffered proposals after the no-op, and each counts as one action.
  const limit = maxActions + Math.max(0, after.log.length - before.log.length - 1);
  const path = explain(before, after, context, after.role === "leader" ? limit : maxActions);
  if (path === undefined) {
    const step = JSON.stringify({ node: nameOf(node.id), before, message, after }, null, 1);
    throw new Error(`No ${maxActions} actions of the specification make this step: ${step}`);
  }
  count(shadow, path.length === 0 ? ["Stutter"] : path);
  shadow.nodes.set(node.id, after);
  remember(shadow, node.id, before, after);
  for (const envelope of node.effects.send) checkSent(shadow, node.id, after, envelope.to, envelope.message);
}

function count(shadow: Shadow, names: readonly string[]): void {
  for (const name of names) shadow.counts.set(name, (shadow.counts.get(name) ?? 0) + 1);
}

/** Returns the shortest sequence of actions between two states, or undefined if it exceeds `limit`. */
export function explain(
  before: AbstractNode,
  after: AbstractNode,
  context: Context,
  limit: number,
): readonly string[] | undefined {
  let front: { node: AbstractNode; path: readonly string[] }[] = [{ node: before, path: [] }];
  for (let length = 0; ; length += 1) {
    for (const { node, path } of front) if (same(node, after)) return path;
    if (length === limit) return undefined;
    front = front.flatMap(({ node, path }) =>
      Object.entries(actions).flatMap(([name, action]) => {
        const next = action(node, after, context);
        return next === undefined ? [] : [{ node: next, path: [...path, name] }];
      }),
    );
  }
}

function remember(shadow: Shadow, id: MemberId, before: AbstractNode, after: AbstractNode): void {
  const { term, role, votedFor, log, commitIndex } = after;
  const key = `${id}/${term}`;
  if (role === "candidate" && (before.role !== "candidate" || before.term !== term)) {
    shadow.candidacies.set(key, { lastIndex: log.length, lastTerm: termOfText(log.at(-1)) });
  }
  if (votedFor !== undefined) shadow.votes.set(key, votedFor);
  if (role !== "leader") return;
  const known = shadow.leaders.get(term);
  if (known !== undefined && known.id !== id) throw new Error(`two leaders in term ${term}`);
  shadow.leaders.set(term, { id, log, commitIndex });
}

/** Checks that a restart restores the term, vote and log from disk, and nothing else. */
export function noteRestart(shadow: Shadow, node: Node): void {
  const after = abstractOf(node);
  if (!same(after, storedOf(node))) throw new Error(`${nameOf(node.id)} did not restart from its disk`);
  shadow.nodes.set(node.id, after);
  count(shadow, ["Restart"]);
}

function must(holds: boolean, description: string, data: unknown): void {
  if (!holds) throw new Error(`${description}: ${JSON.stringify(data)}`);
}

/** A message may have waited for the disk, so it is checked against the sender's state when it was created. */
function checkSent(shadow: Shadow, from: MemberId, node: AbstractNode, to: MemberId, message: Message): void {
  const { term } = message;
  const leader = shadow.leaders.get(term);
  switch (message.kind) {
    case "voteRequest": {
      const asked = shadow.candidacies.get(`${from}/${term}`);
      const { lastIndex, lastTerm } = message;
      must(
        asked?.lastIndex === lastIndex && asked.lastTerm === lastTerm,
        "RequestVote of a candidate",
        message,
      );
      return;
    }
    case "voteResponse":
      must(!message.granted || shadow.votes.get(`${from}/${term}`) === to, "a vote that was given", message);
      return;
    case "appendRequest": {
      const { prevIndex, prevTerm, entries, commitIndex } = message;
      must(leader?.id === from, "AppendEntries of the leader", message);
      const log = leader?.log ?? [];
      must(prevIndex === 0 || termOfText(log[prevIndex - 1]) === prevTerm, "prevLogTerm", message);
      const isPart = entries.every((entry, at) => log[prevIndex + at] === entryText(entry));
      must(isPart && commitIndex <= (leader?.commitIndex ?? 0), "a part of the leader's log", message);
      return;
    }
    case "heartbeat":
      must(leader?.id === from && message.commitIndex <= leader.commitIndex, "a leader's heartbeat", message);
      return;
    case "appendResponse": {
      if (message.result.kind !== "matched" || term !== node.term) return;
      const { matchIndex } = message.result;
      const isEqual = node.log.slice(0, matchIndex).every((text, at) => leader?.log[at] === text);
      must(isEqual && matchIndex <= node.durable, "a match is a durable, equal log", { message, node });
      return;
    }
    default:
      return; // Extensions carry neither votes nor entries.
  }
}
