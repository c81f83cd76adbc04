/**
 * The conformance suite for the `Network` port. Cases are plain data, so any test runner can run them.
 *
 * The `run` method of a case rejects if the adapter violates the port's contract. Each case opens and closes its own
 * connections.
 */
import {
  type Channel,
  type CloseCause,
  type CloseCode,
  ConnectionRefusedError,
  type HandshakeResult,
  type Hello,
  invariant,
  isRecord,
  type Listener,
  type Network,
  QuorateError,
  type RefusalCode,
} from "@quorate/base";

export interface NetworkUnderTest {
  readonly network: Network;
  /** A valid listen address with port 0. */
  readonly listenAddress: string;
  /** An address without a listener. */
  readonly deadAddress: string;
  /** Advances time until the promise settles. Rejects on timeout. */
  until<T>(promise: Promise<T>): Promise<T>;
}

export interface NetworkCase {
  readonly name: string;
  run(subject: NetworkUnderTest): Promise<void>;
}

/** Records the events on one side of a connection. */
class Side {
  readonly channel: Channel;
  readonly frames: Uint8Array[] = [];
  ends: { cause: CloseCause; readonly code: CloseCode; reason: string }[] = [];
  readonly #watchers = new Set<() => void>();

  constructor(channel: Channel) {
    this.channel = channel;
  }

  open(): this {
    this.channel.open({
      frame: (bytes) => {
        invariant(this.ends.length === 0, "no frame arrives after the close event");
        this.frames.push(Uint8Array.from(bytes));
        this.#notify();
      },
      closed: (cause, reason, code) => {
        this.ends.push({ cause, reason, code });
        this.#notify();
      },
    });
    return this;
  }

  has(count: number): Promise<void> {
    return this.#when(() => this.frames.length >= count);
  }

  async ended(): Promise<{ cause: CloseCause; readonly code: CloseCode; reason: string }> {
    await this.#when(() => this.ends.length > 0);
    return this.ends[0] as { cause: CloseCause; readonly code: CloseCode; reason: string };
  }

  #when(holds: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const watcher = (): void => {
        if (!holds()) return;
        this.#watchers.delete(watcher);
        resolve();
      };
      this.#watchers.add(watcher);
      watcher();
    });
  }

  #notify(): void {
    for (const watcher of [...this.#watchers]) watcher();
  }
}

interface Connection {
  readonly listener: Listener;
  readonly dialled: Side;
  readonly accepted: Side;
  close(): Promise<void>;
}

const never = new AbortController().signal;
const dialOptions = { signal: never, timeoutMs: 5_000 };

async function connect(subject: NetworkUnderTest): Promise<Connection> {
  let taken: ((channel: Channel) => void) | undefined;
  const channel = new Promise<Channel>((resolve) => {
    taken = resolve;
  });
  const accept = (): HandshakeResult => ({ kind: "accept", hello: {}, opened: (opened) => taken?.(opened) });
  const listener = await subject.until(subject.network.listen(subject.listenAddress, accept));
  const { channel: near } = await subject.until(subject.network.dial(listener.address, {}, dialOptions));
  const accepted = new Side(await subject.until(channel));
  return {
    listener,
    dialled: new Side(near),
    accepted,
    async close() {
      near.close("UNUSED", "the case is over");
      await subject.until(listener.close());
    },
  };
}

async function within(subject: NetworkUnderTest, body: (c: Connection) => Promise<void>): Promise<void> {
  const connection = await connect(subject);
  try {
    await body(connection);
  } finally {
    await connection.close();
  }
}

async function failure(promise: Promise<unknown>): Promise<unknown> {
  try {
    await promise;
  } catch (error) {
    return error;
  }
  return undefined;
}

function bytes(...values: number[]): Uint8Array {
  return Uint8Array.from(values);
}

const handshakeCases: readonly NetworkCase[] = [
  {
    name: "exchanges hellos before any frame",
    async run(subject) {
      let received: Hello | undefined;
      const accept = (hello: Hello): HandshakeResult => {
        received = hello;
        return {
          kind: "accept",
          hello: { role: "answer", "with-dash": "a b" },
          opened: (c) => c.close("UNUSED", "done"),
        };
      };
      const listener = await subject.until(subject.network.listen(subject.listenAddress, accept));
      const hello = { role: "asks", empty: "", sign: 'a=b; "c"' };
      const answer = await subject.until(subject.network.dial(listener.address, hello, dialOptions));
      answer.channel.close("UNUSED", "done");
      await subject.until(listener.close());
      invariant(same(received, hello), "the listener sees the dialler's hello", { received });
      const expected = { role: "answer", "with-dash": "a b" };
      invariant(same(answer.hello, expected), "the dialler sees the listener's hello", {
        hello: answer.hello,
      });
    },
  },
  {
    name: "delivers the code and reason of a refusal",
    async run(subject) {
      const reason = "This node belongs to another cluster. Compare the cluster ids.";
      const accept = (): HandshakeResult => ({ kind: "refuse", code: "OTHER_CLUSTER", reason });
      const listener = await subject.until(subject.network.listen(subject.listenAddress, accept));
      const error = await subject.until(failure(subject.network.dial(listener.address, {}, dialOptions)));
      await subject.until(listener.close());
      invariant(error instanceof ConnectionRefusedError, "it rejects with the refusal", {
        error: String(error),
      });
      invariant(error.refusal.code === "OTHER_CLUSTER", "the code arrives", { refusal: error.refusal });
      invariant(error.refusal.reason === reason, "the reason arrives", { refusal: error.refusal });
    },
  },
  {
    name: "rejects a dial with UNAVAILABLE if there is no listener",
    async run(subject) {
      const error = await subject.until(failure(subject.network.dial(subject.deadAddress, {}, dialOptions)));
      invariant(error instanceof QuorateError, "it rejects with a QuorateError", { error: String(error) });
      invariant(error.code === "UNAVAILABLE", "the code is UNAVAILABLE", { code: error.code });
    },
  },
  {
    name: "rejects an aborted dial",
    async run(subject) {
      const abort = new AbortController();
      const dialling = subject.network.dial(
        subject.deadAddress,
        {},
        { ...dialOptions, signal: abort.signal },
      );
      abort.abort();
      const error = await subject.until(failure(dialling));
      invariant(error instanceof QuorateError, "it rejects with a QuorateError", { error: String(error) });
    },
  },
  {
    name: "rejects a second listener on the same address",
    async run(subject) {
      const accept = (): HandshakeResult => ({ kind: "refuse", code: "NO" as RefusalCode, reason: "No." });
      const listener = await subject.until(subject.network.listen(subject.listenAddress, accept));
      const error = await subject.until(failure(subject.network.listen(listener.address, accept)));
      await subject.until(listener.close());
      invariant(error instanceof QuorateError, "it rejects with a QuorateError", { error: String(error) });
      invariant(error.code === "IN_USE", "the code is IN_USE", { code: error.code });
    },
  },
  {
    name: "frees the address of a closed listener",
    async run(subject) {
      const accept = (): HandshakeResult => ({ kind: "refuse", code: "NO" as RefusalCode, reason: "No." });
      const first = await subject.until(subject.network.listen(subject.listenAddress, accept));
      await subject.until(first.close());
      const second = await subject.until(subject.network.listen(first.address, accept));
      invariant(second.address === first.address, "it is the same address", { address: second.address });
      await subject.until(second.close());
    },
  },
];

const frameCases: readonly NetworkCase[] = [
  {
    name: "delivers frames of any size intact, once and in order, in both directions",
    run: (subject) =>
      within(subject, async ({ dialled, accepted }) => {
        const sizes = [0, 1, 125, 126, 65_535, 65_536, 1_000_000];
        const frames = sizes.map((size) => new Uint8Array(size).fill(size % 251));
        dialled.open();
        accepted.open();
        for (const frame of frames) dialled.channel.send(frame);
        for (const frame of frames) accepted.channel.send(frame);
        await subject.until(Promise.all([dialled.has(sizes.length), accepted.has(sizes.length)]));
        for (const side of [dialled, accepted]) {
          invariant(same(side.frames.map(summary), frames.map(summary)), "the same frames arrive");
        }
      }),
  },
  {
    name: "buffers frames until the channel is opened",
    run: (subject) =>
      within(subject, async ({ dialled, accepted }) => {
        dialled.open();
        for (let i = 0; i < 100; i += 1) dialled.channel.send(bytes(i));
        accepted.channel.send(bytes(7));
        await subject.until(dialled.has(1));
        invariant(accepted.frames.length === 0, "a channel that is not open delivers nothing");
        accepted.open();
        await subject.until(accepted.has(100));
        invariant(
          accepted.frames.every((frame, i) => frame[0] === i),
          "all frames arrive in order",
        );
      }),
  },
  {
    name: "does not modify sent frames",
    run: (subject) =>
      within(subject, async ({ dialled, accepted }) => {
        const frames = Array.from({ length: 50 }, (_, i) => new Uint8Array(1_000).fill(i));
        dialled.open();
        accepted.open();
        for (const frame of frames) dialled.channel.send(frame);
        await subject.until(accepted.has(50));
        invariant(
          frames.every((frame, i) => frame.every((byte) => byte === i)),
          "the sender's buffers are unchanged",
        );
        invariant(
          accepted.frames.every((frame, i) => frame.every((byte) => byte === i)),
          "the frames arrive unchanged",
        );
      }),
  },
];

const endCases: readonly NetworkCase[] = [
  {
    name: "delivers pending frames before the close event, and reports which side closed",
    run: (subject) =>
      within(subject, async ({ dialled, accepted }) => {
        dialled.open();
        accepted.open();
        dialled.channel.send(bytes(1));
        dialled.channel.close("UNUSED", "that was all");
        const far = await subject.until(accepted.ended());
        const near = await subject.until(dialled.ended());
        invariant(accepted.frames.length === 1, "the frame arrives");
        invariant(far.cause === "remote" && far.reason === "that was all", "the other side closed", { far });
        invariant(near.cause === "local", "the local side closed", { near });
      }),
  },
  {
    name: "reports a close code to both sides, even one of a newer release",
    run: (subject) =>
      within(subject, async ({ dialled, accepted }) => {
        const code = "NEW_IN_2" as CloseCode;
        const sides = [dialled.open(), accepted.open()];
        dialled.channel.close(code, "BROKEN: is only text");
        for (const side of sides) {
          const end = await subject.until(side.ended());
          invariant(end.code === code, "the code is unchanged", { end });
        }
      }),
  },
  {
    name: "closes a channel once, and ignores later sends and closes",
    run: (subject) =>
      within(subject, async ({ dialled, accepted }) => {
        dialled.open();
        accepted.open();
        dialled.channel.close("UNUSED", "once");
        dialled.channel.close("UNUSED", "twice");
        dialled.channel.send(bytes(1));
        await subject.until(Promise.all([dialled.ended(), accepted.ended()]));
        for (const side of [dialled, accepted]) {
          side.channel.send(bytes(2));
          side.channel.close("UNUSED", "again");
        }
        invariant(accepted.frames.length === 0, "nothing that was sent after the close arrives");
        invariant(dialled.ends.length === 1 && accepted.ends.length === 1, "each side ends once");
      }),
  },
  {
    name: "delivers no frame after a local close",
    run: (subject) =>
      within(subject, async ({ dialled, accepted }) => {
        dialled.open();
        accepted.open();
        for (let i = 0; i < 10; i += 1) accepted.channel.send(bytes(i));
        dialled.channel.close("UNUSED", "no more");
        const seen = dialled.frames.length;
        await subject.until(Promise.all([dialled.ended(), accepted.ended()]));
        invariant(dialled.frames.length === seen, "frames that arrive after a local close are dropped");
      }),
  },
  {
    name: "notifies the remote side when an unopened channel is closed",
    run: (subject) =>
      within(subject, async ({ dialled, accepted }) => {
        dialled.open();
        accepted.channel.close("UNUSED", "not wanted");
        const end = await subject.until(dialled.ended());
        invariant(end.cause === "remote", "the other side closed", { end });
      }),
  },
  {
    name: "closes the accepted channels when their listener is closed",
    run: (subject) =>
      within(subject, async ({ listener, dialled, accepted }) => {
        dialled.open();
        accepted.open();
        await subject.until(listener.close());
        const [near, far] = await subject.until(Promise.all([dialled.ended(), accepted.ended()]));
        invariant(near.cause === "remote" && far.cause === "local", "the accepting side closed", {
          near,
          far,
        });
        const error = await subject.until(failure(subject.network.dial(listener.address, {}, dialOptions)));
        invariant(error instanceof QuorateError, "dialling a closed listener fails", {
          error: String(error),
        });
      }),
  },
];

function summary(frame: Uint8Array): readonly number[] {
  return [frame.length, frame[0] ?? -1, frame.at(-1) ?? -1];
}

function same(left: unknown, right: unknown): boolean {
  const ordered = (_: string, value: unknown): unknown =>
    isRecord(value) ? Object.fromEntries(Object.entries(value).sort()) : value;
  return JSON.stringify(left, ordered) === JSON.stringify(right, ordered);
}

export const networkConformance: readonly NetworkCase[] = [...handshakeCases, ...frameCases, ...endCases];
