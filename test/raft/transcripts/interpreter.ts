/**
 * Interprets the commands of a transcript.
 *
 *   with-log a 1 1 4             put entries with these terms on a's disk (before add-nodes)
 *   with-recovery-target c 5 2   c lost its entries up to index 5, term 2 (before add-nodes)
 *   add-nodes 3 [inflight=2]     start nodes a, b and c
 *   start d e                    start empty nodes that are not members yet
 *   slow a b | quick a           set whether writes wait for `persist a`
 *   set-timeout a 200            make a's election timer fire in 200 ms
 *   campaign a                   fire a's election timer now
 *   elect a                      campaign, deliver only votes, and show the final state
 *   settle                       deliver all messages and show the final state
 *   run 300                      fire timers, deliver messages and do all `work` for 300 ms, and show the final state
 *   stabilize                    deliver all messages and show every step
 *   forge c->b 9 5 8             deliver a vote request for term 9, with last index 5 and last term 8
 *   elapse 50 | tick a           fire timers without delivering messages
 *   propose a text | read a
 *   change a add d, remove b     request one membership change. The other parts are `add-learner d`, `promote d`,
 *                                `demote b`, `replace b d` and `swap b d`
 *   transfer a [b]               request a leadership transfer
 *   peer-lost a b c              tell b and c that their connections to a have closed
 *   deliver|drop|hold [first] [a->b] [kind]   act on queued messages; `release` requeues held ones
 *   repeat a->b kind             queue the last such message again
 *   snapshot a                   take a snapshot at a's applied index
 *   work                         run pending snapshot reads, writes and installations
 *   isolate a | cut ab cde | heal
 *   crash a | restart a
 *   show state|log|disk|members|messages | show progress a
 */
import {
  asIndex,
  asTerm,
  type ConfigurationChange,
  type CoreOptions,
  configurationOf,
  type MemberId,
  type Message,
  type RaftState,
} from "@quorate/raft";
import {
  addNode,
  type Cluster,
  type ClusterOptions,
  crash,
  createCluster,
  deliver,
  entriesOf,
  finishWrite,
  heal,
  idOf,
  type Node,
  nameOf,
  nodeOf,
  partition,
  propose,
  type QueuedMessage,
  restart,
  transfer,
  turn,
} from "../core/harness/cluster.ts";
import { memberNamed } from "../core/harness/membership.ts";
import { type Runtime, run, takeSnapshot, withRuntime } from "../core/harness/snapshots.ts";
import {
  formatConfiguration,
  formatDisk,
  formatEffects,
  formatEntries,
  formatMessage,
  formatProgress,
  formatState,
} from "./format.ts";

export interface Interpreter {
  readonly disks: Record<string, NonNullable<NonNullable<ClusterOptions["disks"]>[string]>>;
  cluster: Cluster | undefined;
  lines: string[];
  held: QueuedMessage[];
  /** All sent messages, oldest first. */
  readonly sent: QueuedMessage[];
  readonly commits: Map<MemberId, number>;
  nextId: number;
  runtime: Runtime | undefined;
}

export function createInterpreter(): Interpreter {
  return {
    disks: {},
    cluster: undefined,
    lines: [],
    held: [],
    sent: [],
    commits: new Map(),
    nextId: 1,
    runtime: undefined,
  };
}

type Command = (interpreter: Interpreter, cluster: Cluster, args: readonly string[]) => void;

/** Runs one command and returns its output lines. */
export function perform(interpreter: Interpreter, line: string): readonly string[] {
  interpreter.lines = [];
  const [verb = "", ...args] = line.split(" ");
  if (verb === "with-log" || verb === "with-recovery-target" || verb === "add-nodes") {
    prepare(interpreter, verb, args);
  } else {
    const command = commands[verb];
    if (command === undefined) throw new Error(`unknown command: ${line}`);
    if (interpreter.cluster === undefined) throw new Error(`add-nodes must precede: ${line}`);
    command(interpreter, interpreter.cluster, args);
  }
  return interpreter.lines.length === 0 ? ["ok"] : interpreter.lines;
}

function prepare(interpreter: Interpreter, verb: string, args: readonly string[]): void {
  const [name = "", ...rest] = args;
  const numbers = rest.map(Number);
  const disk = interpreter.disks[name] ?? {};
  if (verb === "with-log") interpreter.disks[name] = { ...disk, entries: entriesOf(numbers) };
  else if (verb === "with-recovery-target") {
    const [lastIndex = 0, lastTerm = 0] = numbers;
    interpreter.disks[name] = {
      ...disk,
      recoveryTarget: { lastIndex: asIndex(lastIndex), lastTerm: asTerm(lastTerm) },
    };
  } else addNodes(interpreter, Number(name), rest);
}

function addNodes(interpreter: Interpreter, count: number, settings: readonly string[]): void {
  const core: Partial<Record<keyof CoreOptions, number>> = {};
  for (const setting of settings) {
    const [name, value] = setting.split("=");
    if (name !== "inflight") throw new Error(`unknown setting ${setting}`);
    core.maxInflightAppends = Number(value);
  }
  const nodes = [..."abcdefg"].slice(0, count);
  const cluster = createCluster({
    nodes,
    disks: interpreter.disks,
    core: core as Partial<Omit<CoreOptions, "self">>,
  });
  interpreter.runtime = withRuntime(cluster);
  const toRuntime = cluster.observe;
  cluster.observe = (node) => {
    observe(interpreter, cluster, node);
    toRuntime?.(node);
  };
  interpreter.cluster = cluster;
  showState(interpreter, cluster);
}

function observe(interpreter: Interpreter, cluster: Cluster, node: Node): void {
  const name = nameOf(node.id);
  for (const { to, message } of node.effects.send) interpreter.sent.push({ from: node.id, to, message });
  const before = interpreter.commits.get(node.id) ?? 0;
  const isLost = (to: string, message: Message): boolean =>
    cluster.drop?.({ from: node.id, to: nodeOf(cluster, to).id, message }) === true;
  interpreter.lines.push(...formatEffects(name, node.effects, before, isLost).map((line) => `  ${line}`));
  interpreter.commits.set(node.id, node.effects.commitIndex);
}

function which(args: readonly string[]): (envelope: QueuedMessage) => boolean {
  const link = args.find((word) => word.includes("->"))?.split("->");
  const kind = args.find((word) => !word.includes("->") && word !== "first");
  return ({ from, to, message }) =>
    (link === undefined || (link[0] === nameOf(from) && link[1] === nameOf(to))) &&
    (kind === undefined || kind === message.kind);
}

function formatQueued({ from, to, message }: QueuedMessage): string {
  return `${nameOf(from)}→${nameOf(to)} ${formatMessage(message)}`;
}

function takeMessages(cluster: Cluster, args: readonly string[]): QueuedMessage[] {
  const matches = which(args);
  const found = cluster.queue.filter(matches);
  const taken = args.includes("first") ? found.slice(0, 1) : found;
  cluster.queue = cluster.queue.filter((envelope) => !taken.includes(envelope));
  return taken;
}

function deliverAndShow(interpreter: Interpreter, cluster: Cluster, envelope: QueuedMessage): void {
  const isUp = nodeOf(cluster, nameOf(envelope.to)).up;
  interpreter.lines.push(`${formatQueued(envelope)}${isUp ? "" : " (receiver is down)"}`);
  deliver(cluster, envelope);
}

function showState(interpreter: Interpreter, cluster: Cluster): void {
  for (const [name, { state, up }] of cluster.nodes) interpreter.lines.push(formatState(name, state, up));
}

/** Formats the terms of the entries as in the paper's figures. */
function rowOf({ log }: RaftState): string {
  const cells: number[] = [];
  for (const [at, { firstIndex, term }] of log.runs.entries()) {
    const end = log.runs[at + 1]?.firstIndex ?? log.lastIndex + 1;
    for (let index = firstIndex as number; index < end; index += 1) cells.push(term);
  }
  return cells.length === 0 ? "empty" : cells.join(" ");
}

function show(interpreter: Interpreter, cluster: Cluster, [what, name = ""]: readonly string[]): void {
  const { lines } = interpreter;
  if (what === "state") showState(interpreter, cluster);
  else if (what === "messages") lines.push(...cluster.queue.map(formatQueued));
  else if (what === "progress") {
    const peers = nodeOf(cluster, name).state.leaderState?.peers.values() ?? [];
    for (const peer of peers) lines.push(formatProgress(peer));
  } else if (what === "log") {
    for (const [node, { state }] of cluster.nodes) {
      lines.push(`${node} ${rowOf(state)}, commit ${state.commitIndex}`);
    }
  } else if (what === "disk") {
    for (const [node, { disk }] of cluster.nodes) lines.push(formatDisk(node, disk));
  } else if (what === "members") {
    for (const [node, { state }] of cluster.nodes) {
      lines.push(`${node} uses ${formatConfiguration(configurationOf(state.log))}`);
    }
  } else if (what === "applied") {
    for (const [node, { applied }] of cluster.nodes) lines.push(`${node} applied ${formatEntries(applied)}`);
  } else throw new Error(`cannot show ${what}`);
  if (lines.length === 0) lines.push("nothing");
}

function tick(cluster: Cluster, name: string): void {
  turn(cluster, name, { kind: "tick" });
}

/** Uses small steps, so that no node detects a pause. */
function elapse(interpreter: Interpreter, cluster: Cluster, ms: number): void {
  const end = cluster.nowMs + ms;
  while (cluster.nowMs < end) {
    cluster.nowMs = Math.min(end, cluster.nowMs + 5);
    for (const [name, node] of cluster.nodes) {
      const isDue = node.up && node.effects.nextDeadlineMs <= cluster.nowMs;
      if (isDue) tick(cluster, name);
    }
  }
  if (interpreter.lines.length === 0) interpreter.lines.push("nothing happens");
}

/** Delivers matching messages until none is left, and shows only the final state. */
function quietly(
  interpreter: Interpreter,
  cluster: Cluster,
  matches: (envelope: QueuedMessage) => boolean,
): void {
  for (let count = 0; count < 1000; count += 1) {
    const at = cluster.queue.findIndex(matches);
    if (at < 0) break;
    const [envelope] = cluster.queue.splice(at, 1);
    deliver(cluster, envelope!);
  }
  interpreter.lines = [];
  showState(interpreter, cluster);
}

function startCampaign(cluster: Cluster, name: string): void {
  nodeOf(cluster, name).state.election.deadlineMs = cluster.nowMs;
  tick(cluster, name);
}

/** Delivers a vote request that skipped the pre-vote, which the core itself never sends. */
function forge(interpreter: Interpreter, cluster: Cluster, [link = "", ...numbers]: readonly string[]): void {
  const [from, to] = link.split("->").map((name) => nodeOf(cluster, name).id);
  const [term = 0, lastIndex = 0, lastTerm = 0] = numbers.map(Number);
  if (from === undefined || to === undefined) throw new Error(`expected from->to, but got ${link}`);
  const message = {
    kind: "voteRequest",
    term: asTerm(term),
    lastIndex: asIndex(lastIndex),
    lastTerm: asTerm(lastTerm),
    transfer: false,
  } as const;
  deliverAndShow(interpreter, cluster, { from, to, message });
}

function parseChange(text: string): ConfigurationChange {
  const [kind, name = "", by = ""] = text.split(" ");
  if (kind === "add" || kind === "add-learner") {
    return { kind: "add", member: memberNamed(name), promotes: kind === "add" };
  }
  if (kind === "promote" || kind === "demote" || kind === "remove") return { kind, id: idOf(name) };
  if (kind === "replace") return { kind, id: idOf(name), by: memberNamed(by) };
  if (kind === "swap") return { kind, id: idOf(name), by: idOf(by) };
  throw new Error(`unknown change: ${text}`);
}

const commands: Readonly<Record<string, Command>> = {
  slow: (_, cluster, names) => {
    for (const name of names) cluster.slowDisks.add(name);
  },
  quick: (_, cluster, names) => {
    for (const name of names) {
      cluster.slowDisks.delete(name);
      if (nodeOf(cluster, name).writing !== undefined) finishWrite(cluster, name);
    }
  },
  persist: (_, cluster, [name = ""]) => {
    finishWrite(cluster, name);
  },
  "set-timeout": (_, cluster, [name = "", ms]) => {
    nodeOf(cluster, name).state.election.deadlineMs = cluster.nowMs + Number(ms);
    tick(cluster, name);
  },
  campaign: (_, cluster, [name = ""]) => startCampaign(cluster, name),
  elect: (interpreter, cluster, [name = ""]) => {
    startCampaign(cluster, name);
    quietly(interpreter, cluster, ({ message }) => message.kind.toLowerCase().includes("vote"));
  },
  settle: (interpreter, cluster) => quietly(interpreter, cluster, () => true),
  run: (interpreter, cluster, [ms]) => {
    run(cluster, interpreter.runtime!, Number(ms));
    interpreter.lines = [];
    showState(interpreter, cluster);
  },
  forge,
  tick: (_, cluster, [name = ""]) => tick(cluster, name),
  elapse: (interpreter, cluster, [ms]) => elapse(interpreter, cluster, Number(ms)),
  propose: (interpreter, cluster, [name = "", ...text]) => {
    propose(cluster, name, text.join(" "), interpreter.nextId);
    interpreter.nextId += 1;
  },
  read: (interpreter, cluster, [name = ""]) => {
    turn(cluster, name, { kind: "readRequested", id: interpreter.nextId });
    interpreter.nextId += 1;
  },
  start: (_, cluster, names) => {
    for (const name of names) addNode(cluster, name);
  },
  change: (interpreter, cluster, [name = "", ...words]) => {
    const changes = words.join(" ").split(", ").map(parseChange);
    turn(cluster, name, { kind: "membershipRequested", id: interpreter.nextId, changes, ifIndex: undefined });
    interpreter.nextId += 1;
  },
  transfer: (interpreter, cluster, [name = "", target]) => {
    transfer(cluster, name, target, interpreter.nextId);
    interpreter.nextId += 1;
  },
  "peer-lost": (_, cluster, [peer = "", ...names]) => {
    for (const name of names) turn(cluster, name, { kind: "peerLost", peer: idOf(peer) });
  },
  deliver: (interpreter, cluster, args) => {
    const envelopes = takeMessages(cluster, args);
    if (envelopes.length === 0) throw new Error(`nothing to deliver: ${args.join(" ")}`);
    for (const envelope of envelopes) deliverAndShow(interpreter, cluster, envelope);
  },
  drop: (interpreter, cluster, args) => {
    interpreter.lines.push(
      ...takeMessages(cluster, args).map((envelope) => `lost: ${formatQueued(envelope)}`),
    );
  },
  hold: (interpreter, cluster, args) => {
    const envelopes = takeMessages(cluster, args);
    interpreter.held.push(...envelopes);
    interpreter.lines.push(...envelopes.map((envelope) => `held: ${formatQueued(envelope)}`));
  },
  release: (interpreter, cluster) => {
    cluster.queue.push(...interpreter.held.splice(0));
    show(interpreter, cluster, ["messages"]);
  },
  repeat: (interpreter, cluster, args) => {
    const envelope = interpreter.sent.findLast(which(args));
    if (envelope === undefined) throw new Error(`never sent: ${args.join(" ")}`);
    cluster.queue.push(envelope);
    interpreter.lines.push(`again: ${formatQueued(envelope)}`);
  },
  snapshot: (_, cluster, [name = ""]) => {
    takeSnapshot(cluster, name);
  },
  work: ({ runtime }) => {
    for (const work of runtime?.work.splice(0) ?? []) work();
  },
  stabilize: (interpreter, cluster) => {
    for (let count = 0; cluster.queue.length > 0; count += 1) {
      if (count === 1000) throw new Error("the message queue never drains");
      deliverAndShow(interpreter, cluster, cluster.queue.shift()!);
    }
    if (interpreter.lines.length === 0) interpreter.lines.push("no messages in flight");
  },
  isolate: (_, cluster, [name = ""]) =>
    partition(
      cluster,
      [...cluster.nodes.keys()].filter((other) => other !== name),
    ),
  cut: (_, cluster, groups) => partition(cluster, ...groups.map((group) => [...group])),
  heal: (_, cluster) => heal(cluster),
  crash: (_, cluster, [name = ""]) => crash(cluster, name),
  restart: (interpreter, cluster, [name = ""]) => {
    restart(cluster, name);
    const { state, up, id } = nodeOf(cluster, name);
    interpreter.commits.set(id, 0);
    interpreter.lines.push(formatState(name, state, up));
  },
  show,
};
