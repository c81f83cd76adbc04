/**
 * Acts as a relay between clients and the members that they cannot reach directly.
 *
 * For each client connection, the relay opens one connection to the member. If either connection closes, the relay
 * closes the other. The relay forwards frames in order and at most once, without parsing them. To the client and the
 * member, the relay therefore behaves like a slower network.
 */
import {
  type Channel,
  type Clock,
  type CloseCode,
  errorText,
  type Hello,
  type Network,
  type Scheduler,
} from "@quorate/base";
import { type Account, largestHolder } from "../access/accounts.ts";
import type { ServerLimits } from "../limits.ts";

export interface RelayPorts {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** One of the two connections of a relay. */
interface End {
  readonly channel: Channel;
  /** Bytes of an incomplete incoming frame. */
  partialBytes: number;
}

interface Relay {
  readonly account: Account;
  readonly ends: End[];
  readonly dial: AbortController;
  /** The bytes that the two ends together had buffered when they were last measured. */
  bytes: number;
}

const dialTimeoutMs = 1_000;
/** Reading from one end pauses while the other end has more than this many unsent bytes. */
const highWaterBytes = 262_144;
/** How often a paused relay checks the unsent bytes. The relay must poll, because channels have no drain event. */
const drainPollMs = 10;

export class Relays {
  readonly #ports: RelayPorts;
  readonly #limits: Pick<ServerLimits, "maxRelayedBytes">;
  readonly #relays: Set<Relay> = new Set();

  constructor(ports: RelayPorts, limits: Pick<ServerLimits, "maxRelayedBytes">) {
    this.#ports = ports;
    this.#limits = limits;
  }

  /** Connects `channel` to the member at `endpoint`. If that fails, closes `channel`. Never rejects. */
  async open(
    channel: Channel,
    network: Network,
    endpoint: string,
    hello: Hello,
    account: Account,
  ): Promise<void> {
    const client: End = { channel, partialBytes: 0 };
    const relay: Relay = { account, ends: [client], dial: new AbortController(), bytes: 0 };
    const { signal } = relay.dial;
    this.#relays.add(relay);
    // A relayed connection has two sockets. Each counts until it has closed.
    account.add("connections", 2);
    try {
      const dialed = await network.dial(endpoint, hello, { signal, timeoutMs: dialTimeoutMs });
      if (signal.aborted) dialed.channel.close("CLOSING", "the relay closed");
      signal.throwIfAborted();
      const member: End = { channel: dialed.channel, partialBytes: 0 };
      relay.ends.push(member);
      this.#pipe(relay, client, member);
      this.#pipe(relay, member, client);
    } catch (error) {
      this.#end(relay, "FAILED", errorText(error));
      channel.open({ frame: () => {}, closed: () => account.add("connections", -2) });
    }
  }

  close(reason: string): void {
    for (const relay of this.#relays) this.#end(relay, "CLOSING", reason);
  }

  #pipe(relay: Relay, from: End, { channel: to }: End): void {
    const { clock, scheduler } = this.#ports;
    const queue = scheduler.queue(
      "io",
      (error) => this.#end(relay, "FAILED", String(error)),
      () => (relay.account.user === undefined ? undefined : relay.account),
    );
    let isReadDue = false;
    const step = (read: () => number): void => {
      if (this.#relays.has(relay) && to.bufferedBytes > highWaterBytes) {
        clock.after(drainPollMs, () => queue.add(() => step(read)));
        return;
      }
      isReadDue = false;
      from.partialBytes = read();
      this.#enforceLimit(relay);
    };
    from.channel.open({
      readable: (read) => {
        if (isReadDue) return;
        isReadDue = true;
        queue.add(() => step(read));
      },
      frame: (bytes) => {
        from.partialBytes = 0;
        to.send(new Uint8Array(bytes));
        this.#enforceLimit(relay);
      },
      progress: () => to.sendReceipt?.(),
      closed: (_cause, reason, code) => {
        relay.account.add("connections", -1);
        if (code === "BROKEN") this.#end(relay, "BROKEN_BEFORE_RELAY", "the connection to the relay broke");
        else this.#end(relay, code, reason);
      },
    });
  }

  /** If the relays together exceed `maxRelayedBytes`, closes the largest relay of the user who buffers the most. */
  #enforceLimit(changed: Relay): void {
    if (!this.#relays.has(changed)) return;
    const fits = (): boolean => changed.account.total("relayedBytes") <= this.#limits.maxRelayedBytes;
    this.#measure(changed);
    if (fits()) return;
    for (const relay of this.#relays) this.#measure(relay);
    if (!fits()) {
      this.#end(
        largestHolder("relayedBytes", this.#relays),
        "OVERLOADED",
        "the relay buffered too many bytes",
      );
    }
  }

  #measure(relay: Relay): void {
    const bytes = relay.ends.reduce((sum, end) => sum + end.partialBytes + end.channel.bufferedBytes, 0);
    relay.account.add("relayedBytes", bytes - relay.bytes);
    relay.bytes = bytes;
  }

  #end(relay: Relay, code: CloseCode, reason: string): void {
    if (!this.#relays.delete(relay)) return;
    relay.account.add("relayedBytes", -relay.bytes);
    relay.dial.abort();
    for (const { channel, partialBytes } of relay.ends) {
      channel.close(code, reason);
      // Abort a channel with a large backlog, to free its memory now. Otherwise the memory would stay in use although
      // it no longer counts towards `maxRelayedBytes`.
      if (partialBytes + channel.bufferedBytes > highWaterBytes) channel.abort?.();
    }
  }
}
