/** The options of a WebSocket network. Unsafe or contradictory options are rejected before anything listens. */
import { type Caller, guardLogger, type Logger, QuorateError } from "@quorate/base";
import { checksumBytes } from "../codec/checksum.ts";
import { maxFrameBytes } from "../limits.ts";
import { type CredentialSettings, CredentialStore } from "./credentials.ts";
import { checkAllowedHosts } from "./hostPolicy.ts";
import type { HttpRoutes, SharedOrigins } from "./http.ts";

export interface WebSocketNetworkOptions extends CredentialSettings {
  /**
   * Additional host names to accept in the `Host` header. The header is checked only if the listener requires no
   * credentials. `"*"` accepts any name. Loopback names, the listen address and the names in the TLS certificate are
   * always accepted.
   */
  readonly allowedHosts?: readonly string[];
  /** If true, a token or secret is never used for a `ws://` address. Setting `tls` has the same effect. */
  readonly expectsTls?: boolean;
  /** Called if the listener itself refuses a request because of the request's credential, host or origin. */
  readonly denied?: (caller: Caller, reason: string) => void;
  /** The size limit of a frame. A larger frame closes its connection. Default and maximum: 16 MiB. */
  readonly maxFrameBytes?: number;
  /**
   * The maximum number of concurrent WebSocket connections per listener. The effective limit is lower if the process
   * has a low limit on open files. Default: 5,000.
   */
  readonly maxConnections?: number;
  /**
   * How often an idle connection is pinged. The connection is closed if nothing arrives for three intervals. Default:
   * 2,000 ms.
   */
  readonly pingIntervalMs?: number;
  /** The time limit of the opening handshake. Default: 5,000 ms. */
  readonly handshakeTimeoutMs?: number;
  /** The time limit of the closing handshake. Default: 1,000 ms. */
  readonly closeTimeoutMs?: number;
  /** Handles plain HTTP requests. Default: no routes. */
  readonly routes?: HttpRoutes;
  /** Allows cross-origin requests to some routes. This option never applies to WebSocket connections. */
  readonly sharedOrigins?: SharedOrigins | undefined;
  /** Default: no logging. */
  readonly logger?: Logger;
}

export interface ResolvedOptions {
  readonly credentials: CredentialStore;
  readonly allowedHosts: readonly string[];
  readonly expectsTls: boolean;
  readonly denied: (caller: Caller, reason: string) => void;
  readonly maxFrameBytes: number;
  readonly maxConnections: number;
  readonly pingIntervalMs: number;
  readonly handshakeTimeoutMs: number;
  readonly closeTimeoutMs: number;
  readonly routes: HttpRoutes | undefined;
  readonly sharedOrigins: SharedOrigins | undefined;
  readonly logger: Logger;
}

/** A connection is considered dead after this many ping intervals without input. */
export const maxSilentIntervals = 3;

/** Returns the `ws` options for both sides of a connection. The published `ws` types lack `closeTimeout`. */
export function socketSettings(options: ResolvedOptions): {
  readonly perMessageDeflate: false;
  readonly maxPayload: number;
  readonly maxFragments: number;
  readonly autoPong: false;
  readonly closeTimeout: number;
} {
  return {
    perMessageDeflate: false,
    maxPayload: options.maxFrameBytes + checksumBytes,
    maxFragments: 512, // Only a proxy fragments messages. Each fragment takes about 100 bytes that are not counted.
    autoPong: false,
    closeTimeout: options.closeTimeoutMs,
  };
}

export function resolveOptions(options: WebSocketNetworkOptions): ResolvedOptions {
  const resolved: ResolvedOptions = Object.freeze({
    credentials: new CredentialStore(options, guardLogger(options.logger)),
    allowedHosts: options.allowedHosts ?? [],
    expectsTls: options.expectsTls ?? false,
    denied: options.denied ?? (() => {}),
    maxFrameBytes: options.maxFrameBytes ?? maxFrameBytes,
    maxConnections: options.maxConnections ?? 5_000,
    pingIntervalMs: options.pingIntervalMs ?? 2_000,
    handshakeTimeoutMs: options.handshakeTimeoutMs ?? 5_000,
    closeTimeoutMs: options.closeTimeoutMs ?? 1_000,
    routes: options.routes,
    sharedOrigins: options.sharedOrigins,
    logger: guardLogger(options.logger),
  });
  checkRange("maxFrameBytes", resolved.maxFrameBytes, 1_024, maxFrameBytes);
  checkRange("maxConnections", resolved.maxConnections, 1, 100_000);
  checkRange("pingIntervalMs", resolved.pingIntervalMs, 10, 600_000);
  checkRange("handshakeTimeoutMs", resolved.handshakeTimeoutMs, 10, 600_000);
  checkRange("closeTimeoutMs", resolved.closeTimeoutMs, 10, 600_000);
  checkAllowedHosts(resolved.allowedHosts);
  return resolved;
}

function checkRange(name: string, value: number, min: number, max: number): void {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return;
  throw invalid(`${name} is ${value}, but must be an integer from ${min} to ${max}.`);
}

function invalid(message: string): QuorateError {
  return new QuorateError("INVALID_OPTIONS", message);
}
