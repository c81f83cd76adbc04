/** The options of a WebSocket network. Unsafe or contradictory options are rejected before anything listens. */
import { type Caller, guardLogger, type Logger } from "@quorate/base";
import {
  boolean,
  callback,
  integer,
  type OptionSet,
  optionSet,
  type Parsed,
  parseOptions,
  unchecked,
  withDefault,
} from "@quorate/base/options";
import { checksumBytes } from "../codec/checksum.ts";
import { maxFrameBytes } from "../limits.ts";
import { allowedHosts, type CredentialSettings } from "../network/credentialOptions.ts";
import { CredentialStore } from "./credentials.ts";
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

type Defaulted =
  | "allowedHosts"
  | "allowPlaintextToken"
  | "expectsTls"
  | "maxFrameBytes"
  | "maxConnections"
  | "pingIntervalMs"
  | "handshakeTimeoutMs"
  | "closeTimeoutMs";
type Settings = Omit<WebSocketNetworkOptions, Exclude<keyof CredentialSettings, Defaulted> | "logger">;

const durationMs = integer(10, 600_000);

const networkOptions: OptionSet<Settings, Defaulted> = optionSet({
  allowedHosts: withDefault(allowedHosts, []),
  allowPlaintextToken: withDefault(boolean, false),
  expectsTls: withDefault(boolean, false),
  denied: callback,
  maxFrameBytes: withDefault(integer(1_024, maxFrameBytes), maxFrameBytes),
  maxConnections: withDefault(integer(1, 100_000), 5_000),
  pingIntervalMs: withDefault(durationMs, 2_000),
  handshakeTimeoutMs: withDefault(durationMs, 5_000),
  closeTimeoutMs: withDefault(durationMs, 1_000),
  routes: unchecked,
  sharedOrigins: callback,
});

export type ResolvedOptions = Parsed<Settings, Defaulted | "denied"> & {
  readonly credentials: CredentialStore;
  readonly insecure: boolean | undefined;
  readonly logger: Logger;
};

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
  // `CredentialStore` validates the credentials.
  const { secret, secretFile, token, tokenFile, tls, nodeId, insecure, logger: given, ...settings } = options;
  const logger = guardLogger(given);
  const parsed = parseOptions(networkOptions, settings, "websocketNetwork()");
  const credentials = new CredentialStore(options, logger);
  return Object.freeze({ denied() {}, ...parsed, credentials, insecure, logger });
}
