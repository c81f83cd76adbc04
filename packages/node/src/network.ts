/** The network of a node, and of the application's client. */

import type { Network } from "@quorate/base";
import { type WebSocketNetwork, type WebSocketNetworkOptions, websocketNetwork } from "@quorate/transport";
import { processSupervision } from "./dashboard/supervision.ts";
import type { JoinSettings } from "./options.ts";

export function networkOf(
  options: JoinSettings,
  settings: WebSocketNetworkOptions,
): Network & Partial<WebSocketNetwork> {
  const { network, id: nodeId, secret, secretFile, tls, insecure } = options;
  if (network !== undefined) return network;
  const sockets = websocketNetwork({ ...settings, nodeId, secret, secretFile, tls, insecure });
  return { ...sockets, ...processSupervision()?.wrap(sockets, nodeId, options.peers ?? {}) };
}
