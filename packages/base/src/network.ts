/**
 * Connections that carry frames, for both peers and clients. Each side identifies itself with a hello before
 * any frame is decoded.
 */

import { brandErrorClass, type ErrorCode, QuorateError } from "./errors.ts";
import type { CloseCode, RefusalCode } from "./pure/index.ts";

/** Short ASCII fields that are exchanged in the handshake. Keys are lower case. */
export type Hello = Readonly<Record<string, string>>;

/**
 * Why a connection closed. `local`: this side closed it. `remote`: the other side sent a close frame, FIN or
 * RST, which also happens when its process dies. `failed`: an error or timeout, so the state of the other
 * process is unknown.
 */
export type CloseCause = "local" | "remote" | "failed";

export interface ChannelHandlers {
  /** Receives one complete frame. The bytes may alias a receive buffer, so copy them if you need them later. */
  frame(bytes: Uint8Array): void;
  /**
   * Optional flow control. A socket-based channel calls this handler when input is available, and parses
   * nothing until `read` is called. Other channels deliver frames without calling this handler.
   *
   * `read` parses one chunk of input and delivers the completed frames. It returns the approximate number of
   * bytes that are buffered for an incomplete frame.
   */
  readable?(read: () => number): void;
  /**
   * Called while a frame is in transit on a slow link, in either direction. It shows that the link works, but not that
   * the other process still runs, because its kernel may be sending buffered bytes.
   */
  progress?(): void;
  /**
   * Called exactly once, after all frames. `code` is `BROKEN` if a FIN or RST ended the channel although neither side
   * called `close`, as when a process dies.
   */
  closed(cause: CloseCause, reason: string, code: CloseCode): void;
}

/** A connection that delivers frames in order and at most once. */
export interface Channel {
  /** Starts delivering frames. The channel's owner calls this once. */
  open(handlers: ChannelHandlers): void;
  /** Never throws or blocks, and does nothing on a closed channel. Do not modify `frame` afterwards. */
  send(frame: Uint8Array): void;
  /** Calls the `progress` handler of the other side, whose frame waits here or is being relayed. */
  sendReceipt?(): void;
  /** Bytes passed to `send` that have not reached the operating system yet. */
  readonly bufferedBytes: number;
  /** Closes the channel and sends `code` and `reason` to the other side. `reason` may be truncated. Idempotent. */
  close(code: CloseCode, reason: string): void;
  /** Call this after `close` to discard unsent frames at once, instead of waiting for the other side to read them. */
  abort?(): void;
}

/** A rejected handshake. `code` determines the retry delay, and `reason` is a human-readable message. */
export interface Refusal {
  readonly kind: "refuse";
  readonly code: RefusalCode;
  readonly reason: string;
}

export type HandshakeResult =
  | { readonly kind: "accept"; readonly hello: Hello; readonly opened: (channel: Channel) => void }
  | Refusal;

/** The credential that the other side of an incoming connection or HTTP request presented. */
export type Caller = {
  /** The remote IP address, for the audit log only. */
  readonly address?: string | undefined;
} /** The caller holds the peer secret or the certificate of `node`, or runs in this process. */ & (
  | { readonly kind: "peer"; readonly node?: string }
  /** The caller sent a bearer token, which the network has not verified. */
  | { readonly kind: "token"; readonly token: string }
  /** The caller holds a verified client certificate with this common name. `issuedMs` is Unix time. */
  | { readonly kind: "certificate"; readonly name: string; readonly issuedMs: number }
  /** The caller has no credential, and the listener requires one. `reason` is set if only this caller needs one. */
  | { readonly kind: "anonymous"; readonly reason?: string }
  /** The caller has no credential, and needs none. */
  | { readonly kind: "open" }
);

/** Returns true if the caller may do everything, which includes acting as a member. */
export function hasFullAccess(caller: Caller): boolean {
  return caller.kind === "peer" || caller.kind === "open";
}

/**
 * Accepts or refuses an incoming connection. Only an accepted connection counts towards the listener's limits.
 * `maxConnections` is the listener's limit, if it has one.
 */
export type Accept = (hello: Hello, caller: Caller, maxConnections?: number) => HandshakeResult;

export interface Listener {
  /** The bound address, with the actual port if port 0 was requested. */
  readonly address: string;
  /** Stops listening and closes the channels that this listener accepted. */
  close(): Promise<void>;
}

export interface DialOptions {
  readonly signal: AbortSignal;
  readonly timeoutMs: number;
  /**
   * For a host name that stands for several nodes. Consecutive numbers start at different addresses of the name. By
   * default, the order is that of the system's resolver.
   */
  readonly rotation?: number;
}

export interface Network {
  /**
   * Rejects with `ConnectionRefusedError` if the other side refuses the handshake, or with
   * `UNAVAILABLE` if the other side is unreachable.
   */
  dial(
    address: string,
    hello: Hello,
    options: DialOptions,
  ): Promise<{ readonly channel: Channel; readonly hello: Hello }>;
  /**
   * Rejects with `IN_USE` if the port is taken. Rejects with `UNAVAILABLE` if the failure may be temporary, for
   * example if the network interface does not exist yet.
   */
  listen(address: string, accept: Accept): Promise<Listener>;
}

/**
 * The codes of transient handshake rejections. If a rejection has a code that is not listed here, the node keeps
 * rejecting the client until the configuration changes.
 */
const transientRefusals: ReadonlySet<RefusalCode> = new Set(["BUSY", "CLOSING", "STARTING"]);

/** Refusals that the caller can fix by changing its credential or its release. */
const refusalErrorCodes: ReadonlyMap<RefusalCode, ErrorCode> = new Map([
  ...(["UNAUTHENTICATED", "SECRET", "CHALLENGE", "NOT_PEER", "HOST", "ORIGIN"] as const).map(
    (code) => [code, "UNAUTHENTICATED"] as const,
  ),
  ...(["VERSION", "HELLO", "ROLE"] as const).map((code) => [code, "PROTOCOL_MISMATCH"] as const),
]);

/** Thrown if the other side refuses the handshake. `refusal.code` identifies the reason. */
export class ConnectionRefusedError extends QuorateError {
  static {
    brandErrorClass(ConnectionRefusedError, "ConnectionRefusedError");
  }

  readonly refusal: Refusal;

  constructor(address: string, refusal: Refusal) {
    const code = refusalErrorCodes.get(refusal.code) ?? "UNAVAILABLE";
    const retryable = transientRefusals.has(refusal.code);
    super(code, `${address} refused the connection: ${refusal.reason}`, { retryable });
    this.name = "ConnectionRefusedError";
    this.refusal = refusal;
  }
}
