/**
 * The send-only connection from this node to one peer. The peer replies on a separate connection, which the peer dials.
 *
 *     waiting ──▶ dialling (each address in turn) ──▶ connected
 *        ▲              │ all failed                     │ closed
 *        └──────────────┴────────────────────────────────┘
 *
 * Messages are never queued. A message that cannot be sent now is dropped, and Raft retransmits as needed.
 */
import {
  backoffMs,
  type Cancel,
  type Channel,
  type CloseCause,
  type CloseCode,
  ConnectionRefusedError,
  errorText,
  type Hello,
  QuorateError,
  type RefusalCode,
} from "@quorate/base";
import {
  type BrokenLink,
  type MemberId,
  type NodeId,
  nodeIdOf,
  type PeerHello,
  type PeerMessage,
  type PeerTarget,
} from "@quorate/raft";
import { encodeFrame } from "../codec/frame.ts";
import { negotiate } from "../codec/hello.ts";
import { type LinkContext, refusedRetryMs } from "./context.ts";
import { readPeerHello, writePeerHello } from "./handshake.ts";

interface Connected {
  readonly kind: "connected";
  readonly channel: Channel;
  readonly peer: PeerHello;
  readonly sinceMs: number;
  /** Set while the send buffer is over its limit. The timer closes the link unless the buffer drains. */
  cancelCongestionTimer: Cancel | undefined;
}

type State =
  | { readonly kind: "waiting"; readonly cancel: Cancel }
  | { readonly kind: "dialling"; readonly abort: AbortController; again: boolean }
  | Connected
  | { readonly kind: "closed" };

type Attempt = "linked" | "unreachable" | "refused";

/** These refusals are temporary, so the link dials again as quickly as it does for an unreachable peer. */
const transientRefusals: ReadonlySet<RefusalCode> = new Set(["BUSY", "STARTING", "CLOSING", "WRONG_NODE"]);

/** These refusals precede every ordinary join. The node logs a warning itself if it does not expect a join. */
const joinRefusals: ReadonlySet<RefusalCode> = new Set(["NOT_MEMBER", "OTHER_INCARNATION"]);

const maxLoggedFailures = 32;
/** A link counts as broken if its dials fail for this long. An ordinary restart of the peer is shorter. */
const brokenAfterMs = 5_000;

export class OutgoingLink {
  readonly #context: LinkContext;
  readonly #node: NodeId;
  #target: PeerTarget;
  /** The address that the peer advertised when it last connected to this node. */
  #advertisedAddress: string | undefined;
  #state: State = { kind: "closed" };
  #failures = 0;
  /** Set from the first failed dial until the link connects. */
  #outage: { readonly sinceMs: number; readonly lastMs: number; readonly reason: string } | undefined;
  /** The failure messages that have been logged since the link was last connected. */
  readonly #loggedFailures = new Set<string>();

  /** `advertisedAddress` is set if the peer has already connected to this node. */
  constructor(context: LinkContext, target: PeerTarget, advertisedAddress: string | undefined) {
    this.#context = context;
    this.#node = target.nodeId;
    this.#target = target;
    this.#advertisedAddress = advertisedAddress;
    this.#dial();
  }

  /** The connected member, if any. */
  get member(): MemberId | undefined {
    return this.#state.kind === "connected" ? this.#state.peer.member : undefined;
  }

  get broken(): BrokenLink | undefined {
    const outage = this.#outage;
    if (outage === undefined || outage.lastMs - outage.sinceMs < brokenAfterMs || !this.#isMember) {
      return undefined;
    }
    return { nodeId: this.#node, addresses: this.#addresses, reason: outage.reason };
  }

  get #isMember(): boolean {
    return (this.#target.members?.length ?? 0) > 0;
  }

  get #addresses(): readonly string[] {
    const advertised = this.#advertisedAddress === undefined ? [] : [this.#advertisedAddress];
    return [...new Set([...this.#target.addresses, ...advertised])];
  }

  /**
   * Updates the target. Dials again immediately if the peer has a new incarnation. Also dials immediately if the link
   * is down and the peer has a new address.
   *
   * A new incarnation does not know the other members yet, so it has to wait until this node dials it. To avoid a
   * delay, this method discards any back-off, pending dial or open connection that belongs to the old incarnation.
   */
  setTarget(target: PeerTarget): void {
    const previous = this.#target;
    this.#target = target;
    const added = target.members?.filter((member) => !previous.members?.includes(member)) ?? [];
    const hasNewMember = added.length > 0 && !added.some((member) => member === this.member);
    const hasNewAddress = target.addresses.some((address) => !previous.addresses.includes(address));
    if (hasNewMember || (hasNewAddress && this.member === undefined)) {
      this.close("REPLACED", "the peer has a new incarnation");
      this.#outage = undefined;
      this.#failures = 0;
      this.#dial();
    }
  }

  /**
   * Handles an incoming connection from the peer, which shows that the peer is up. Dials immediately if the link is
   * down or if the peer has restarted.
   */
  onPeerConnected(peer: PeerHello): void {
    this.#advertisedAddress = peer.address;
    const state = this.#state;
    if (state.kind !== "connected") this.#dialNow();
    else if (state.peer.member !== peer.member || state.peer.bootCount < peer.bootCount) {
      // The peer restarted without closing the old connection, for example after a power failure.
      state.channel.close("REPLACED", "the peer restarted");
      this.#dial();
    }
  }

  #dialNow(): void {
    switch (this.#state.kind) {
      case "waiting":
        this.#state.cancel();
        this.#failures = 0;
        this.#dial();
        break;
      case "dialling":
        this.#state.again = true;
        break;
      default:
    }
  }

  /** Returns false if the link is down or its send buffer is full. Call this before encoding a frame. */
  canSend(): boolean {
    const state = this.#state;
    if (state.kind !== "connected") return false;
    const { maxBufferedBytes, maxCongestionMs } = this.#context.linkSettings;
    if (state.channel.bufferedBytes <= maxBufferedBytes) {
      state.cancelCongestionTimer?.();
      state.cancelCongestionTimer = undefined;
      return true;
    }
    state.cancelCongestionTimer ??= this.#context.clock.after(maxCongestionMs, () =>
      this.#closeIfCongested(state),
    );
    return false;
  }

  /** Sends one frame. */
  send(sequence: number, messages: readonly PeerMessage[]): void {
    if (this.#state.kind === "connected") this.#state.channel.send(encodeFrame(sequence, messages));
  }

  close(code: CloseCode, reason: string): void {
    const state = this.#state;
    this.#state = { kind: "closed" };
    switch (state.kind) {
      case "waiting":
        state.cancel();
        break;
      case "dialling":
        state.abort.abort();
        break;
      case "connected":
        state.cancelCongestionTimer?.();
        state.channel.close(code, reason);
        break;
      default:
    }
  }

  #closeIfCongested(state: Connected): void {
    state.cancelCongestionTimer = undefined;
    if (this.#state !== state || state.channel.bufferedBytes <= this.#context.linkSettings.maxBufferedBytes) {
      return;
    }
    const { maxCongestionMs } = this.#context.linkSettings;
    const buffered = state.channel.bufferedBytes;
    this.#log(
      "warn",
      `Closing the link to ${this.#node}: the send buffer has been full for ${maxCongestionMs} ms.`,
      {
        buffered,
      },
    );
    state.channel.close("OVERLOADED", "send buffer full");
  }

  #dial(): void {
    const abort = new AbortController();
    const state: State = { kind: "dialling", abort, again: false };
    this.#state = state;
    void this.#tryAll(abort.signal).then((attempt) => {
      if (abort.signal.aborted || attempt === "linked") return;
      if (state.again) {
        this.#failures = 0;
        this.#dial();
      } else this.#wait(attempt);
    });
  }

  #wait(after: "unreachable" | "refused"): void {
    const { clock, linkSettings, random } = this.#context;
    const backoff = { firstMs: linkSettings.retryMinMs, capMs: linkSettings.retryMaxMs };
    const delayMs =
      after === "refused" ? refusedRetryMs(linkSettings, random) : backoffMs(random, backoff, this.#failures);
    this.#failures += 1;
    this.#state = { kind: "waiting", cancel: clock.after(delayMs, () => this.#dial()) };
  }

  /** Tries each address in order, without a delay between attempts. */
  async #tryAll(signal: AbortSignal): Promise<Attempt> {
    let result: Attempt = "unreachable";
    for (const address of this.#addresses) {
      const attempt = await this.#try(address, signal);
      if (attempt === "linked" || signal.aborted) return attempt;
      if (attempt === "refused") result = "refused";
    }
    return result;
  }

  async #try(address: string, signal: AbortSignal): Promise<Attempt> {
    const { network, handlers, linkSettings, versions } = this.#context;
    const hello = {
      ...writePeerHello(handlers.hello(), versions, this.#node),
      ...(this.#isMember && { member: "1" }),
    };
    let response: { readonly channel: Channel; readonly hello: Hello };
    try {
      response = await network.dial(address, hello, { signal, timeoutMs: linkSettings.dialTimeoutMs });
    } catch (error) {
      return signal.aborted ? "unreachable" : this.#dialFailed(address, error);
    }
    if (signal.aborted) {
      response.channel.close("UNUSED", "dial cancelled");
      return "unreachable";
    }
    try {
      return this.#validate(address, response.channel, response.hello);
    } catch (error) {
      this.#context.logger.error({ err: error, peer: this.#node }, "A connection handler failed.");
      // If the link is already established, its close handler schedules the next attempt.
      const attempt = this.#state.kind === "dialling" ? "unreachable" : "linked";
      response.channel.close("FAILED", "internal error");
      return attempt;
    }
  }

  #recordFailure(reason: string): void {
    const lastMs = this.#context.clock.nowMs();
    this.#outage = { sinceMs: this.#outage?.sinceMs ?? lastMs, lastMs, reason };
  }

  #dialFailed(address: string, error: unknown): Attempt {
    this.#recordFailure(errorText(error));
    if (error instanceof ConnectionRefusedError) {
      const { refusal } = error;
      const isTransient = transientRefusals.has(refusal.code);
      this.#logOnce(
        isTransient || joinRefusals.has(refusal.code) ? "info" : "warn",
        `${this.#node} at ${error.message}`,
        {
          code: refusal.code,
        },
      );
      this.#context.handlers.refusedBy(this.#node, refusal);
      return isTransient ? "unreachable" : "refused";
    }
    this.#logOnce("info", `Cannot connect to ${this.#node} at ${address}: ${errorText(error)}`, {});
    return error instanceof QuorateError && error.code === "UNAUTHENTICATED" ? "refused" : "unreachable";
  }

  /** Validates the hello of a peer that accepted the connection, before anything is sent. */
  #validate(address: string, channel: Channel, hello: Hello): Attempt {
    const peer = readPeerHello(hello);
    if (typeof peer === "string") return this.#reject(address, channel, peer, "refused");
    if (nodeIdOf(peer.member) !== this.#node) {
      const found = `Expected node ${this.#node}, but found node ${nodeIdOf(peer.member)}.`;
      return this.#reject(address, channel, found, "unreachable");
    }
    const agreed = negotiate(this.#context.versions, hello.protocol);
    if (agreed.kind === "refuse") return this.#reject(address, channel, agreed.reason, "refused");
    const refusal = this.#context.handlers.admit(peer);
    if (refusal !== undefined) return this.#reject(address, channel, refusal.reason, "refused");
    this.#establish(channel, peer, address);
    return "linked";
  }

  #reject(address: string, channel: Channel, reason: string, attempt: Attempt): Attempt {
    channel.close("REFUSED", reason);
    this.#recordFailure(reason);
    this.#logOnce("warn", `Rejected peer ${this.#node} at ${address}: ${reason}`, {});
    return attempt;
  }

  #establish(channel: Channel, peer: PeerHello, address: string): void {
    const { channels, clock, handlers } = this.#context;
    const sinceMs = clock.nowMs();
    const state: Connected = { kind: "connected", channel, peer, sinceMs, cancelCongestionTimer: undefined };
    this.#state = state;
    this.#outage = undefined;
    this.#loggedFailures.clear();
    channels.open(channel, {
      frame: () => {
        this.#log("warn", `Closing the link to ${peer.member}: received a frame on a send-only connection.`);
        channel.close("PROTOCOL_ERROR", "unexpected frame on a send-only connection");
      },
      closed: (...end) => this.#ended(state, ...end),
    });
    if (this.#state !== state) return;
    this.#log("info", `Connected to ${peer.member}.`, { address: peer.address });
    handlers.connected(peer, this.#target.addresses.includes(address));
  }

  #ended(state: Connected, cause: CloseCause, reason: string, code: CloseCode): void {
    state.cancelCongestionTimer?.();
    const { clock, handlers, linkSettings } = this.#context;
    if (this.#state === state) {
      if (clock.nowMs() - state.sinceMs >= linkSettings.stableAfterMs) this.#failures = 0;
      this.#wait("unreachable");
    }
    this.#log("info", `Disconnected from ${state.peer.member}.`, { cause, code, reason });
    if (this.member !== state.peer.member) handlers.disconnected(state.peer.member);
    handlers.lost(state.peer.member, cause);
  }

  /** Logs a message at `level` the first time, and at debug level when it repeats. */
  #logOnce(level: "info" | "warn", message: string, fields: Record<string, unknown>): void {
    this.#log(this.#loggedFailures.has(message) ? "debug" : level, message, fields);
    if (this.#loggedFailures.size < maxLoggedFailures) this.#loggedFailures.add(message);
  }

  #log(level: "debug" | "info" | "warn", message: string, fields: Record<string, unknown> = {}): void {
    this.#context.logger[level]({ peer: this.#node, ...fields }, message);
  }
}
