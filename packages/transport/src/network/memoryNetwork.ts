/**
 * An in-process network without sockets, for unit tests and examples. It injects no faults; the simulator has
 * its own network for that. Frames are delivered in a later turn, without being copied.
 */
import {
  type Accept,
  type Channel,
  type ChannelHandlers,
  type CloseCause,
  type CloseCode,
  ConnectionRefusedError,
  type DialOptions,
  type Listener,
  type Network,
  QuorateError,
  timers,
} from "@quorate/base";
import { formatAddress, parseAddress } from "./address.ts";
import { checkHello } from "./helloFields.ts";

export interface MemoryNetworkOptions {
  /**
   * Runs `fn` in a later turn of the event loop. Functions must run in the order in which they were deferred. Default:
   * `setImmediate`.
   */
  readonly defer?: (fn: () => void) => void;
}

type Listening = {
  readonly accept: Accept;
  readonly channels: Set<MemoryChannel>;
};

const firstFreePort = 49_152;

/** Creates an isolated in-process network. Nodes that share it can listen on any address and reach each other. */
export function memoryNetwork(options: MemoryNetworkOptions = {}): Network {
  const defer = options.defer ?? ((fn) => void timers.setImmediate(fn));
  const listening = new Map<string, Listening>();
  let nextPort = firstFreePort;

  return {
    async dial(address, hello, dialOptions) {
      checkHello(hello);
      await turn(defer, dialOptions);
      const listener = listening.get(formatAddress(parseAddress(address)));
      if (listener === undefined) {
        throw new QuorateError("UNAVAILABLE", `No listener at ${address}.`, { retryable: true });
      }
      const answer = listener.accept(hello, { kind: "peer" });
      if (answer.kind === "refuse") throw new ConnectionRefusedError(address, answer);
      checkHello(answer.hello);
      const [near, far] = pair(defer);
      listener.channels.add(far);
      far.onEnd = () => listener.channels.delete(far);
      answer.opened(far);
      return { channel: near, hello: answer.hello };
    },

    async listen(address, accept): Promise<Listener> {
      const parsed = parseAddress(address);
      const port = parsed.port === 0 ? nextPort++ : parsed.port;
      const real = formatAddress({ ...parsed, port });
      if (listening.has(real)) {
        throw new QuorateError("IN_USE", `Cannot listen at ${real}: it is in use on this network.`);
      }
      const channels = new Set<MemoryChannel>();
      listening.set(real, { accept, channels });
      return {
        address: real,
        async close() {
          if (listening.get(real)?.channels === channels) listening.delete(real);
          for (const channel of [...channels]) channel.close("CLOSING", "the listener was closed");
        },
      };
    },
  };
}

/** Waits one turn, because a real dial never completes synchronously. */
function turn(defer: (fn: () => void) => void, { signal }: DialOptions): Promise<void> {
  return new Promise((resolve, reject) => {
    defer(() => {
      if (signal.aborted) reject(new QuorateError("ABORTED", "The connection attempt was aborted."));
      else resolve();
    });
  });
}

function pair(defer: (fn: () => void) => void): [MemoryChannel, MemoryChannel] {
  const near = new MemoryChannel(defer);
  const far = new MemoryChannel(defer);
  near.other = far;
  far.other = near;
  return [near, far];
}

type Arrival =
  | { readonly kind: "frame"; readonly frame: Uint8Array }
  | { readonly kind: "end"; readonly cause: CloseCause; readonly code: CloseCode; readonly reason: string };

class MemoryChannel implements Channel {
  other: MemoryChannel | undefined;
  /** Lets the listener stop tracking this channel. */
  onEnd: () => void = () => {};
  /** Bytes sent but not yet delivered. */
  bufferedBytes = 0;
  readonly #defer: (fn: () => void) => void;
  #handlers: ChannelHandlers | undefined;
  #arrivals: Arrival[] = [];
  #scheduled = false;
  /** True once the close event is queued. No more frames are sent or accepted. */
  #ending = false;

  constructor(defer: (fn: () => void) => void) {
    this.#defer = defer;
  }

  open(handlers: ChannelHandlers): void {
    this.#handlers = handlers;
    this.#schedule();
  }

  send(frame: Uint8Array): void {
    if (this.#ending) return;
    this.bufferedBytes += frame.length;
    this.other?.take({ kind: "frame", frame });
  }

  close(code: CloseCode, reason: string): void {
    if (this.#ending) return;
    this.#arrivals = []; // A local close discards unread frames.
    this.take({ kind: "end", cause: "local", code, reason });
    this.other?.take({ kind: "end", cause: "remote", code, reason });
  }

  take(arrival: Arrival): void {
    if (this.#ending) return;
    if (arrival.kind === "end") {
      this.#ending = true;
      this.onEnd();
    }
    this.#arrivals.push(arrival);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#scheduled || this.#handlers === undefined || this.#arrivals.length === 0) return;
    this.#scheduled = true;
    this.#defer(() => this.#deliver());
  }

  #deliver(): void {
    this.#scheduled = false;
    for (let next = this.#arrivals.shift(); next !== undefined; next = this.#arrivals.shift()) {
      if (next.kind === "end") {
        this.bufferedBytes = 0;
        this.#handlers?.closed(next.cause, next.reason, next.code);
      } else {
        if (this.other !== undefined) this.other.bufferedBytes -= next.frame.length;
        this.#handlers?.frame(next.frame);
      }
    }
  }
}
