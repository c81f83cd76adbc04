/** Sends, receives and answers messages, and manages their queue. */

import { sleep } from "@quorate/base";
import type { Queue, QueueMessage } from "@quorate/client";
import { maxCrashes } from "@quorate/client/internal";
import { sizeOf } from "@quorate/kv/machine";
import {
  type CommandOf,
  type CommandResult,
  decodeUtf8,
  formatMessageId,
  type ReceivedMessage,
} from "@quorate/protocol";
import type { SimulatedClient } from "../../cluster/client.ts";
import { epochMs } from "../../environment/process.ts";
import type { DeterministicRandom } from "../../environment/random.ts";
import { fenceErrors } from "../../invariants/errors.ts";
import type { LoggedCommand } from "../referenceStore.ts";
import type { Feature, FeatureContext, Timer } from "./feature.ts";

const name = "jobs";
const options = {
  visibilityTimeoutMs: 400,
  maxAttempts: 3,
  maxMessages: 20,
  deduplicationWindowMs: 86_400_000,
  deadLetterRetentionMs: 86_400_000,
};

interface Message {
  readonly orderingKey: string | undefined;
  attempts: number;
  crashes: number;
  /** The term of the latest delivery, or 0 if it has ended. */
  term: number;
  /** The delay or visibility timeout during which nobody may receive the message. */
  hidden: Timer | undefined;
  isDead: boolean;
  /** From cluster version 2 on, a dead letter keeps its place, and so do its redrive and its replacement. */
  keepsPlace?: boolean;
  /** The place among the messages of its ordering key. */
  readonly place: number;
  /** The message ends with this delivery, because of a later send or the success of an earlier delivery. */
  isReplaced?: boolean;
  /** The session of the latest delivery. */
  session?: number;
  /** The sessions whose attempts have failed or crashed, since one of them last did so again. */
  failedBy: readonly number[];
  /** The newest worker at the latest retry that no earlier worker was left for, or -1. */
  newestWorker: number;
}

export class Queues implements Feature<"queues"> {
  readonly expectedErrors: typeof fenceErrors = fenceErrors;
  /** The messages that the queue must hold, by id. */
  readonly #messages = new Map<number, Message>();
  readonly #bodies = new Map<number, number>();
  readonly #acked = new Set<number>();
  readonly #deduplicated = new Map<string, number>();
  /** The newest delivery of each message that a client has seen. */
  readonly #deliveries = new Map<
    string,
    { readonly message: QueueMessage<number>; readonly sinceMs: number }
  >();
  #isPaused = false;
  #places = 0;
  /** When the leader proposed the latest command, on its wall clock and since the start of the run. */
  #proposedMs = 0;
  readonly #context: FeatureContext;

  constructor(context: FeatureContext) {
    this.#context = context;
  }

  async send(client: SimulatedClient, random: DeterministicRandom): Promise<void> {
    const body = random.uint32();
    const { id, duplicate } = await queueOf(client).send(body, {
      ...(random.happens(0.5) && { orderingKey: random.pick(["a", "b"]) }),
      ...(random.happens(0.2) && { delayMs: 600 }),
      ...(random.happens(0.4) && { ...ownId(random), replace: random.happens(0.5) }),
    });
    this.#context.assert(
      duplicate || this.#bodies.get(Number(id)) === body,
      `message ${id} is not in the log`,
    );
  }

  async receive(client: SimulatedClient, random: DeterministicRandom): Promise<void> {
    const sinceMs = this.#context.nowMs();
    const messages = await queueOf(client).receiveMany(random.between(1, 3), {
      timeoutMs: random.pick([20, 1_000]),
    });
    for (const message of messages) this.#received(message, sinceMs);
    for (const message of messages) {
      if (random.happens(0.2)) await message.extend(600);
      await sleep(client.processClock, random.pick([0, 0, 100, 700]));
      const answer = random.pick(["ack", "ack", "ack", "nack", "nack", "fail", "release"] as const);
      if (answer === "nack" || answer === "release") {
        await message[answer]({ delayMs: random.pick([0, 300]) });
      } else {
        await (answer === "fail" ? message.fail("poison") : message.ack());
      }
    }
  }

  /** The handler ignores its signal, so it succeeds even after its time limit or the loss of its delivery. */
  async work(client: SimulatedClient, random: DeterministicRandom): Promise<void> {
    const handler = (): Promise<unknown> => sleep(client.processClock, random.pick([0, 700]));
    const worker = queueOf(client).process(handler, { runTimeoutMs: 500, onError() {} });
    await sleep(client.processClock, 300);
    await worker.close();
  }

  /** The read must find the message that had the id before the call, unless that has changed since. */
  async get(client: SimulatedClient, random: DeterministicRandom): Promise<void> {
    const selector = ownId(random);
    const current = (): number => {
      const id = this.#deduplicated.get(selector.deduplicationId) ?? 0;
      return this.#messages.has(id) ? id : 0;
    };
    const before = current();
    const found = await queueOf(client).get(selector);
    const id = Number(found?.id ?? 0);
    const isRight =
      found === undefined
        ? before === 0 || before !== current()
        : id >= before && this.#bodies.get(id) === found.body;
    this.#context.assert(
      isRight,
      `a get returns message ${id}, but message ${before} had its deduplication id`,
    );
  }

  async cancel(client: SimulatedClient, random: DeterministicRandom): Promise<void> {
    const id = formatMessageId(random.pick([1, ...this.#messages.keys()]));
    await queueOf(client).cancel(random.happens(0.5) ? id : ownId(random));
  }

  async pause(client: SimulatedClient, random: DeterministicRandom): Promise<void> {
    await queueOf(client).pause();
    await sleep(client.processClock, random.below(400));
    await queueOf(client).resume();
  }

  async redrive(client: SimulatedClient): Promise<void> {
    await queueOf(client).redrive();
  }

  async purge(client: SimulatedClient): Promise<void> {
    await queueOf(client).purge("dead");
  }

  applied(logged: LoggedCommand): void {
    const { isEarly, assert, store } = this.#context;
    if ("name" in logged.command && logged.command.name === name) this.#record(logged);
    const queue = store.queues.byName.get(name);
    const keys = new Set<string | undefined>();
    for (const [id, message] of this.#inOrder()) {
      const isDead = queue?.messages.dead.has(id) === true;
      if (message.term > 0 && !queue?.messages.inFlight.has(id)) {
        // The deliveries of a dead process have no time left.
        const seen = this.#deliveries.get(formatMessageId(id))?.message;
        if (
          logged.command.kind === "endDeadSessions" &&
          !(seen?.term === message.term && seen.remainingMs() > 0)
        ) {
          message.hidden = undefined;
        } else {
          assert(!isEarly(message.hidden as Timer), `a delivery of message ${id} times out early`);
        }
        countFailure(message);
        message.attempts -= 1;
        this.#endDelivery(message, ++message.crashes === maxCrashes);
        if (message.isReplaced && this.#messages.delete(id)) continue;
      }
      assert(isDead === message.isDead, `message ${id} is ${isDead ? "a" : "no"} dead letter`);
      if (isDead && !message.keepsPlace) continue;
      const isBehind = message.orderingKey !== undefined && keys.has(message.orderingKey);
      const wrongState = isBehind ? "ready" : "heldBack";
      assert(queue?.messages[wrongState].has(id) !== true, `message ${id} is wrongly ${wrongState}`);
      keys.add(message.orderingKey);
    }
    const size = queue ? sizeOf(queue) : 0;
    assert(size === this.#messages.size, `the queue has ${size} messages instead of ${this.#messages.size}`);
  }

  /** A worker must get every message. */
  async finish(client: SimulatedClient): Promise<void> {
    const { nowMs, until } = this.#context;
    const sinceMs = nowMs();
    await queueOf(client).resume();
    const worker = queueOf(client).process((message) => this.#received(message, sinceMs), { concurrency: 4 });
    while (this.#messages.size > 0) {
      await queueOf(client).redrive();
      await until(() => this.#messages.size === 0 || this.#inOrder().some(([, { isDead }]) => isDead));
    }
    await worker.close();
  }

  #inOrder(): [number, Message][] {
    return [...this.#messages].sort(([, one], [, other]) => one.place - other.place);
  }

  #endDelivery(message: Message, isDead: boolean): void {
    Object.assign(message, {
      term: 0,
      isDead,
      keepsPlace: message.keepsPlace || (isDead && this.#context.store.version >= 2),
    });
  }

  #received(message: QueueMessage<number>, sinceMs: number): void {
    const { clocks, assert } = this.#context;
    const other = this.#deliveries.get(message.id);
    assert(this.#bodies.get(Number(message.id)) === message.body, `message ${message.id} has another body`);
    if (other !== undefined && clocks.fastLeaderMs < Math.min(sinceMs, other.sinceMs)) {
      assert(
        other.message.remainingMs() * message.remainingMs() === 0,
        `two clients hold message ${message.id}`,
      );
    }
    if (message.term > (other?.message.term ?? 0)) this.#deliveries.set(message.id, { message, sinceMs });
  }

  #record({ command, result, session, timeMs }: LoggedCommand): void {
    this.#proposedMs = timeMs - epochMs;
    if (command.kind === "sendMessage") this.#sent(command, result);
    if (command.kind === "pauseQueue" && result.kind === "done") this.#isPaused = command.isPaused;
    if (command.kind === "receiveMessages" && result.kind === "messagesReceived") {
      for (const each of result.messages) this.#delivered(each, result.term, session, command.workers ?? []);
    }
    if (result.kind === "messageChanged" && command.kind === "cancelMessage") {
      this.#cancelled(command, result.outcome !== "missed");
    }
    if (result.kind === "messageChanged" && "id" in command) {
      this.#changed(command, result.outcome !== "missed");
    }
    if (result.kind === "messagesChanged") this.#endDeadLetters(command.kind === "redriveMessages");
  }

  #endDeadLetters(isRedrive: boolean): void {
    const dead = [...this.#messages].filter(([, { isDead }]) => isDead).sort(([one], [other]) => one - other);
    for (const [id, message] of dead) {
      this.#messages.delete(id);
      if (isRedrive) {
        this.#messages.set(id, {
          ...message,
          attempts: 0,
          crashes: 0,
          failedBy: [],
          newestWorker: -1,
          hidden: undefined,
          isDead: false,
          place: message.keepsPlace ? message.place : ++this.#places,
        });
      }
    }
  }

  #sent(command: CommandOf<"sendMessage">, result: CommandResult): void {
    const { assert, store } = this.#context;
    const { value, orderingKey, deduplication, delayMs, replace } = command;
    const latest = (deduplication && this.#deduplicated.get(deduplication.id)) ?? 0;
    const earlier = this.#messages.get(latest);
    const replaces = replace || (earlier?.isDead && store.version >= 2);
    const original = !replaces && (earlier !== undefined || this.#acked.has(latest)) ? latest : undefined;
    const isFull =
      original === undefined && earlier === undefined && this.#messages.size >= options.maxMessages;
    assert(
      result.kind !== (isFull ? "messageSent" : "queueFull"),
      `a send to ${this.#messages.size} messages returns ${result.kind}`,
    );
    if (result.kind !== "messageSent") return;
    const { id, duplicate } = result;
    assert(original === (duplicate ? id : undefined), `message ${id} is deduplicated wrongly`);
    if (original !== undefined) return;
    if (earlier !== undefined && earlier.term > 0) earlier.isReplaced = true;
    else this.#messages.delete(latest);
    if (deduplication !== undefined) this.#deduplicated.set(deduplication.id, id);
    this.#bodies.set(id, Number(decodeUtf8(value)));
    this.#messages.set(id, {
      ...this.#placeOf(orderingKey, earlier),
      attempts: 0,
      crashes: 0,
      failedBy: [],
      newestWorker: -1,
      term: 0,
      hidden: this.#delay(delayMs),
      isDead: false,
    });
  }

  /** The replacement of a message that has failed takes its place, unless it names another key. */
  #placeOf(
    orderingKey: string | undefined,
    earlier?: Message,
  ): Pick<Message, "orderingKey" | "place" | "keepsPlace"> {
    const hasFailed =
      earlier?.term === 0 && (earlier.keepsPlace || (!earlier.isDead && earlier.failedBy.length > 0));
    const isSameKey =
      earlier?.orderingKey !== undefined && (orderingKey ?? earlier.orderingKey) === earlier.orderingKey;
    return hasFailed && isSameKey && this.#context.store.version >= 2
      ? { orderingKey: earlier.orderingKey, place: earlier.place, keepsPlace: true }
      : { orderingKey, place: ++this.#places };
  }

  #delivered(
    { id, attempt }: ReceivedMessage,
    term: number,
    session: number,
    workers: readonly number[],
  ): void {
    const { isEarly, nowMs, assert } = this.#context;
    const message = this.#messages.get(id);
    assert(
      message?.isDead === false && !this.#isPaused,
      `message ${id} is delivered, but is deleted, dead or paused`,
    );
    if (message === undefined) return;
    const { orderingKey, hidden, attempts, failedBy, newestWorker } = message;
    const [, first] =
      this.#inOrder().find(
        ([, each]) => each.orderingKey === orderingKey && (!each.isDead || each.keepsPlace),
      ) ?? [];
    assert(
      orderingKey === undefined || first === message,
      `message ${id} overtakes one with its ordering key`,
    );
    assert(hidden === undefined || !isEarly(hidden), `message ${id} is delivered while it must be hidden`);
    assert(
      attempt === attempts + 1 && attempt <= options.maxAttempts,
      `message ${id} has attempt ${attempt} after ${attempts}`,
    );
    const rankOf = (worker: number): number =>
      failedBy.includes(worker) ? 2 : Number(worker > newestWorker);
    assert(
      workers.every((worker) => rankOf(worker) >= rankOf(session)),
      `message ${id} returns to a worker that may have failed it, although another has not`,
    );
    if (attempts + message.crashes > 0 && rankOf(session) > 0) {
      message.newestWorker = Math.max(session, ...workers);
    }
    Object.assign(message, {
      session,
      attempts: attempt,
      term,
      hidden: { sinceMs: nowMs(), forMs: options.visibilityTimeoutMs },
    });
  }

  #cancelled({ message: selector, isDone }: CommandOf<"cancelMessage">, isAccepted: boolean): void {
    const id = selector.kind === "id" ? selector.id : (this.#deduplicated.get(selector.id) ?? 0);
    const message = this.#messages.get(id);
    const isValid = message !== undefined && (message.term === 0 || isDone === true);
    this.#context.assert(
      isAccepted === isValid,
      `a cancel of ${id} is wrongly ${isValid ? "refused" : "accepted"}`,
    );
    if (isValid && isDone) this.#acked.add(id);
    if (isValid && message.term > 0) message.isReplaced = true;
    else if (isValid) this.#messages.delete(id);
    // The id of a delivery in flight stays.
    if (selector.kind === "deduplicationId" && !this.#messages.has(id)) this.#acked.delete(id);
  }

  #changed(command: CommandOf<"extendMessage" | "settleMessage">, isAccepted: boolean): void {
    const { nowMs, assert } = this.#context;
    const message = this.#messages.get(command.id);
    const isValid = message?.term === command.term;
    assert(
      isAccepted === isValid,
      `${command.kind} of ${command.id} is wrongly ${isValid ? "refused" : "accepted"}`,
    );
    if (!isValid) return;
    if (command.kind === "extendMessage") {
      message.hidden = { sinceMs: nowMs(), forMs: command.visibilityTimeoutMs };
      return;
    }
    const { answer, delayMs } = command;
    const isDead = answer === "fail" || (answer === "nack" && message.attempts >= options.maxAttempts);
    this.#endDelivery(message, isDead);
    message.hidden = this.#delay(delayMs);
    if (answer === "nack") countFailure(message);
    if (answer === "release") message.attempts -= 1;
    if (answer === "ack" && this.#messages.delete(command.id)) this.#acked.add(command.id);
    if (message.isReplaced) this.#messages.delete(command.id);
  }

  /** A delay runs on wall clocks, which keep the error of any clock fault since the start of the run. */
  #delay(delayMs: number = 0): Timer | undefined {
    return delayMs === 0 ? undefined : { sinceMs: 0, forMs: this.#proposedMs + delayMs };
  }
}

function countFailure(message: Message): void {
  const { session = 0, failedBy } = message;
  message.failedBy = failedBy.includes(session) ? [session] : [...failedBy, session];
}

function ownId(random: DeterministicRandom): { readonly deduplicationId: string } {
  return { deduplicationId: String(random.below(6)) };
}

function queueOf(client: SimulatedClient): Queue<number> {
  return client.queue<number>(name, options);
}
