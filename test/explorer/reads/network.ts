/** Decides which messages arrive, and when reads begin. */
import { configurationOf, isJoint, isVoter, type MemberId } from "@quorate/raft";
import type { QueuedMessage } from "../../raft/core/harness/cluster.ts";
import { handle, hasDiskWork, proceed } from "./driver.ts";
import type { Node, Run } from "./model.ts";

const chances = {
  nodeBeforeMessage: 0.4,
  delayedDuplicate: 0.5,
  readAfterMessage: 0.03,
  /** In a queue that is too long. */
  readMessageKept: 0.8,
  otherMessageKept: 0.4,
};
const maxQueueLength = 120;

/**
 * Runs up to `steps` deliveries and disk operations within `group`. Everything else waits, and so do the messages
 * from `muted`.
 */
export function exchange(run: Run, group: readonly Node[], steps: number, muted?: Node): void {
  const { random, probabilities } = run;
  const stalled = group.filter(() => random.happens(probabilities.stalledDisk));
  const receivers = group.map(({ disk }) => disk.id);
  // Excludes senders instead of listing them, so that a message outlives a wipe of its sender.
  const unheard = run.nodes
    .filter((node) => node === muted || !group.includes(node))
    .map(({ disk }) => disk.id);
  const canProceed = (node: Node): boolean => node.isInTurn || (hasDiskWork(node) && !stalled.includes(node));
  const canArrive = ({ from, to }: QueuedMessage): boolean =>
    receivers.includes(to) && !unheard.includes(from);
  for (let count = 0; count < steps; count += 1) {
    const busy = group.filter(canProceed);
    const oldest = run.queue.find(canArrive);
    if (busy.length > 0 && (oldest === undefined || random.happens(chances.nodeBeforeMessage))) {
      proceed(run, random.pick(busy));
    } else if (oldest === undefined) {
      return;
    } else {
      deliver(run, random.happens(probabilities.reorder) ? random.pick(run.queue.filter(canArrive)) : oldest);
    }
  }
}

function deliver(run: Run, envelope: QueuedMessage): void {
  const { random, probabilities, queue } = run;
  const { from, to, message } = envelope;
  queue.splice(queue.indexOf(envelope), 1);
  if (random.happens(probabilities.duplicate * (isAboutRead(envelope) ? 2 : 1))) {
    (random.happens(chances.delayedDuplicate) ? run.delayed : queue).push(envelope);
  }
  if (random.happens(probabilities.drop)) return;
  const receiver = nodeWithId(run, to)!;
  if (message.kind === "readIndexRequest") noteRequest(run, receiver);
  handle(run, receiver, { kind: "received", from, message });
  if (random.happens(chances.readAfterMessage)) read(run, random.pick(run.nodes));
}

function noteRequest(run: Run, receiver: Node): void {
  if (receiver.state.role !== "leader" || !isDeposed(run, receiver)) return;
  const configuration = configurationOf(receiver.state.log);
  run.reach("request to a deposed leader");
  if (isJoint(configuration)) run.reach("request to a deposed leader in a joint configuration");
  if (!isVoter(configuration, receiver.disk.id)) run.reach("request to a deposed leader that is no voter");
}

export function read(run: Run, node: Node): void {
  run.lastId += 1;
  node.reads.set(run.lastId, run.committed.length);
  handle(run, node, { kind: "readRequested", id: run.lastId });
}

/** Moves a few delayed duplicates to the front of the queue. */
export function releaseDelayed({ random, queue, delayed }: Run): void {
  queue.unshift(...delayed.splice(random.below(delayed.length), 3));
}

/** Drops messages from a long queue, because each delivery searches it. */
export function shortenQueue(run: Run): void {
  if (run.queue.length <= maxQueueLength) return;
  run.queue = run.queue.filter((envelope) =>
    run.random.happens(isAboutRead(envelope) ? chances.readMessageKept : chances.otherMessageKept),
  );
}

function isAboutRead({ message }: QueuedMessage): boolean {
  return message.kind === "readIndexRequest" || message.kind === "readIndexResponse";
}

export function nodeWithId({ nodes }: Run, id: MemberId | undefined): Node | undefined {
  return nodes.find(({ disk }) => disk.id === id);
}

export function isDeposed({ leaders }: Run, { state }: Node): boolean {
  return state.currentTerm < Math.max(...leaders.keys());
}
