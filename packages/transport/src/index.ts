/** @quorate/transport: links between members, and the networks that carry them. */
export {
  createTransport,
  defaultLinkSettings,
  type LinkSettings,
  type MemoryNetworkOptions,
  memoryNetwork,
  type PeerTransport,
  peerRole,
  type TransportOptions,
} from "./links.ts";
export { checkListenAddress, type TlsOptions, type WebSocketNetworkOptions } from "./websocket/options.ts";
export type { HttpRequest, HttpResponse, HttpRoutes } from "./websocket/pages.ts";
export { websocketNetwork } from "./websocket/websocketNetwork.ts";
