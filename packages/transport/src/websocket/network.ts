import type { Network } from "@quorate/base";
import { KeepAlive } from "./channel.ts";
import type { CredentialStatus, CredentialStore } from "./credentials.ts";
import { checkTokenAddress, dialWebSocket } from "./dial.ts";
import { resolveOptions, type WebSocketNetworkOptions } from "./options.ts";
import { webSocketClass } from "./runtime.ts";

export interface WebSocketNetwork extends Network {
  credentialStatus(): CredentialStatus;
  /** The credential store, which other listeners of the same node can share. */
  readonly credentials: CredentialStore;
  /** Throws `INVALID_ARGUMENT` if `dial` would refuse to send the token to `address`. */
  checkTokenAddress(address: string): void;
}

/**
 * Creates the WebSocket network, for `ws://host:port` and `wss://host:port` addresses.
 *
 * Both sides exchange hellos in HTTP headers, and present their credentials, before any frame is
 * decoded. A frame is one binary message of at most `maxFrameBytes` (16 MiB). If a larger message or a text message
 * arrives, only the connection that delivered it is closed. A connection fails if nothing arrives for three ping
 * intervals (6 s).
 *
 * Throws `INVALID_ARGUMENT` if the options are invalid or contradictory.
 */
export function websocketNetwork(options: WebSocketNetworkOptions = {}): WebSocketNetwork {
  webSocketClass(); // Rejects an unsupported runtime before the first dial.
  const resolved = resolveOptions(options);
  const keepAlive = new KeepAlive(resolved.pingIntervalMs);
  return {
    credentialStatus: () => resolved.credentials.status(),
    credentials: resolved.credentials,
    checkTokenAddress: (address) => checkTokenAddress(address, resolved),
    dial: (address, hello, dialOptions) => dialWebSocket(address, hello, dialOptions, resolved, keepAlive),
    // A client never listens, so it does not load the server.
    listen: async (address, accept) =>
      (await import("./listen.ts")).listenWebSocket(address, accept, resolved, keepAlive),
  };
}
