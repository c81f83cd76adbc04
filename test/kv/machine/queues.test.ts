/** Compares the queue's indexes with a model that scans one list of messages. */

import { comparableDigest, hashState, peekMessages, selectMessage, viewOf } from "@quorate/kv/machine";
import {
  type Command,
  type CommandResult,
  crashDelayMs,
  encodeProposal,
  type MessageState,
  maxFailedWorkers,
  messageStates,
  noRetentionMs,
} from "@quorate/protocol";
import { createRandom } from "@quorate/sim-cluster/random";
import { expect, it } from "vitest";
import { itWithSeeds } from "../../harness/seeds.ts";
import { anonymous, createLog, restoredCopy } from "./harness/log.ts";

const name = "q";
const ownIds = ["x", "y", "z"];
const maxAttempts = 3;
const maxCrashes = 5;
const crashDelaysMs = [0, 2_000, 4_000];
const visibilityTimeoutMs = 1_000;
const retentionMs = 20_000;
const send = {
  kind: "sendMessage",
  name,
  value: Uint8Array.of(1),
  format: "bytes",
  maxMessages: 12,
} as const;
const receive = {
  kind: "receiveMessages",
  name,
  visibilityTimeoutMs,
  maxAttempts,
  maxCrashes,
  crashDelaysMs,
  retentionMs,
  holder: "",
} as const;

/** A store whose wall clock and key clock the test advances. */
class Fixture {
  readonly log = createLog();
  readonly sessions = [this.log.openSession(), this.log.openSession(), this.log.openSession()];
  wallMs = 1e6;
  clockMs = 0;
  #sequence = 0;

  run(command: Command, session?: number): CommandResult {
    const sequence = ++this.#sequence;
    const origin = session
      ? ({ kind: "session", session, sequence, ackedBelow: sequence } as const)
      : anonymous;
    return this.log.append(encodeProposal({ origin, command, timeMs: this.wallMs }));
  }

  /** Starts the pending timers, and then lets time pass. */
  pass(clockMs: number, wallMs = clockMs): void {
    for (const share of [0, 1]) {
      this.clockMs += share * clockMs;
      this.wallMs += share * wallMs;
      const { revision } = this.log.state;
      this.run({ kind: "advanceKeyClock", leaderTerm: 1, clockMs: this.clockMs, revision });
    }
  }

  get counts() {
    const messages = this.log.state.queues.byName.get(name)?.messages;
    return Object.fromEntries(messageStates.map((state) => [state, messages?.[state].size]));
  }
}

interface Item {
  readonly id: number;
  readonly key: string | undefined;
  readonly ownId: string | undefined;
  /** See `Model.stateOf`. */
  state: Exclude<MessageState, "heldBack">;
  /** The message ends with its delivery. If `isDone`, it still has its deduplication id. */
  isReplaced?: boolean;
  isDone?: boolean;
  keepsPlace?: boolean;
  /** What the sender and the latest receiver have chosen, or 0. */
  retentionsMs: [number, number];
  /** The places in the queue and among the messages of the key. */
  place: number;
  keyPlace: number;
  attempts: number;
  crashes: number;
  crashesInRow: number;
  isInnocent?: boolean;
  /** When the state ends. */
  dueMs: number;
  term: number;
  session: number;
  failedBy?: number[];
  /** The newest worker at the latest retry that no earlier worker was left for. */
  newest?: number;
}

/** Earlier workers come first, then later ones, and then those that have failed the message. */
function rankOf({ failedBy = [], newest = -1 }: Item, worker: number): number {
  return failedBy.includes(worker) ? 2 : Number(worker > newest);
}

function countFailure(item: Item): void {
  const { session, failedBy = [] } = item;
  item.failedBy = failedBy.includes(session) ? [session] : [...failedBy, session];
}

class Model {
  items: Item[] = [];
  isPaused = false;
  version = 1;
  nowMs = 0;
  /** Stands in for the revision. */
  step = 0;
  /** The acknowledged messages whose deduplication ids are remembered. */
  readonly acked = new Map<string | undefined, number>();

  ownerOf(ownId: string | undefined): Item | undefined {
    return this.items.find(
      (item) => ownId !== undefined && item.ownId === ownId && (item.isDone || !item.isReplaced),
    );
  }

  stateOf(item: Item): MessageState {
    const isBefore = (other: Item) =>
      (other.state !== "dead" || other.keepsPlace) &&
      other.key === item.key &&
      (other.keyPlace - item.keyPlace || other.id - item.id) < 0;
    return item.state === "ready" && item.key !== undefined && this.items.some(isBefore)
      ? "heldBack"
      : item.state;
  }

  first(session: number, workers: number[]): Item | undefined {
    const live = this.items.filter(({ state }) => state !== "dead");
    const last = ({ crashes }: Item) => Number(crashes === maxCrashes - 1);
    const hasLast = live.some((item) => item.state === "inFlight" && last(item));
    const ready = live.filter((item) => this.stateOf(item) === "ready" && !(hasLast && last(item)));
    const isForOthers = (item: Item) =>
      item.failedBy !== undefined && workers.some((worker) => rankOf(item, worker) < rankOf(item, session));
    ready.sort((a, b) => a.place - b.place || last(a) - last(b) || a.id - b.id);
    return ready.find((item) => !isForOthers(item) && (!last(item) || item === ready.find(last)));
  }

  move(item: Item, state: Item["state"], forMs = Infinity): void {
    const keptMs = state === "dead" ? Math.max(...item.retentionsMs) || Infinity : forMs;
    Object.assign(item, {
      state,
      dueMs: this.nowMs + keptMs,
      keepsPlace: item.keepsPlace || (state === "dead" && this.version > 1),
    });
    if (item.isReplaced && state !== "inFlight") this.end(item, item.isDone);
  }

  end(item: Item, isDone = false): void {
    if (isDone && item === this.ownerOf(item.ownId)) this.acked.set(item.ownId, item.id);
    this.items = this.items.filter((other) => other !== item);
  }

  retry(item: Item, delayMs: number): void {
    item.place = this.step;
    this.move(item, delayMs > 0 ? "delayed" : "ready", delayMs || Infinity);
  }

  receive(max: number, term: number, session: number, workers: number[]): Item[] {
    const taken: Item[] = [];
    for (
      let item = this.first(session, workers);
      item !== undefined && taken.length < max && !this.isPaused;
      item = this.first(session, workers)
    ) {
      if (item.attempts + item.crashes > 0 && rankOf(item, session) > 0) {
        item.newest = Math.max(session, ...workers);
      }
      Object.assign(item, { term, session, attempts: item.attempts + 1, isInnocent: false });
      this.move(item, "inFlight", visibilityTimeoutMs);
      taken.push(item);
    }
    return taken;
  }

  settle(item: Item, answer: string, delayMs: number): void {
    if (answer === "ack") this.end(item, true);
    else if (answer === "release") {
      item.attempts -= 1;
      if (delayMs > 0) this.retry(item, delayMs);
      else this.move(item, "ready");
    } else if (answer === "fail" || item.attempts >= maxAttempts) this.move(item, "dead");
    else {
      countFailure(item);
      this.retry(item, delayMs);
    }
  }

  pass(ms: number): void {
    this.nowMs += ms;
    this.items = this.items.filter(({ state, dueMs }) => state !== "dead" || dueMs >= this.nowMs);
    for (const item of this.items.filter(({ dueMs }) => dueMs < this.nowMs)) {
      if (item.state === "inFlight") {
        countFailure(item);
        item.attempts -= 1;
      }
      if (item.state === "delayed") this.retry(item, 0);
      else if (++item.crashes === maxCrashes) this.move(item, "dead");
      else {
        item.crashesInRow = item.isInnocent ? 0 : item.crashesInRow + 1;
        const limitMs = [0, ...crashDelaysMs][item.crashesInRow] ?? 4_000;
        this.retry(item, crashDelayMs(String(item.id), item.crashesInRow, limitMs));
      }
    }
  }
}

type Step = (fixture: Fixture, model: Model, random: ReturnType<typeof createRandom>) => void;

const sendStep: Step = (fixture, model, random) => {
  const key = random.pick([undefined, undefined, "a", "b"]);
  const delayMs = random.pick([undefined, undefined, 500]);
  const ownId = random.pick([undefined, undefined, ...ownIds]);
  const replace = random.happens(0.5);
  const deduplication = ownId === undefined ? undefined : { id: ownId, windowMs: 1e9 };
  const keptMs = model.version > 1 ? random.pick([undefined, undefined, 5_000, 30_000]) : undefined;
  const result = fixture.run({
    ...send,
    retentionMs: keptMs,
    orderingKey: key,
    delayMs,
    deduplication,
    ...(replace && { replace }),
  });
  const earlier = model.ownerOf(ownId);
  const replaces = replace || (earlier?.state === "dead" && model.version > 1);
  const original = replaces ? undefined : (earlier?.id ?? model.acked.get(ownId));
  if (original !== undefined) return expect(result).toMatchObject({ id: original, duplicate: true });
  const hasRoom = earlier !== undefined || model.items.length < send.maxMessages;
  expect(result).toMatchObject(hasRoom ? { kind: "messageSent", duplicate: false } : { kind: "queueFull" });
  if (result.kind !== "messageSent") return;
  model.acked.delete(ownId);
  if (earlier?.state === "inFlight") Object.assign(earlier, { isReplaced: true, isDone: false });
  else model.items = model.items.filter((item) => item !== earlier);
  const hasFailed = earlier?.keepsPlace || (earlier?.state !== "dead" && earlier?.failedBy !== undefined);
  const isCorrection =
    model.version > 1 &&
    hasFailed &&
    earlier.state !== "inFlight" &&
    earlier.key !== undefined &&
    (key ?? earlier.key) === earlier.key;
  const places = {
    place: model.step,
    keyPlace: model.step,
    ...(isCorrection && { key: earlier.key, keyPlace: earlier.keyPlace, keepsPlace: true }),
  };
  const item = { id: result.id, key, ownId, ...places, attempts: 0, crashes: 0, crashesInRow: 0 } as Item;
  item.retentionsMs = [keptMs ?? 0, 0];
  model.move(item, delayMs ? "delayed" : "ready", delayMs);
  model.items.push(item);
};

const receiveStep: Step = (fixture, model, random) => {
  const session = random.pick(fixture.sessions);
  const max = random.pick([1, 4]);
  const term = fixture.log.state.revision + 1;
  const workers = fixture.sessions.filter(() => random.happens(0.7));
  const keptMs = random.pick([retentionMs, 0]);
  const items = model.receive(max, term, session, workers);
  for (const item of items) item.retentionsMs[1] = keptMs;
  const messages = items.map(({ id, attempts, crashesInRow: inRow }) => ({
    id,
    attempt: attempts,
    ...(inRow > 0 && { crash: { inRow } }),
  }));
  expect(
    fixture.run({ ...receive, max, workers, retentionMs: keptMs || noRetentionMs }, session),
  ).toMatchObject({
    messages,
    term: messages[0] ? term : 0,
  });
};

const answerStep: Step = (fixture, model, random) => {
  const item = model.items[random.below(model.items.length + 1)];
  if (!item?.term) return;
  const delivery = { name, id: item.id, term: item.term - random.pick([0, 0, 0, 1]) };
  const answer = random.pick(["ack", "nack", "fail", "release"] as const);
  const delayMs = random.pick([0, 500]);
  const isCurrent = item.state === "inFlight" && delivery.term === item.term;
  const unseen = random.happens(0.5) && ({ isUnseen: true } as const);
  const result = fixture.run({ kind: "settleMessage", ...delivery, answer, delayMs, reason: "r", ...unseen });
  if (isCurrent && !unseen) item.crashesInRow = 0;
  expect("outcome" in result && result.outcome !== "missed").toBe(isCurrent);
  if (isCurrent) model.settle(item, answer, delayMs);
};

const innocentStep: Step = (fixture, model, random) => {
  const item = model.items[random.below(model.items.length + 1)];
  if (item?.state !== "inFlight") return;
  const extension = { serial: model.step, visibilityTimeoutMs, isInnocent: true } as const;
  fixture.run({ kind: "extendMessage", name, id: item.id, term: item.term, ...extension });
  item.isInnocent = true;
  model.move(item, "inFlight", visibilityTimeoutMs);
};

const lateSuccessStep: Step = (fixture, model, random) => {
  const item = model.items[random.below(2 * model.items.length + 1)];
  if (!item?.term || model.version === 1) return;
  fixture.run({ kind: "cancelMessage", name, message: { kind: "id", id: item.id }, isDone: true });
  if (item.state !== "inFlight") model.end(item, true);
  else Object.assign(item, { isDone: item.isDone || !item.isReplaced, isReplaced: true });
};

const timeStep: Step = (fixture, model, random) => {
  const ms = random.pick([300, 1_200, 1_200, 10_200]);
  fixture.pass(ms);
  model.pass(ms);
};

const operatorStep: Step = (fixture, model, random) => {
  const choice = random.below(7);
  const state = random.pick(messageStates);
  const all = { name, from: 0, to: 0 };
  const id = model.items[random.below(model.items.length + 1)]?.id ?? 1;
  if (choice === 0) {
    fixture.run({ kind: "purgeMessages", ...all, state });
    model.items = model.items.filter((item) => model.stateOf(item) !== state);
  } else if (choice === 1) {
    fixture.run({ kind: "cancelMessage", name, message: { kind: "id", id } });
    model.items = model.items.filter((item) => item.id !== id || item.state === "inFlight");
  } else if (choice === 2) {
    fixture.run({ kind: "redriveMessages", ...all });
    for (const item of model.items.filter((each) => each.state === "dead")) {
      Object.assign(item, {
        place: model.step,
        keyPlace: item.keepsPlace ? item.keyPlace : model.step,
        attempts: 0,
        crashes: 0,
        crashesInRow: 0,
        failedBy: undefined,
        newest: undefined,
      });
      model.move(item, "ready");
    }
  } else if (choice === 3) {
    const ownId = random.pick(ownIds);
    const owner = model.ownerOf(ownId);
    fixture.run({ kind: "cancelMessage", name, message: { kind: "deduplicationId", id: ownId } });
    model.items = model.items.filter((item) => item !== owner || item.state === "inFlight");
    model.acked.delete(ownId);
  } else {
    model.isPaused = random.happens(0.15);
    fixture.run({ kind: "pauseQueue", name, isPaused: model.isPaused });
  }
};

/** No lease is held, so the model must not change. */
const staleStep: Step = (fixture, model, random) => {
  const all = { name, from: 0, to: 0 };
  const command = random.pick<Command>([
    send,
    { kind: "cancelMessage", name, message: { kind: "id", id: model.items[0]?.id ?? 1 } },
    { kind: "pauseQueue", name, isPaused: !model.isPaused },
    { kind: "redriveMessages", ...all },
    { kind: "purgeMessages", ...all, state: random.pick(messageStates) },
  ]);
  const fence = { name: "lock", term: 1 };
  expect(fixture.run({ ...command, fence } as Command)).toEqual({ kind: "staleFence", term: 0 });
};

const steps = [
  staleStep,
  sendStep,
  sendStep,
  receiveStep,
  receiveStep,
  receiveStep,
  answerStep,
  answerStep,
  innocentStep,
  lateSuccessStep,
  timeStep,
  operatorStep,
];

itWithSeeds(
  "behaves like the model, also after an upgrade and a restore",
  { count: 4, sizes: [1_500] },
  (seed, length) => {
    const fixture = new Fixture();
    const model = new Model();
    const random = createRandom(seed, "queues");
    const { state } = fixture.log;
    for (; model.step < length; model.step += 1) {
      const view = model.step % 7 === 0 ? viewOf(state) : undefined;
      const hash = view && hashState(view);
      if (model.step === Math.floor(length / 3)) {
        model.version = 2;
        fixture.run({ kind: "raiseVersion", leaderTerm: 1, version: 2, release: "0.2.0" });
      }
      random.pick(steps)(fixture, model, random);
      const stored = messageStates.map(
        (each) => peekMessages(state, { name, state: each, from: 0, limit: 99 }).messages,
      );
      const expected = messageStates.map((each) =>
        model.items.filter((item) => model.stateOf(item) === each),
      );
      const text = (lists: (readonly { id: number; attempts: number }[])[]) =>
        JSON.stringify(lists, ["id", "attempts", "crashes"]);
      expect(text(stored), `step ${model.step}`).toBe(text(expected));
      for (const id of ownIds) {
        expect(selectMessage(state, name, { kind: "deduplicationId", id })?.id).toBe(model.ownerOf(id)?.id);
      }
      expect(state.bytes === 0).toBe(model.items.length + model.acked.size === 0 && !model.isPaused);
      expect(Math.max(...model.items.map(({ attempts }) => attempts))).toBeLessThanOrEqual(maxAttempts);
      if (view === undefined) continue;
      const copy = restoredCopy(state);
      expect([hashState(view), hashState(copy)]).toEqual([hash, hashState(state)]);
      expect(comparableDigest(copy)).toEqual(comparableDigest(state));
      if (random.happens(0.3)) Object.assign(state, copy);
    }
  },
);

it("ends a delay although the wall clock is set back, and no delivery because it jumps forward", () => {
  const fixture = new Fixture();
  fixture.run({ ...send, delayMs: 500 });
  fixture.run({ ...send, atMs: fixture.wallMs + 500 });
  fixture.pass(600, -100_000);
  expect(fixture.counts).toMatchObject({ ready: 1, delayed: 1 });
  fixture.run({ ...receive, max: 1 }, fixture.sessions[0]);
  fixture.pass(1, 1e12);
  expect(fixture.counts).toMatchObject({ ready: 1, inFlight: 1 });
});

it("ignores an extension that arrives after a later one", () => {
  const fixture = new Fixture();
  fixture.run(send);
  fixture.run({ ...receive, max: 1 }, fixture.sessions[0]);
  for (const serial of [2, 1]) {
    fixture.run({ kind: "extendMessage", name, id: 1, term: 2, serial, visibilityTimeoutMs: 2_000 * serial });
  }
  fixture.pass(3_000);
  expect(fixture.counts.inFlight).toBe(1);
});

it("bounds the work of an entry and the size of a response", () => {
  const fixture = new Fixture();
  const many = { ...send, maxMessages: 9_999 };
  for (let count = 0; count < 3; count += 1) fixture.run({ ...many, value: new Uint8Array(100_000) });
  expect(fixture.run({ ...receive, max: 9 }, fixture.sessions[0])).toMatchObject({
    messages: { length: 2 },
    more: true,
  });
  for (let count = 0; count < 1_100; count += 1) fixture.run({ ...many, atMs: fixture.wallMs + 5 });
  fixture.pass(10);
  expect(fixture.counts.delayed).toBe(76);
  expect(fixture.run({ kind: "purgeMessages", name, state: "ready", from: 0, to: 0 })).toMatchObject({
    count: 1_024,
  });
});

it("does not purge the messages that an earlier batch of the purge has made ready", () => {
  const fixture = new Fixture();
  for (let count = 0; count < 2_200; count += 1) {
    fixture.run({ ...send, maxMessages: 9_999, orderingKey: String(count % 1_100) });
  }
  const purge = { kind: "purgeMessages", name, state: "ready" } as const;
  const first = fixture.run({ ...purge, from: 0, to: 0 });
  if (first.kind !== "messagesChanged") throw new Error(`The purge returned ${first.kind}.`);
  expect(fixture.run({ ...purge, from: first.next, to: first.to })).toMatchObject({ count: 76, next: 0 });
  expect(fixture.counts).toMatchObject({ ready: 1_100, heldBack: 0 });
});

it("replaces a message in a full store only if the new one is not larger", () => {
  const fixture = new Fixture();
  const replace = { ...send, deduplication: { id: "x", windowMs: 1 }, replace: true } as const;
  fixture.run(replace);
  const { state } = fixture.log;
  state.limits = { ...state.limits, quotaBytes: state.bytes };
  expect(fixture.run(replace)).toMatchObject({ id: 2, duplicate: false });
  expect(fixture.run({ ...replace, value: Uint8Array.of(1, 2) }).kind).toBe("quotaExceeded");
  expect(selectMessage(state, name, { kind: "deduplicationId", id: "x" })?.id).toBe(2);
});

/** Receives and fails up to `max` messages, while there is another worker. Returns their ids. */
function failNext(fixture: Fixture, session: number | undefined, max = 1): number[] {
  const result = fixture.run({ ...receive, max, maxAttempts: 99, workers: [999] }, session);
  if (result.kind !== "messagesReceived") throw new Error(`The receive returned ${result.kind}.`);
  const nack = { kind: "settleMessage", name, term: result.term, answer: "nack", delayMs: 0 } as const;
  for (const { id } of result.messages) fixture.run({ ...nack, id, reason: "" });
  return result.messages.map(({ id }) => id);
}

it("finds a retry behind many that the receiver has failed, and needs no quota for failures", () => {
  const fixture = new Fixture();
  const [one, other] = fixture.sessions;
  for (let count = 0; count < 101; count += 1) fixture.run({ ...send, maxMessages: 999 });
  const { bytes } = fixture.log.state;
  failNext(fixture, one, 100);
  expect([failNext(fixture, other), failNext(fixture, one, 100)]).toEqual([[101], [101]]);
  expect(fixture.log.state.bytes).toBe(bytes);
});

it("remembers a limited number of the sessions that have failed a message", () => {
  const fixture = new Fixture();
  fixture.run(send);
  const sessions = Array.from({ length: maxFailedWorkers + 1 }, () => fixture.log.openSession());
  for (const session of sessions) failNext(fixture, session);
  Object.assign(fixture.log.state, restoredCopy(fixture.log.state));
  expect([failNext(fixture, sessions[1]), failNext(fixture, sessions[0])]).toEqual([[], [1]]);
});

it("gives the corruption check another digest if one property of a message or a queue differs", () => {
  const settle = { kind: "settleMessage", name, id: 1, term: 2, delayMs: 0 } as const;
  const usual = { body: 1, orderingKey: "a", answer: "nack", reason: "a", isPaused: false } as const;
  const changes = [
    {},
    { body: 2 },
    { orderingKey: "b" },
    { answer: "fail" },
    { reason: "b" },
    { isPaused: true },
  ] as const;
  const digests = changes.map((change) => {
    const { body, orderingKey, answer, reason, isPaused } = { ...usual, ...change };
    const fixture = new Fixture();
    fixture.run({ ...send, value: Uint8Array.of(body), orderingKey });
    fixture.run({ ...receive, max: 1 }, fixture.sessions[0]);
    fixture.run({ ...settle, answer, reason });
    fixture.run({ kind: "pauseQueue", name, isPaused });
    return comparableDigest(fixture.log.state).join();
  });
  expect(new Set(digests).size).toBe(changes.length);
});
